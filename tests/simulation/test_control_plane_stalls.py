"""The control plane takes neither its own stall nor a slow peer for a dead one."""

from __future__ import annotations

import asyncio

import pytest

from tests.simulation.test_auto_admins import AutoAdmins
from tests.simulation.virtual_loop import run_virtual


async def freeze(members, seconds):
    """Stop these processes together, as a paused machine does."""
    for member in members:
        member.process.stop()
    await asyncio.sleep(seconds)
    for member in members:
        member.process.resume()


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("trouble", ["all stall", "slow links"])
def test_auto_admin_keeps_its_leader(trouble, seed):
    async def story():
        world = AutoAdmins(seed)
        await world.start()
        cluster, leader = world.cluster, world.leader()
        epoch = leader.service.member.epoch
        if trouble == "all stall":
            await freeze(cluster.members, 4)
            await asyncio.sleep(0)
            assert leader.service.live_nodes == 3
        else:
            cluster.network.slow_down(leader.name, 0.17)
        await asyncio.sleep(5)
        assert (world.leader(), leader.service.member.epoch) == (leader, epoch)
        await cluster.close()

    run_virtual(story())
