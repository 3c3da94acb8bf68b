"""One story for each rule by which global tables heal."""

import asyncio
from functools import partial

from msgspec.structs import replace

from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST
from tests.simulation.healing.world import HEALS_S, RETENTION_S, tell
from tests.support.waiting import until
from trizone.dynamo.regions import next_since, replica_of, with_entry
from trizone.replicator.catalog import change_table
from trizone.replicator.status import ReplicatorMetrics

STORIES = {}
THREE = (EAST, WEST, SOUTH)
SMALL_BOUND = {"tombstone_bytes_max": 1}


def story(*regions, **options):
    def register(function):
        STORIES[function.__name__] = partial(tell, function, *regions, **options)
        return function

    return register


async def becomes(table, region, other, state):
    assert await until(lambda: table.link(region, other).state == state, HEALS_S, 0.1), f"the link is never {state}"


async def described(table, region):
    replicas = (await table.call(region, "DescribeTable"))["Table"].get("Replicas", ())
    return {each["RegionName"]: each for each in replicas}


def metric(table, region, name):
    (family,) = (each for each in ReplicatorMetrics(table.replicator(region)).collect() if each.name == name)
    return {tuple(sample.labels.values()): sample.value for sample in family.samples if sample.value}


async def deleted_for_good(table, region, *ids, left=()):
    await table.delete(region, *ids)
    await table.converges_to(*left)
    await table.forgets_tombstones()


# --- absences ---


@story(*THREE)
async def an_absent_writer_leaves_the_healthy_pair_alone(table):
    await table.regions.clusters[SOUTH].replicators[0].crash()
    await table.put(SOUTH, "during")
    await asyncio.sleep(RETENTION_S + 3)
    await table.mend()
    await table.put(EAST, "after")
    await table.converges_to("during", "after")
    assert table.link(EAST, SOUTH).generation
    assert not table.link(EAST, WEST).generation
    assert [each["ReplicaStatus"] for each in (await described(table, EAST)).values()] == ["ACTIVE"] * 2


@story()
async def a_gap_is_shown_and_refilled_in_both_directions(table):
    await table.put(EAST, "a", "b")
    await table.converges_to("a", "b")
    table.cut(WEST)
    for region, deleted in ((EAST, "a"), (WEST, "b")):
        await table.put(region, region)
        await table.delete(region, deleted)
    await becomes(table, EAST, WEST, "BROKEN")
    shown = (await described(table, EAST))[WEST]
    assert shown["ReplicaStatus"] == "REGION_DISABLED"
    assert f"between {EAST} and {WEST} has a gap" in shown["ReplicaStatusDescription"]
    await asyncio.sleep(RETENTION_S)
    assert metric(table, EAST, "trizone_region_link_state") == {(TABLE, WEST, "broken"): 1}
    assert metric(table, EAST, "trizone_region_lag_seconds")[TABLE, WEST] >= RETENTION_S
    await table.mend()
    await table.converges_to(EAST, WEST)
    assert not await table.saved(EAST) | await table.saved(WEST), "tombstones were not kept"
    await table.forgets_tombstones()


@story()
async def a_replica_with_a_gap_can_be_removed(table):
    table.cut(WEST)
    await table.put(EAST, "a")
    await becomes(table, EAST, WEST, "BROKEN")
    await table.regions.update_replica(EAST, "Delete", WEST)
    await table.mend()
    assert await until(lambda: table.regions.states(WEST) is None and table.regions.states(EAST)[WEST] == "REMOVED")
    assert not metric(table, EAST, "trizone_region_link_state")


async def beyond_the_bound(table):
    """EAST forgets its deletes. It cannot know whether one of them was of the item that WEST wrote meanwhile."""
    await table.put(EAST, "from east")
    await table.put(WEST, "from west")
    await table.converges_to("from east", "from west")
    table.cut(WEST)
    await table.put(WEST, "doubtful")
    await table.delete(EAST, "from east", "from west")
    await table.forgets_tombstones(EAST)
    await table.put(WEST, "late")
    await table.mend()
    await becomes(table, EAST, WEST, "HELD")
    assert await table.ids(WEST) == {"doubtful", "late"}
    assert await table.saved(WEST) == {"from east", "from west"}, "removed items are not saved"
    assert "1 item is in only one" in (await described(table, EAST))[WEST]["ReplicaStatusDescription"]


@story(replicator=SMALL_BOUND)
async def trusting_the_region_that_has_an_item_keeps_it(table):
    await beyond_the_bound(table)
    assert "none of the regions" in (await table.repair(EAST, "mars")).errors[0]
    assert list((await table.repair(EAST, WEST)).links) == [f"{WEST} and {EAST}"]
    await table.converges_to("doubtful", "late")


@story(replicator=SMALL_BOUND)
async def trusting_the_region_that_lacks_an_item_removes_it(table):
    await beyond_the_bound(table)
    await table.repair(WEST, EAST)
    await table.converges_to("late")
    assert "doubtful" in await table.saved(WEST)


