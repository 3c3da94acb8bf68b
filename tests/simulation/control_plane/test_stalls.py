"""The control plane takes neither its own stall nor a slow peer for a dead one."""

import asyncio

import pytest

from tests.simulation.control_plane.members import AutoAdmins
from tests.simulation.harness.snapshot_cluster import run
from tests.simulation.scenarios.scenario import started
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until

pytestmark = pytest.mark.extended


async def freeze(members, seconds):
    """Stop these processes together, as a paused machine does."""
    for member in members:
        member.process.stop()
    await asyncio.sleep(seconds)
    for member in members:
        member.process.resume()


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("failure", ["all stall", "slow links"])
def test_auto_admin_keeps_its_leader(failure, seed):
    async def story():
        world = AutoAdmins(seed)
        await world.start()
        cluster, leader = world.cluster, world.leader()
        epoch = leader.service.member.epoch
        if failure == "all stall":
            await freeze(cluster.members, 4)
            await asyncio.sleep(0)
            assert leader.service.live_nodes == 3
        else:
            cluster.network.slow_down(leader.name, 0.17)
        await asyncio.sleep(5)
        assert (world.leader(), leader.service.member.epoch) == (leader, epoch)
        await cluster.close()

    run_virtual(story())


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("failure", ["killed", "frozen", "slow", "two killed", "router stalls"])
def test_a_router_is_isolated_only_while_no_node_answers(failure):
    async def story(world):
        await started(world.cluster)
        cluster, seen = world.cluster, set()
        router = cluster.routers[0]
        await until(lambda: len(router.router.catalog.topology.nodes) == 3, 5)

        async def check(seconds):
            for _ in range(2 * seconds):
                seen.add(problem := await router.process.start(router.router.reachability.problem()))
                await asyncio.sleep(0.5)
            return problem

        assert not await check(1)
        for node in cluster.nodes[: {"killed": 3, "two killed": 2}.get(failure, 0)]:
            await node.crash()
        if failure in ("slow", "router stalls"):
            cluster.network.slow_down(router.name, 1.5)
        if failure == "router stalls":
            await check(2)
            await freeze([router], 20)
        frozen = asyncio.ensure_future(freeze(cluster.nodes if failure == "frozen" else (), 9))
        await check(8)
        assert any(seen) == (failure in ("killed", "frozen"))
        await frozen
        cluster.start()
        assert not await check(4)

    run(1, story)
