"""Leaders return to their preferred node only while that node answers."""

import asyncio

import pytest
from msgspec.structs import replace

from tests.simulation.harness.replicas import leader, replica
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, run
from tests.support.waiting import until
from trizone.storagenode.replicas.elections import LEAD_BEFORE_HAND_OVER_S

pytestmark = pytest.mark.extended


async def crash(_, node):
    await node.crash()


async def isolate(world, node):
    for other in world.cluster.nodes:
        if other is not node:
            world.cluster.network.cut(node.name, other.name)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("silence", [crash, isolate])
@pytest.mark.parametrize("seed", range(3))
def test_a_leader_keeps_serving_when_its_preferred_successor_falls_silent(seed, silence):
    async def story(world):
        admin = world.cluster.auto_admin
        admin._settings = replace(admin._settings, leaders="gathered")
        await world.start()
        preferred = world.node(leader(world))
        await preferred.crash()
        await world.write(10)
        await asyncio.sleep(LEAD_BEFORE_HAND_OVER_S + 1)
        hosted = replica(world, leader(world))
        preferred.start()
        await world.settle()
        await asyncio.sleep(1)  # it answers beats, but the next regular scan is not due
        node = world.node(leader(world))
        assert node.node.assembly.replication.elections._preferred_successor(hosted, node.clock.boottime())
        assert hosted.serving
        await silence(world, preferred)
        assert not await until(lambda: not hosted.serving, 3)

    run(seed, story, **SMALL_STORES)
