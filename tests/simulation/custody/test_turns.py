"""A store whose checkpoints fail or lag holds up neither its own writes for ever, nor other stores' checkpoints."""

import asyncio
import errno
from unittest.mock import patch

import pytest

from tests.simulation.custody.driver import CONSTANTS, KEYS, SEED, SETTINGS
from tests.simulation.harness.replicas import follower
from tests.simulation.harness.snapshot_cluster import ROOMY, TABLE, run
from tests.simulation.swarm.thresholds import lowered
from tests.support.waiting import until
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.upkeep.repair import Repairs

pytestmark = pytest.mark.extended


def tell(story, **constants):
    async def main(world):
        await world.start((TABLE, "other"))
        await world.write(KEYS, keys=KEYS)
        member = world.node(follower(world))
        (hosted,) = member.hosted_of(TABLE)
        assert await until(lambda: hosted.store.checkpoints and hosted.store.checkpoints.base_position, 30)
        await story(world, member, hosted)

    with lowered({**CONSTANTS, **constants}):
        run(SEED, main, expected_errors=("it differs",), **SETTINGS, **ROOMY)


def test_a_damaged_store_whose_sync_fails_goes_on_applying_until_a_peers_copy_comes():
    async def story(world, member, hosted):
        def fail(operation, path):
            if operation == "sync" and str(path) == file:
                failures.append(path)
                raise OSError(errno.EIO, "the disk fails")

        failures, file = [], f"{hosted.store.folder.path}/data.mdb"
        with patch.object(Repairs, "_repair", lambda *_: asyncio.sleep(1e6)):
            member.process.call(hosted.events.damaged, hosted, Damage.DIVERGED, "it differs")
            assert await until(lambda: hosted.needs_repair, 1)
        member.store_disk.before = fail
        for _ in range(10):
            await world.write(4, keys=KEYS)
            await asyncio.sleep(1)
        assert await until(lambda: hosted.store.applied().position == hosted.replica.commit, 5)
        assert not hosted.applying.held
        assert 1 <= len(failures) <= 4

    tell(story, SLOW_DISK_BYTES=8 << 10)


def test_a_store_that_is_always_near_its_bound_leaves_turns_to_others():
    async def story(world, member, hosted):
        async def write_steadily():
            while True:
                await world.put(KEYS)
                member.process.call(hosted.applying.flush)

        (other,) = member.hosted_of("other")
        with member.store_slowness.of(0.5):
            writing = asyncio.ensure_future(write_steadily())
            await asyncio.sleep(2)
            await world.client.call("PutItem", {"TableName": "other", "Item": {"id": {"S": "one"}}})
            assert await until(lambda: other.store.applied().items, 5)
            taken = hosted.store.checkpoints.taken
            assert await until(lambda: other.store.checkpoints.is_current, 10)
            assert hosted.store.checkpoints.taken > taken
            writing.cancel()

    tell(story, NEAR_SHARE=0.002)  # a few commits bring a pin near its bound, and none reaches it
