"""Which nodes are impaired, what they then lose, and how they return."""

import asyncio
import math
from contextlib import AsyncExitStack

import pytest

from tests.simulation.checkers.replicas import apply_as_a_read_would, replicas_of
from tests.simulation.faults.sickness import SICKNESSES, busiest, slow_disk, slow_links, starved
from tests.simulation.scenarios.scenario import make_table
from tests.simulation.sick.stories import definition, run
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.storagenode.catch_up import waiting_for

REASONS = {
    "log syncs take 200 ms": "slow-disk",
    "log syncs take 5 s": "slow-disk",
    "disk hangs": "hung-disk",
    "runs 50 ms of each 500": "slow-process",
    "runs 0.2 s of each 2": "slow-process",
    "links take 100 ms longer": "slow-network",
}


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("row", tiered(["log syncs take 200 ms"], extended=REASONS))
def test_a_sick_node_is_named_gives_up_leading_and_returns(row):
    async def story(ward):
        cluster, sick = ward.cluster, busiest(ward.cluster.nodes)
        async with SICKNESSES[row](cluster, sick):
            await ward.write_for(12)
            assert [(each.node, each.reason) for each in (await ward.status()).impaired] == [(sick.name, REASONS[row])]
            assert bool(waiting_for(sick.node).count("has hung")) == (row == "disk hangs")
            await make_table(ward.writer, definition("later"))
            elections = ward.elections()
            await ward.write_for(8)
            assert not sick.leads
            assert ward.elections() <= elections + 3  # the others may share out the new leaders
        await asyncio.sleep(5)
        assert ward.impaired() == {sick.name: REASONS[row]}
        assert await until(lambda: sick.leads, 30, step=0.5)
        assert not ward.impaired()
        events = [text for _, text in (await ward.status()).events if "impaired" in text]
        assert events[-1] == f"{sick.name} is no longer impaired"

    run(story)


@pytest.mark.rotating
def test_leaders_leave_a_sick_node_without_auto_admin():
    async def story(ward):
        sick = busiest(ward.cluster.nodes)
        await ward.cluster.auto_admin.crash()
        async with slow_disk(0.2, ward.cluster, sick):
            await ward.write_for(7)
            elections = ward.elections()
            await ward.write_for(20)
            assert (sick.leads, ward.elections()) == (False, elections)

    run(story)


@pytest.mark.rotating
@pytest.mark.parametrize(("seconds", "zones"), [(0.2, (1, 1, 1)), (1.5, (1, 1, 1)), (1.5, (2, 1, 1))])
def test_equally_slow_disks_move_nothing(seconds, zones):
    async def story(ward):
        await asyncio.sleep(20)  # the leaders reach their places
        elections = ward.elections()
        async with AsyncExitStack() as faults:
            for node in ward.cluster.nodes:
                await faults.enter_async_context(slow_disk(seconds, ward.cluster, node))
            await ward.write_for(30)
            assert {"node-b", "node-c"} <= (await ward.status()).slow_nodes.keys()
        assert not any(node.node.assembly.impairment.monitor.times_impaired for node in ward.cluster.nodes)
        assert ward.elections() == elections

    run(story, zones=zones)


@pytest.mark.rotating
def test_two_equally_slow_disks_beside_a_dead_node_move_nothing():
    async def story(ward):
        dead, first, second = ward.cluster.nodes
        await dead.crash()
        await ward.write_for(20, pause_s=2)
        elections = ward.elections()
        async with slow_disk(1.5, ward.cluster, first), slow_disk(1.5, ward.cluster, second):
            await ward.write_for(20)
        assert ward.elections() == elections

    run(story)


@pytest.mark.rotating
@pytest.mark.parametrize("zones", [(1, 1, 1), (2, 2, 2)])
def test_of_two_slow_zones_only_one_is_impaired(zones):
    async def story(ward):
        cluster = ward.cluster
        first, second = cluster.nodes[0], cluster.nodes[-1]
        async with slow_disk(0.2, cluster, first), starved(0.05, 0.5, cluster, second):
            writing = asyncio.create_task(ward.write_for(30))
            assert not await until(lambda: len(ward.impaired()) > 1, 30, step=0.1)
            assert len(ward.impaired()) == 1
            await writing

    run(story, zones=zones, partitions=2)


@pytest.mark.slow
def test_a_node_that_is_sick_every_other_minute_causes_ever_fewer_hand_overs():
    async def story(ward):
        sick, by_round = busiest(ward.cluster.nodes), []
        for _ in range(5):
            before = ward.elections()
            async with slow_disk(0.2, ward.cluster, sick):
                await ward.write_for(60, pause_s=2)
            await ward.write_for(60, pause_s=2)
            by_round.append(ward.elections() - before)
        assert by_round[0] > 0
        assert by_round[-1] == 0
        assert sick.node.assembly.impairment.monitor.times_impaired == 4

    run(story)


