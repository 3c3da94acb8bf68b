"""Other regions refill a global table after a recovery, and get its later writes."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.followers.fates import EMPTY, LAGGING, LOST_PARENT, TwoZonesLost, auto_admins_for, each_disaster
from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST, run
from tests.simulation.healing.world import tell
from tests.simulation.regions.strong_restores import begin, recovers, says, serves_nothing, trimmed, write
from tests.simulation.regions.strong_steps import REGIONS, lose, table_in
from tests.support.waiting import until
from trizone.autoadmin.recovery import steps
from trizone.replicator.strong.context import JournalContext, JournalSetbacks

PATIENT = {"nodes": {"region_retention": 3600}, "replicator": {"tombstone_seconds": 3600}}
INDEX = {
    "IndexName": "by-value",
    "KeySchema": [{"AttributeName": "value", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}


@each_disaster()
def test_a_global_table_and_its_index_are_refilled(fate, offline):
    async def story(table):
        await table.call(
            EAST,
            "UpdateTable",
            AttributeDefinitions=[{"AttributeName": "value", "AttributeType": "S"}],
            GlobalSecondaryIndexUpdates=[{"Create": INDEX}],
        )
        await asyncio.sleep(3)
        await table.regions.replicate()
        await table.put(WEST, *"abc", value="old")
        await table.put(EAST, *"de", value="old")
        await table.converges_to(*"abcde")
        disaster = TwoZonesLost(table.regions.clusters[WEST], fate, offline)
        await disaster.fall_behind(TABLE)
        for region, new, deleted in ((WEST, "fgh", "a"), (EAST, "ijk", "b")):
            await table.put(region, *new, value="lost")
            await table.delete(region, deleted)
        await table.converges_to(*"cdefghijk")
        await disaster.strike_and_recover()
        await table.put(WEST, *"lmn", value="new")
        await table.put(EAST, *"op", value="new")
        await table.converges_to(*"cdefghijklmnop")
        await asyncio.sleep(1)
        for region in table.names:
            indexed = (await table.call(region, "Scan", IndexName="by-value"))["Items"]
            assert {item["id"]["S"] for item in indexed} == set("cdefghijklmnop")

    tell(story, replicated=False, auto_admins=auto_admins_for(fate, offline), **PATIENT)


@pytest.mark.slow
def test_changes_that_only_a_lost_parent_had_reach_the_other_region():
    async def story(table):
        disaster = TwoZonesLost(table.regions.clusters[WEST], LOST_PARENT)
        await table.put(WEST, "a")
        await table.converges_to("a")
        await disaster.cluster.replicators[0].crash()
        await table.put(WEST, *"bcd")
        await table.delete(WEST, "a")
        await disaster.fall_behind(TABLE)
        await disaster.strike_and_recover()
        await table.converges_to(*"bcd")

    tell(story, **PATIENT)


@pytest.mark.slow
@pytest.mark.parametrize("region", [WEST, EAST])
def test_a_new_replica_is_whole_once_it_is_active(region):
    """Either end of its backfill loses everything, after the items have arrived."""

    async def story(table):
        regions = table.regions
        disaster = TwoZonesLost(regions.clusters[region], EMPTY)
        await table.put(EAST, *"abc")
        with patch.object(table.replicator(EAST).membership, "_is_filled", return_value=False):
            await regions.update_replica(EAST, "Create", WEST)
            await disaster.fall_behind(TABLE)
            assert len(table.rows(WEST)) == 3
            assert regions.states(EAST)[WEST] == "FILLING"
            await disaster.strike()
        recovery = asyncio.create_task(disaster.recover())
        assert await until(lambda: regions.states(EAST)[WEST] == "ACTIVE", 90, 0.05)
        assert await table.ids(WEST) == set("abc")
        await recovery
        await table.converges_to(*"abc")

    tell(story, replicated=False, **PATIENT)


async def watch_reads(regions, wrong, expected):
    """Collect the consistent scans in WEST that succeed with other items."""
    while True:
        reply = await regions.clients[WEST].call("Scan", {"TableName": TABLE, "ConsistentRead": True})
        if reply is not None and not reply.error:
            wrong.update({"".join(sorted(item["id"]["S"] for item in reply.body["Items"]))} - {expected})
        await asyncio.sleep(0.02)


@each_disaster()
def test_a_strong_table_is_refilled_before_it_serves(fate, offline):
    async def story(regions):
        await begin(regions, "ab")
        disaster, wrong = TwoZonesLost(regions.clusters[WEST], fate, offline), set()
        await disaster.fall_behind(TABLE)
        await write(regions, "cdef")
        await regions.call(EAST, "DeleteItem", Key={"id": {"S": "a"}})
        await trimmed(regions)
        reader = asyncio.create_task(watch_reads(regions, wrong, "bcdef"))
        await disaster.strike_and_recover()
        await recovers(regions, "bcdef")
        reader.cancel()
        assert not wrong
        await write(regions, "g", WEST)
        await recovers(regions, "bcdefg")

    run(story, *REGIONS, auto_admins=auto_admins_for(fate, offline))


@pytest.mark.slow
@pytest.mark.parametrize("unaware", ["replicator", "auto-admin"])
def test_no_consistent_read_passes_while_only_the_table_is_set_back(unaware):
    """The journal's copy has lost nothing and its owner goes on, while one process has yet to learn of the loss."""

    async def story(regions):
        await begin(regions, "a")
        cluster, wrong = regions.clusters[WEST], set()
        disaster = TwoZonesLost(cluster, LAGGING, offline=True)
        await disaster.fall_behind(TABLE)
        await write(regions, "bc")
        await trimmed(regions)
        (partition,) = disaster.topology.partitions_of(table_in(regions, WEST).id)
        disaster.force_offline(only={partition.id})
        if unaware == "replicator":
            ignorance = patch.object(JournalContext, "setbacks", return_value=JournalSetbacks())
        else:
            ignorance = patch.object(steps, "is_due", return_value=False)
        with ignorance:
            for node in disaster.others:
                for hosted in node.hosted_of(TABLE):
                    hosted.lifecycle.lose_state()
            disaster.survivor.start()
            reader = asyncio.create_task(watch_reads(regions, wrong, "abc"))
            await asyncio.sleep(10)
        await disaster.recover()
        await recovers(regions, "abc")
        reader.cancel()
        assert not wrong

    run(story, *REGIONS)


@pytest.mark.slow
@pytest.mark.parametrize("fate", [EMPTY, LAGGING])
def test_a_witness_does_not_vote_from_what_it_has_forgotten(fate):
    async def story(regions):
        await begin(regions, "a", witness=WEST)
        disaster = TwoZonesLost(regions.clusters[WEST], fate)
        await lose(regions, SOUTH)
        await disaster.fall_behind(TABLE)
        await write(regions, "b")
        await lose(regions, EAST)
        await disaster.strike_and_recover()
        regions.clusters[SOUTH].start()
        await serves_nothing(regions, SOUTH)
        await says(regions, WEST, f"needs an answer from {EAST}")
        regions.clusters[EAST].start()
        await recovers(regions, "ab", (EAST, SOUTH))

    run(story, *REGIONS)