@story(*THREE)
async def a_dissolved_table_is_named_and_rejoins(table):
    def as_a_release_did(definition):
        for region in (EAST, WEST):
            entry = replace(replica_of(definition, region), state="CUT_OFF", since=next_since(definition, 0), by=SOUTH)
            definition = with_entry(definition, entry)
        return definition

    await table.put(EAST, "old")
    await table.converges_to("old")
    await change_table(table.replicator(SOUTH).catalog, TABLE, as_a_release_did)
    for region, other in ((EAST, WEST), (WEST, EAST), (SOUTH, EAST)):
        await becomes(table, region, other, "DISSOLVED")
        await table.put(region, region)
    await table.delete(EAST, "old")
    await table.forgets_tombstones(EAST)
    assert metric(table, EAST, "trizone_region_link_state").keys() == {(TABLE, each, "dissolved") for each in THREE[1:]}
    reply = await table.repair(WEST)
    assert (len(reply.links), list(reply.errors)) == (3, [])
    await table.converges_to(*THREE)
    assert await until(lambda: all(set(table.regions.states(each).values()) == {"ACTIVE"} for each in THREE))
    assert not (await table.repair(WEST)).links


# --- rollbacks ---


async def copy_with_stale_items(table):
    """Return a copy of WEST with two items whose tombstones no longer exist. It lacks the item "between"."""
    await table.put(EAST, "from east")
    await table.put(WEST, "from west")
    await table.converges_to("from east", "from west")
    copy = table.copy(WEST)
    await table.put(WEST, "between")
    await deleted_for_good(table, EAST, "from east", "from west", left=["between"])
    return copy


async def start_unheard(table, region):
    table.cut(region)
    await table.regions.start()


@story()
async def a_restored_region_keeps_its_new_writes_and_revives_nothing(table):
    copy = await copy_with_stale_items(table)
    for kept in (["first"], ["first", "second"]):
        await table.restore(WEST, copy)
        await table.mend()
        await table.put(WEST, kept[-1])
        await table.converges_to("between", *kept)
        assert await table.saved(WEST) == {"from east", "from west"}, "removed items are not saved"
        await table.put(WEST, kept[-1], value="after the refill")
        await table.converges_to("between", *kept)


@story()
async def a_restored_region_is_noticed_after_it_has_passed_its_lost_positions(table):
    copy = table.copy(WEST)
    await table.put(WEST, "lost")
    assert await table.arrives(EAST, "lost")
    await table.restore(WEST, copy, keeps_catalog=True)
    await table.stop(EAST)
    await start_unheard(table, WEST)
    new = [f"new-{number}" for number in range(30)]
    await table.put(WEST, *new)
    await table.mend()
    await table.converges_to("lost", *new)


@story()
async def a_restored_region_that_only_received_is_noticed(table):
    copy = table.copy(WEST)
    await table.put(EAST, "acknowledged")
    await table.converges_to("acknowledged")
    await asyncio.sleep(2)
    await table.restore(WEST, copy)
    await table.stop(EAST)
    await table.mend()
    await table.converges_to("acknowledged")


@story()
async def restarts_and_splits_are_no_rollback(table):
    ids = [f"item-{number}" for number in range(12)]
    for region in (EAST, WEST):
        await table.put(region, *ids)
        await table.split(region)
        assert await until(lambda region=region: len(table.replicator(region).table_links()[0].partitions) == 3)
        await table.put(region, *ids)
        await table.converges_to(*ids)
        await table.stop(region)
        await table.mend()
    await table.converges_to(*ids)
    assert not table.link(EAST, WEST).generation, "a healthy link was refilled"


@story()
async def each_region_goes_back_in_turn(table):
    """WEST never sees the item or its tombstone again, and must still know that it was deleted."""
    west = table.copy(WEST)
    await table.put(EAST, "deleted")
    await table.converges_to("deleted")
    east = table.copy(EAST)
    await deleted_for_good(table, EAST, "deleted")
    for region, copy in ((WEST, west), (EAST, east)):
        await table.restore(region, copy)
        await table.mend()
        await table.converges_to()


@story(*THREE)
async def a_lost_write_that_one_region_has_reaches_the_third(table):
    """SOUTH has seen nothing of what WEST has lost, so their link is not refilled."""
    copy = table.copy(WEST)
    table.cut(WEST, SOUTH)
    await table.put(WEST, "lost")
    assert await table.arrives(EAST, "lost")
    await table.restore(WEST, copy)
    await table.mend()
    await table.converges_to("lost")


@story()
async def a_restored_region_does_not_expire_what_was_renewed(table):
    await table.put(EAST, "session", lives_s=4)
    await table.converges_to("session")
    copy = table.copy(WEST)
    await table.put(EAST, "session")
    await asyncio.sleep(5)
    await table.restore(WEST, copy)
    await start_unheard(table, WEST)
    await table.put(WEST, "expired", lives_s=-5)
    await asyncio.sleep(2)
    await table.mend()
    assert await until(lambda: table.is_at_rest() and len(table.rows(EAST)) < 2, HEALS_S, 0.5)
    await table.converges_to("session")


@story()
async def a_region_whose_clock_went_back_with_it_loses_no_write(table):
    copy = await copy_with_stale_items(table)
    await table.restore(WEST, copy)
    for member in table.regions.clusters[WEST].members:
        member.clock.skew -= 40
    await start_unheard(table, WEST)
    await table.put(WEST, "dated too early")
    await table.mend()
    await becomes(table, EAST, WEST, "HELD")
    await table.repair(EAST, WEST)
    await table.converges_to("between", "dated too early")
