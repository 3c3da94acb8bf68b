"""Stories on three servers, each with a storage node and a member of auto-admin, in which two zones commit as partners.

The *holder* is the partner that stays away with the writes, and the *third* is the server that was out.
"""

import asyncio
from copy import deepcopy
from math import inf
from random import Random

from tests.simulation.faults.lost_writes import damage_newest_segment, roll_back
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.copies import DiskImage
from tests.simulation.identity.world import TABLE, shaped
from tests.simulation.partners.histories import RECORDED_S
from tests.support.waiting import until
from trizone.cluster import flush_counts, partner_file
from trizone.cluster.runtime.files import read_file
from trizone.replication.roll_call import WAIT_SECONDS

BEYOND_THE_WAIT_S = 5 * WAIT_SECONDS
OWN_COUNT_BYTES = 32
STORIES = []


def story(**shape):
    def register(function):
        STORIES.append(function)
        return shaped(auto_admins=3, **shape)(function)

    return register


def servers(site):
    """Return the holder, which leads the table's first partition, its partner and the third, each as (node, member)."""
    pairs = zip(site.cluster.nodes, site.cluster.auto_admins, strict=True)
    return sorted(pairs, key=lambda server: not any(each.serving for each in server[0].hosted_of(TABLE)[:1]))


async def switch_off(*members):
    await asyncio.gather(*(member.crash(power_lost=True) for member in members))


def switch_on(*members):
    for member in members:
        member.start()


def copy_of(server):
    return DiskImage(server[0]), deepcopy(server[1]._state)


def restore(server, copy):
    roll_back(server[0], copy[0])
    server[1]._state = deepcopy(copy[1])


def serving(site, table=TABLE):
    return [hosted for node in site.cluster.nodes for hosted in node.hosted_of(table) if hosted.serving]


def admin_serves(site):
    return any(member.up and member.service.serving for member in site.cluster.auto_admins)


async def serves_within(site, seconds):
    count = len(site.topology.partitions_of(site.topology.table_named(TABLE).id))
    assert await until(lambda: len(serving(site)) >= count and admin_serves(site), seconds), "a failure is an outage"


async def write_as_partners(site, key="new"):
    await asyncio.sleep(RECORDED_S)
    await site.put(key)


async def waits_for(site, holder):
    """Check that nothing serves without the holder, and that its return brings every write back."""
    assert not await until(lambda: serving(site), BEYOND_THE_WAIT_S, 0.25), "they go on without the holder"
    switch_on(*holder)
    assert await until(lambda: serving(site) and admin_serves(site), 15), "a failure is an outage"
    assert await site.keys() >= {"old", "new"}


@story()
async def a_server_is_restored_beside_one_that_was_out(site):
    holder, restored, third = servers(site)
    await switch_off(*third)
    await asyncio.sleep(RECORDED_S)
    copy = copy_of(restored)
    await site.put("new")
    await site.create("later")
    await switch_off(*holder, *restored)
    restore(restored, copy)
    switch_on(*restored, *third)
    assert not await until(lambda: admin_serves(site), BEYOND_THE_WAIT_S, 0.25), "auto-admin goes on without the holder"
    try:
        await waits_for(site, holder)
    finally:  # the holder proves the restored member's loss, which must not hide another finding
        failures, site.cluster.failures[:] = list(site.cluster.failures), []
    assert site.topology.table_named("later")
    assert ["move the folder" in each for each in failures] == [True]


@story()
async def the_copy_is_older_than_the_outage_and_is_restarted_again(site):
    holder, restored, third = servers(site)
    copy = copy_of(restored)
    await asyncio.sleep(RECORDED_S)
    await switch_off(*third)
    await write_as_partners(site)
    await switch_off(*holder, *restored)
    restore(restored, copy)
    for members in (restored, (*restored, *third)):
        switch_on(*members)
        assert not await until(lambda: serving(site), BEYOND_THE_WAIT_S, 0.25), "they go on without the holder"
        assert not admin_serves(site), "auto-admin goes on without the holder"
        await switch_off(*members)
    switch_on(*restored, *third)
    await waits_for(site, holder)


async def _lose_the_last_frame(site, holder, damaged, *, also=lambda _: None):
    """The count of flushes is not synced with the frame, and here does not survive the power cut."""
    counts = read_file(damaged[0].disk, path := f"data/{flush_counts.FILE_NAME}")
    await site.put("new")
    await switch_off(*holder, *damaged)
    (file := damaged[0].disk.open(path)).write_at(0, counts[:OWN_COUNT_BYTES])
    file.sync()
    damage_newest_segment(damaged[0], "last frame: body flipped", Random(1))
    also(damaged[0].disk)
    switch_on(*damaged)


@story()
async def a_last_frame_is_damaged_beside_a_server_that_was_out(site):
    holder, damaged, third = servers(site)
    await switch_off(*third)
    await asyncio.sleep(RECORDED_S)
    await _lose_the_last_frame(site, holder, damaged)
    switch_on(*third)
    await waits_for(site, holder)


@story()
async def the_former_leader_was_out(site):
    third, *_ = servers(site)
    await switch_off(*third)
    await write_as_partners(site, "first")
    damaged, holder = (server for server in servers(site) if server != third)
    await _lose_the_last_frame(site, holder, damaged)
    switch_on(*third)
    await waits_for(site, holder)


