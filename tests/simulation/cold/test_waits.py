"""What happens to requests and committed entries while they wait for pages."""

import asyncio
from functools import wraps
from math import inf
from unittest.mock import patch

import pytest

from tests.simulation.cold.pages import Coldness, cold_pages
from tests.simulation.cold.scenario import run_cold
from tests.simulation.harness.compactions import compact
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.waiting import until
from trizone.cluster.requests.executor import REQUEST_TIMEOUT_MAX_S
from trizone.storagenode.impairment.judge import HUNG_AFTER_S
from trizone.storagenode.impairment.shortage import WINDOW_S
from trizone.storagenode.replicas import cold_commits
from trizone.storagenode.replicas.replacing.live_copy import LiveCopy
from trizone.storagenode.storage.paging.lookups import CHECKS_AFTER_MISS
from trizone.storagenode.upkeep import ttl
from trizone.toolkit.client.sickness_status import describe_impairments, shortages

pytestmark = pytest.mark.extended
KEY = {"id": {"S": "key-1"}}


def cold_story(story):
    """Run `story(world, coldness, leader)` on a table with a few items, none of which is in memory."""

    @wraps(story, updated=())
    def test():
        async def whole(world):
            await world.start((TABLE, "warm"))
            await world.write(8)
            await world.settle()
            leader = next(each for each in world.cluster.nodes if replica(each).serving)
            for member in world.cluster.nodes:
                replica(member).store.pages.evict()
                member.hosted_of("warm")[0].store.pages.is_warm = True
            await story(world, coldness, leader)
            await world.settle()
            world.check()

        with cold_pages(Coldness(kept_s=100)) as coldness:
            run(1, whole)

    del test.__wrapped__
    return test


def replica(member):
    return member.hosted_of(TABLE)[0]


def others(world, leader):
    return [each for each in world.cluster.nodes if each is not leader]


def send(world, operation, table=TABLE, **body):
    return asyncio.ensure_future(world.client.call_once(operation, {"TableName": table, **body}))


@cold_story
async def test_a_warm_table_is_served_while_a_cold_one_waits(world, coldness, leader):
    with (
        coldness.of(leader.disk).of(inf),
        coldness.of(others(world, leader)[0].disk).of(inf),
        coldness.of(others(world, leader)[1].disk).of(inf),
    ):
        cold = [send(world, "GetItem", Key=KEY, ConsistentRead=True), send(world, "Scan")]
        assert await until(lambda: sum(each.node.load.waiting for each in world.cluster.nodes) == len(cold), 1)
        assert not (await send(world, "PutItem", "warm", Item=KEY)).error
        assert (await send(world, "GetItem", "warm", Key=KEY, ConsistentRead=True)).body["Item"] == KEY
        assert not any(each.done() for each in cold)
    get, scan = await asyncio.gather(*cold)
    assert (get.body["Item"]["n"], scan.body["Count"]) == ({"N": "1"}, 8)


@cold_story
async def test_a_write_whose_pages_have_come_stays_behind_an_earlier_one(world, coldness, leader):
    with coldness.of(leader.disk).of(inf):
        delete = send(world, "DeleteItem", Key=KEY)
        assert await until(lambda: leader.node.load.waiting == 1, 1)
        replica(leader).store.pages.is_warm = True
        put = send(world, "PutItem", Item=KEY)
        assert await until(lambda: leader.node.load.waiting == 2, 1)
    await asyncio.gather(delete, put)
    assert (await send(world, "GetItem", Key=KEY, ConsistentRead=True)).body["Item"] == KEY


@cold_story
async def test_leadership_is_checked_after_the_wait(world, coldness, leader):
    with coldness.of(leader.disk).of(inf):
        get = send(world, "GetItem", Key=KEY, ConsistentRead=True)
        assert await until(lambda: leader.node.load.waiting, 1)
        await leader.node.assembly.replication.elections.hand_over_all()
        assert await until(lambda: any(replica(each).serving for each in others(world, leader)), 1)
        assert not (await send(world, "PutItem", Item=KEY)).error
    assert (await get).body["Item"] == KEY


@cold_story
async def test_a_disk_whose_reads_hang_loses_its_leaders_and_keeps_no_request(world, coldness, leader):
    with coldness.of(leader.disk).of(inf):
        get = send(world, "GetItem", Key=KEY, ConsistentRead=True)
        assert await until(lambda: leader.node.load.waiting, 1)
        assert await until(lambda: any(replica(each).serving for each in others(world, leader)), HUNG_AFTER_S / 2)
        assert (await get).body["Item"]["n"] == {"N": "1"}
        assert await until(lambda: not leader.node.load.waiting_bytes, REQUEST_TIMEOUT_MAX_S)
        assert await until(lambda: leader.node.impairment.reason == "hung-disk", 2 * HUNG_AFTER_S)


