"""If no node can apply a committed entry, each repairs its store less and less often, until the flaw has passed."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.custody.driver import CONSTANTS, KEYS, SEED, SETTINGS, Scene, Story
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.swarm.thresholds import lowered
from tests.support.tiers import tiered
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints

pytestmark = pytest.mark.extended

FLAW_S = 20


@pytest.mark.parametrize("base", tiered(extended=["checkpoint"], rotating=["whole log", "parent"]))
def test_a_replay_that_keeps_failing_is_repeated_after_growing_pauses(base):
    async def main(world):
        scene = Scene(world, None)
        with scene.faults:
            await scene.prepare(Story(None, is_new=base == "whole log"))
            if base == "parent":
                scene.faults.enter_context(patch.object(Checkpoints, "may_begin", False))
                parent = scene.replica(scene.nodes[0])
                await order_split(scene.cluster, "split", parent.table_id, parent.partition_id, b"")
                await scene.wait_for_all(lambda each: sum(one.may_serve for one in each.hosted_of(TABLE)) == 3)
                await world.write(2, keys=KEYS)
            replicas = [each for member in scene.nodes for each in member.hosted_of(TABLE)]
            scene.faults.enter_context(patch.object(WriteBatchBuilder, "add", side_effect=StoreBroken("a flaw")))
            assert await world.put(KEYS)
            await asyncio.sleep(FLAW_S / 2)
            swaps = {each: each.lifecycle.swaps for each in replicas}
            assert sum(count > 2 for count in swaps.values()) >= 3
            await asyncio.sleep(FLAW_S / 2)
            assert max(each.lifecycle.swaps - count for each, count in swaps.items()) <= 4  # two repairs
        await scene.wait_for_all(lambda each: len(each.hosted_of(TABLE)) == 1 + (base == "parent"), 2 * FLAW_S)
        await world.settle(2 * FLAW_S)
        world.check()
        await world.check_items()

    with lowered(CONSTANTS):
        run(SEED, main, expected_errors=("a flaw", "beyond repair"), **SETTINGS)