@pytest.mark.rotating
@pytest.mark.parametrize("dies_first", [True, False])
@pytest.mark.parametrize("row", ["all syncs take 200 ms", "runs 50 ms of each 500", "links take 100 ms longer"])
def test_a_sick_node_is_still_used_when_another_zone_is_dead(row, dies_first):
    async def story(ward):
        sick, dead, _ = ward.cluster.nodes
        if dies_first:
            await dead.crash()
            await ward.write_for(3)
        async with SICKNESSES[row](ward.cluster, sick):
            await ward.write_for(8)
            await dead.crash()
            await asyncio.sleep(10)
            await ward.write_for(15)
            await asyncio.sleep(3)
            assert await ward.count() == ward.written

    run(story)


@pytest.mark.rotating
def test_a_slow_node_gets_no_new_replica_while_its_zone_has_another():
    async def story(ward):
        sick = next(node for node in ward.cluster.nodes[:2] if not node.hosted_all())
        async with slow_disk(0.2, ward.cluster, sick):
            assert await until(ward.impaired, 20, step=0.5)
            await asyncio.sleep(1)
            for name in ("second", "third"):
                await make_table(ward.writer, definition(name))
            await ward.write_for(20)
            assert (list(ward.impaired()), sick.hosted_all()) == ([sick.name], [])

    run(story, zones=(2, 1, 1), partitions=1)


async def has_three_current_stores(ward):
    apply_as_a_read_would(ward.cluster)
    await asyncio.sleep(0)  # the nodes' turn
    applied = [[each.partition.applied.position for each in members] for members in replicas_of(ward.cluster).values()]
    return all(positions.count(max(positions)) == 3 for positions in applied)


@pytest.mark.rotating
@pytest.mark.parametrize(("zones", "sync_s"), [((2, 1, 1), math.inf), ((3, 1, 1), math.inf), ((3, 1, 1), 15.0)])
def test_a_hung_node_is_replaced_after_replace_after(zones, sync_s):
    async def story(ward):
        hung = busiest(ward.cluster.nodes[: zones[0]])
        async with slow_disk(sync_s, ward.cluster, hung):
            await ward.write_for(18, pause_s=1)
            assert not await has_three_current_stores(ward)
            assert "degraded" in {each.state for each in (await ward.status()).partitions}
            await ward.write_for(22, pause_s=1)
            await asyncio.sleep(1)
            assert await has_three_current_stores(ward)
        await ward.settle(60)
        assert await ward.count() == ward.written

    run(story, zones=zones, replace_after=20.0)


@pytest.mark.rotating
def test_a_hung_spare_blocks_no_repair():
    async def story(ward):
        holder, spare, _ = sorted(ward.cluster.nodes[:3], key=lambda node: not node.hosted_all())
        async with slow_disk(math.inf, ward.cluster, spare):
            await holder.crash()
            await ward.write_for(35, pause_s=1)
            await asyncio.sleep(1)
            assert await has_three_current_stores(ward)

    run(story, zones=(3, 1, 1), partitions=1, replace_after=10.0)


@pytest.mark.rotating
def test_a_hung_node_keeps_its_replicas_while_no_other_can_take_them():
    async def story(ward):
        hung = ward.cluster.nodes[0]
        held = {each.replica.replica for each in hung.hosted_all()}
        async with slow_disk(math.inf, ward.cluster, hung):
            await ward.write_for(30, pause_s=1)
        await ward.settle()
        assert {each.replica.replica for each in hung.hosted_all()} == held

    run(story, replace_after=10.0)


@pytest.mark.rotating
def test_a_suspended_node_is_not_impaired_when_it_wakes():
    async def story(ward):
        node = busiest(ward.cluster.nodes)
        async with slow_disk(0.02, ward.cluster, node):
            writing = asyncio.create_task(ward.write_for(25, pause_s=0.05))
            assert await until(node.node.flusher.hanging_for, 2, step=0.001)
            node.process.stop()
            await asyncio.sleep(15)
            node.process.resume()
            await writing
        assert node.node.assembly.impairment.monitor.times_impaired == 0

    run(story)


@pytest.mark.rotating
def test_a_distant_node_may_lead_without_impaired_after():
    async def story(ward):
        distant = busiest(ward.cluster.nodes)
        async with slow_links(0.05, ward.cluster, distant):
            await ward.write_for(15)
            assert (distant.leads, ward.impaired()) == (True, {})

    run(story, settings={"impaired_after": 0.0, "log_segment_bytes": 256 << 10})