@story()
async def the_record_of_who_is_out_is_lost_too(site):
    holder, damaged, third = servers(site)
    await switch_off(*third)
    await asyncio.sleep(RECORDED_S)
    await _lose_the_last_frame(site, holder, damaged, also=lambda disk: disk.remove(f"data/{partner_file.FILE_NAME}"))
    switch_on(*third)
    await waits_for(site, holder)


@story()
async def the_third_answers_heartbeats_while_its_disk_hangs(site):
    holder, restarted, third = servers(site)
    with third[0].log_slowness.of(inf):
        await site.put("new")
        await asyncio.sleep(RECORDED_S)
        await switch_off(*holder, *restarted, *third)
    switch_on(*restarted, *third)
    await waits_for(site, holder)


@story()
async def the_third_keeps_running_behind_a_cut(site):
    holder, restarted, third = servers(site)
    for node in (holder[0], restarted[0]):
        site.network.cut(node.name, third[0].name)
    await write_as_partners(site)
    await switch_off(*holder, *restarted)
    site.network.mend()
    switch_on(*restarted)
    await waits_for(site, holder)


@story()
async def a_table_is_created_after_the_copy(site):
    holder, restored, third = sorted(servers(site), key=lambda server: not server[1].service.serving)
    await switch_off(third[0])
    await asyncio.sleep(RECORDED_S)
    copy = DiskImage(restored[0])
    await site.create("later")
    await site.put("new", "later")
    await switch_off(*holder, restored[0])
    roll_back(restored[0], copy)
    switch_on(restored[0], third[0])
    assert not await until(lambda: serving(site, "later"), BEYOND_THE_WAIT_S, 0.25), "they go on without the holder"
    switch_on(*holder)
    assert await until(lambda: serving(site, "later"), 15)
    assert await site.keys("later") == {"new"}


@story()
async def the_record_outlasts_leaders_that_step_down(site):
    *pair, third = servers(site)
    await switch_off(*third)
    await write_as_partners(site)
    replicas = [node.hosted_of(TABLE)[0].replica for node, _ in pair]
    is_cleared = lambda: not all(replica.out for replica in replicas)  # noqa: E731
    for round_ in range(8):
        leading, following = (node for node, _ in servers(site) if node is not third[0])
        site.network.cut(following.name, leading.name, both_ways=False)
        assert not await until(is_cleared, 1.5, 0.01), "the record is cleared"
        site.network.mend()
        assert not await until(is_cleared, 3.5 + 0.037 * round_, 0.01), "the record is cleared"


@story()
async def an_idle_voter_was_slow_for_a_moment_before_another_zone_dies(site):
    dead, restarted, third = servers(site)
    (leading,) = dead[0].hosted_of(TABLE)
    await asyncio.sleep(RECORDED_S)
    site.network.slow_link(third[0].name, dead[0].name, 1.6)
    await asyncio.sleep(0.3)
    site.network.mend()
    assert await until(lambda: leading.replica.out, 2, 0.05)
    await asyncio.sleep(RECORDED_S)
    await switch_off(*dead, restarted[0])
    switch_on(restarted[0])
    await serves_within(site, 2 * WAIT_SECONDS)


@story(partitions=24)
async def many_partitions_and_a_split_wait_alike(site):
    holder, restarted, third = servers(site)
    await switch_off(*third)
    await write_as_partners(site)
    parent = site.topology.partitions_of(site.topology.table_named(TABLE).id)[0]
    await order_split(site.cluster, "split", parent.table, parent.id, b"")
    assert await until(lambda: site.topology.partition(parent.id).children, 30, 0.1)
    await asyncio.sleep(RECORDED_S)
    await switch_off(*holder, *restarted)
    switch_on(*restarted, *third)
    await waits_for(site, holder)


@story()
async def one_zone_is_dead_and_the_others_restart_together_and_in_turns(site):
    dead, first, second = servers(site)
    await switch_off(*dead)
    await write_as_partners(site)
    for members in ((*first, *second), first, second, first):
        await switch_off(*members)
        await asyncio.sleep(RECORDED_S)
        switch_on(*members)
        await serves_within(site, WAIT_SECONDS - 0.5)
    assert await site.keys() == {"old", "new"}


@story()
async def all_lose_power_and_one_zone_stays_away(site):
    dead, first, second = servers(site)
    await switch_off(*dead, *first, *second)
    switch_on(*first, *second)
    await serves_within(site, 2 * WAIT_SECONDS)
    assert await site.keys() == {"old"}


@story()
async def the_third_catches_up_before_another_zone_dies(site):
    dead, restarted, third = servers(site)
    await switch_off(*third)
    await write_as_partners(site)
    switch_on(*third)
    await asyncio.sleep(RECORDED_S)
    await switch_off(*dead, *restarted)
    switch_on(*restarted)
    await serves_within(site, 2 * WAIT_SECONDS)
    assert await site.keys() == {"old", "new"}


@story()
async def the_holder_gets_empty_disks(site):
    holder, restarted, third = servers(site)
    await switch_off(*third)
    await write_as_partners(site)
    await switch_off(*holder, *restarted)
    for member in holder:
        member.lose_disk()
    switch_on(*holder, *restarted, *third)
    assert await until(lambda: serving(site) and admin_serves(site), 60), "a failure is an outage"
    assert await site.keys() == {"old", "new"}
