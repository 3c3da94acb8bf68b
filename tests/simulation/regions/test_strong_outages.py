"""A strong table when regions are lost for good, its journal reaches its limit, or the disks are full."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.faults.journals import owned_journals
from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST, run
from tests.simulation.regions.strong_steps import REGIONS, detach, dissolve, ids, lose, make_strong, put, table_in
from tests.support.waiting import until
from trizone.dynamo.errors import OUTCOME_UNKNOWN
from trizone.replication.messages import AppendReply
from trizone.replicator.membership import LOST_TIMEOUT_S
from trizone.replicator.strong.host import SIZE_CHECK_INTERVAL_S
from trizone.replicator.strong.journal import HELD_BACK_TIMEOUT_S
from trizone.replicator.strong.voter import JournalVoter

pytestmark = pytest.mark.extended


def test_after_one_region_is_lost_the_dissolved_table_has_its_writes_and_takes_eventual_replicas():
    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        assert not await put(regions, EAST, "a")
        await lose(regions, EAST)
        await dissolve(regions, WEST, EAST, SOUTH)
        assert await until(lambda: regions.states(WEST)[SOUTH] == "REMOVED", step=0.05)
        await regions.call(WEST, "PutItem", Item={"id": {"S": "b"}})
        await regions.update_replica(WEST, "Create", SOUTH)
        assert await until(lambda: regions.states(WEST)[SOUTH] == "ACTIVE", step=0.05)
        assert await ids(regions, SOUTH) == "ab"
        await regions.start()
        assert await until(lambda: table_in(regions, EAST) is None, step=0.05)
        assert await ids(regions, WEST) == "ab"

    run(story, *REGIONS)


@pytest.mark.slow
@pytest.mark.parametrize("witness", [None, SOUTH])
def test_a_detached_table_has_its_whole_journal_and_ignores_the_regions_that_return(witness):
    others = (WEST,) if witness else (WEST, SOUTH)

    async def story(regions):
        await make_strong(regions, *others, witness=witness)
        assert not await put(regions, EAST, "a")
        assert owned_journals(regions.clusters[EAST])[0].status().leader == EAST
        with patch.object(JournalVoter, "_acknowledged"):  # only the followers learn that it is committed
            assert not await put(regions, WEST, "b")
            await lose(regions, WEST, SOUTH)
            await asyncio.sleep(5)
        assert await ids(regions, EAST, consistent=False) == "a"
        await detach(regions, EAST)
        await regions.call(EAST, "PutItem", Item={"id": {"S": "c"}})
        assert await ids(regions, EAST) == "abc"

        await regions.start()
        await regions.call(WEST, "DeleteItem", Key={"id": {"S": "a"}})
        await regions.call(WEST, "PutItem", Item={"id": {"S": "d"}})
        await dissolve(regions, WEST, *{EAST, *others} - {WEST}, witness=witness)
        await asyncio.sleep(LOST_TIMEOUT_S + 5)
        assert (await ids(regions, EAST), await ids(regions, WEST)) == ("abc", "bd")
        await regions.call(WEST, "DeleteTable")
        await asyncio.sleep(5)
        assert await ids(regions, EAST) == "abc"
        assert not (await regions.call(EAST, "DescribeTable"))["Table"].get("Replicas")

    run(story, *REGIONS)


@pytest.mark.slow
def test_deleting_a_detached_table_leaves_the_other_regions_theirs():
    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        assert not await put(regions, EAST, "a")
        await detach(regions, EAST)
        await regions.call(EAST, "DeleteTable")
        await asyncio.sleep(LOST_TIMEOUT_S + 5)
        assert (table_in(regions, EAST), await ids(regions, WEST), await ids(regions, SOUTH)) == (None, "a", "a")

    run(story, *REGIONS)


@pytest.mark.extended_once
@pytest.mark.parametrize("dissolves", [False, True])
def test_a_full_journal_refuses_only_the_writes_of_tables_that_wait_for_a_region(dissolves):
    fourth = "us-west-2"

    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        await make_strong(regions, WEST, witness=fourth, name="healthy")
        await lose(regions, SOUTH)
        for name in "abc":
            assert not await put(regions, EAST, name, "x" * 10_000)
        await asyncio.sleep(HELD_BACK_TIMEOUT_S + 2 * SIZE_CHECK_INTERVAL_S)
        for region in (EAST, WEST):
            refusal = await put(regions, region, "d")
            assert "journal_bytes_max" in refusal
            assert OUTCOME_UNKNOWN not in refusal
            assert await ids(regions, region) == "abc"
            assert not await put(regions, region, "d", table="healthy")
        errors = {
            each.table: each.trouble for each in regions.clusters[EAST].replicators[0].replicator.journals.status()
        }
        assert ("journal_bytes_max" in errors[TABLE], errors["healthy"]) == (True, "")
        if dissolves:
            await dissolve(regions, EAST, WEST, SOUTH)
        else:
            await regions.start()
            assert await until(
                lambda: not any(each.is_held_back for each in owned_journals(regions.clusters[EAST])), step=0.05
            )
        await regions.call(EAST, "PutItem", Item={"id": {"S": "e"}})
        assert await ids(regions, EAST if dissolves else SOUTH) == "abce"

    run(story, *REGIONS, fourth, replicator={"journal_bytes_max": 20_000})


@pytest.mark.rotating
def test_reads_deletes_and_dissolving_work_when_all_disks_are_full():
    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        for name in "abc":
            assert not await put(regions, EAST, name)
        assert await ids(regions, SOUTH) == await ids(regions, WEST) == "abc"
        nodes = [node for cluster in regions.clusters.values() for node in cluster.nodes]
        for node in nodes:
            node.disk.fill(0)
        assert await until(lambda: all(each.node.short_of_space for each in nodes), step=0.05)
        await asyncio.sleep(2)
        assert "short of disk space" in await put(regions, WEST, "d")
        await regions.call(WEST, "DeleteItem", Key={"id": {"S": "a"}})
        assert [await ids(regions, region) for region in REGIONS] == ["bc"] * 3
        await dissolve(regions, EAST, WEST, SOUTH)
        assert await until(lambda: table_in(regions, WEST) is table_in(regions, SOUTH) is None, step=0.05)
        assert await ids(regions, EAST) == "bc"

    run(story, *REGIONS, settings={"disk_reserve_bytes": 1 << 20})


@pytest.mark.rotating
def test_a_region_with_room_stops_writing_while_the_other_two_are_full():
    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        assert not await put(regions, EAST, "a")
        nodes = [node for name in (WEST, SOUTH) for node in regions.clusters[name].nodes]
        for node in nodes:
            node.disk.fill(0)
        assert await until(lambda: all(each.node.short_of_space for each in nodes), step=0.05)
        await asyncio.sleep(2)
        assert not await put(regions, EAST, "b")
        await asyncio.sleep(2)
        assert "short of disk space" in await put(regions, EAST, "c")
        await regions.call(EAST, "DeleteItem", Key={"id": {"S": "a"}})
        assert [await ids(regions, region) for region in REGIONS] == ["b"] * 3
        for node in regions.clusters[WEST].nodes:
            node.disk.capacity = None
        assert await until(lambda: not owned_journals(regions.clusters[EAST])[0].status().trouble, step=0.05)
        assert not await put(regions, EAST, "d")

    run(story, *REGIONS, settings={"disk_reserve_bytes": 1 << 20})


@pytest.mark.slow
def test_a_detached_region_that_adds_and_removes_a_lost_one_does_not_delete_its_table():
    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        assert not await put(regions, WEST, "a")
        await lose(regions, WEST, SOUTH)
        await detach(regions, EAST)
        await regions.update_replica(EAST, "Create", WEST)
        await regions.update_replica(EAST, "Delete", WEST)
        assert await until(lambda: regions.states(EAST)[WEST] == "REMOVED", 60, step=0.05)
        await regions.call(EAST, "DeleteTable")
        await regions.start()
        assert await until(lambda: not regions.topology(EAST).tombstones, 90, step=0.05)
        assert await ids(regions, WEST) == "a"

    run(story, *REGIONS)


def test_a_region_catches_up_after_late_rejections_that_point_before_the_trimmed_journal():
    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        assert not await put(regions, EAST, "a")
        voter = owned_journals(regions.clusters[EAST])[0].open.voter
        core = voter.core
        assert await until(lambda: core.first_position > 1, step=0.05)
        peer = core.leading.peers[0]
        with patch.object(JournalVoter, "_send"):  # the probes are lost
            for _ in range(3):
                voter._acknowledged(AppendReply(peer, core.replica, core.epoch, False, 0), voter._clock.boottime())
        assert core.sending.installing_peers == (peer,)
        assert not await put(regions, EAST, "b")
        assert await until(lambda: core.match_of(peer) == core.last_position, step=0.05)
        assert [await ids(regions, region) for region in REGIONS] == ["ab"] * 3

    run(story, *REGIONS)