@pytest.mark.rotating
@cold_story
async def test_followers_that_wait_for_pages_hold_few_entries_and_follow_other_tables(world, coldness, leader):
    first, second = others(world, leader)
    with (
        patch.object(cold_commits, "BURST_BYTES", 10_000),
        coldness.of(first.disk).of(inf),
        coldness.of(second.disk).of(inf),
    ):
        writing = asyncio.ensure_future(world.write(100, at_once=1))
        assert await until(lambda: all(is_behind(each) for each in (first, second)), 1, step=0.001)
        logged = [replica(each).replica.last_position for each in (first, second)]
        for _ in range(10):
            assert not (await send(world, "PutItem", "warm", Item=KEY)).error
        assert [replica(each).replica.last_position for each in (first, second)] == logged
        assert not writing.done()
    await writing
    assert len(world.acknowledged) == 40
    await world.check_items()


def is_behind(member):
    return replica(member).applying.held and member.node.parts.cold_commits.is_behind(replica(member))


@cold_story
async def test_a_job_fetches_its_pages_although_hot_keys_have_cleared_the_store(world, coldness, leader):
    hosted, before = replica(leader), coldness.reads
    hosted.store.pages.count_checks(CHECKS_AFTER_MISS, has_missed=False)
    await leader.node.upkeep.scrub.check(hosted)
    assert coldness.reads > before
    await world.check_items()


@cold_story
async def test_the_status_names_the_node_that_is_short_of_memory(world, coldness, leader):
    def findings():
        reports = [leader.node.assembly.control.reports.report()]
        return [" ".join(each[1:]) for each in describe_impairments((), {}, (), shortages(reports))]

    async def read(number):
        while not findings():
            await send(world, "GetItem", Key={"id": {"S": str(number)}}, ConsistentRead=True)
            replica(leader).store.pages.evict()

    with coldness.of(leader.disk).of(0.05):
        await asyncio.wait_for(asyncio.gather(*map(read, range(3))), 3 * WINDOW_S)
    (finding,) = findings()
    assert finding.startswith(f"{leader.name} is short of memory: requests wait")
    assert "IOPS" in finding
    assert await until(lambda: not findings(), 3 * WINDOW_S, step=0.5)
    assert not leader.node.assembly.impairment.monitor.times_impaired


@cold_story
async def test_expiry_waits_for_the_pages_of_its_last_deletes(world, coldness, leader):  # noqa: ARG001
    hosted = replica(leader)
    await send(world, "UpdateTimeToLive", TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})
    assert await until(lambda: hosted.partition.expiry and hosted.partition.expiry.is_whole, 30)
    expires = {"N": str(int(leader.node.upkeep.expiry._clock.wall()) - 60)}
    puts = [{"PutRequest": {"Item": {"id": {"S": str(number)}, "expires": expires}}} for number in range(12)]
    await world.client.call("BatchWriteItem", {"RequestItems": {TABLE: puts}})
    held = []

    async def slow_pages(_batch):
        await asyncio.sleep(0.2)
        held.append(len(hosted.applying.held))

    with patch.object(ttl, "BATCH_ROWS", 3), patch.object(hosted.applying, "mirrors", [slow_pages]):
        assert await until(lambda: sum(held) >= len(puts), 30)
    assert held == [3, 3, 3, 3]
    assert (await send(world, "Scan", ConsistentRead=True)).body["Count"] == 8


async def compact_beside_writes(world, leader, is_over):
    """Start a compaction of the leader's store, write until `is_over(compaction)`, and return whether that came."""
    compaction = compact(leader, replica(leader))
    writing = asyncio.ensure_future(world.write(100, at_once=2))
    flush = replica(leader).applying.flush  # as reads would, so that the store gets ahead of its copy
    await until(lambda: flush() or is_over(compaction) or writing.done(), 60, step=0.01)
    writing.cancel()
    return is_over(compaction)


@cold_story
async def test_a_compaction_ends_beside_steady_writes(world, coldness, leader):  # noqa: ARG001
    with slow_steps(0.1):
        assert await compact_beside_writes(world, leader, lambda compaction: compaction.done())
    assert leader.node.upkeep.compactor.compacted == 1
    await world.check_items()


@cold_story
async def test_a_compaction_that_hangs_stops_no_write(world, coldness, leader):  # noqa: ARG001
    with slow_steps(100) as advance:
        assert await compact_beside_writes(world, leader, lambda _: advance.called)
        for _ in range(2):
            assert await asyncio.wait_for(world.put(40), 1)


def slow_steps(seconds):
    async def advance(copy, advance=LiveCopy.advance):
        await asyncio.sleep(seconds)
        await advance(copy)

    return patch.object(LiveCopy, "advance", autospec=True, side_effect=advance)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 5))
def test_a_storm_with_cold_pages_breaks_no_guarantee(seed):
    outcome = run_cold(seed)
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["cold pages read"] > outcome.tally.operations / 10
