"""A disk that is briefly full, at any step of a store's replacement, costs no more than another attempt."""

import asyncio
import errno
from contextlib import ExitStack
from itertools import count
from unittest.mock import patch

import pytest

from tests.simulation.harness.compactions import compact, has_one_generation
from tests.simulation.harness.replicas import damage_checkpoint, follower
from tests.simulation.harness.snapshot_cluster import TABLE, WHOLE_LOGS, run
from tests.simulation.swarm.thresholds import lowered
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.storagenode.replicas.health import Damage

OPERATIONS = ("open", "make_directory", "rename", "remove", "sync_directory")


class FullOnce(ExitStack):
    """Fails the call that follows `skipped` others, among those on stores."""

    def __init__(self, member, skipped):
        super().__init__()
        self.left = skipped
        for disk in (member.store_disk, member.disk):
            for name in OPERATIONS:
                self.enter_context(patch.object(disk, name, self._failing(getattr(disk, name))))

    def _failing(self, operation):
        def call(path, *arguments, **options):
            is_read = operation.__name__ == "open" and not options
            if "/partitions" in path and not is_read:
                self.left -= 1
                if self.left == -1:
                    raise OSError(errno.ENOSPC, "No space left on device", path)
            return operation(path, *arguments, **options)

        return call


@pytest.mark.rotating
@pytest.mark.parametrize("cause", tiered(extended=["repair"], slow=["peer", "compaction"]))
def test_every_step_survives_a_full_disk(cause):
    async def story(world):
        await world.start()
        member = world.node(follower(world))
        (hosted,) = member.hosted_all()
        for skipped in count():
            await world.write(1, keys=3)
            await world.settle()
            assert await until(lambda: hosted.store.checkpoints and hosted.store.checkpoints.is_current, 30, 0.1)
            if cause == "repair":
                await damage_checkpoint(hosted)
            with FullOnce(member, skipped) as full:
                if cause == "compaction":
                    await compact(member, hosted)
                else:
                    fault = Damage.ROW if cause == "repair" else Damage.DIVERGED
                    member.process.call(hosted.events.damaged, hosted, fault, "a bit flipped")
                    assert await until(lambda: hosted.health.is_damaged, 1, 0.00001)
                    await until(lambda: not hosted.health.is_damaged, 30, 0.1)
                assert await until(lambda: has_one_generation(member), 30, 0.1), skipped
            assert not world.cluster.failures, skipped
            assert not hosted.health.is_damaged, skipped
            if full.left >= 0:
                break
        assert skipped > 5
        await member.crash(power_lost=True)
        member.start()
        await world.settle()
        world.check()
        await world.check_items()

    # A replica that applies minutes of its log in one write remembers their operation ids for longer than its peers.
    with lowered({"GENERATION_MS": 3_600_000}):
        run(5, story, **WHOLE_LOGS)


@pytest.mark.parametrize("then", tiered(extended=["space"], slow=["a drop"]))
def test_a_peers_copy_that_cannot_be_renamed_is_fetched_again(then):
    async def story(world):
        await world.start()
        await world.write(3)
        await world.settle()
        member = world.node(follower(world))
        node, (hosted,) = member.node, member.hosted_all()
        with patch.object(member.store_disk, "rename", side_effect=OSError(errno.ENOSPC, "full")) as rename:
            member.process.call(hosted.events.damaged, hosted, Damage.DIVERGED, "a bit flipped")
            assert await until(lambda: rename.called, 30, 0.1)
            await world.write(3)
            await asyncio.sleep(3)
            assert node.tasks.error is None
            if then == "a drop":
                await world.client.call("DeleteTable", {"TableName": TABLE})
                assert await until(lambda: not node.parts.replacer.lock.locked(), 10, 0.1)
                assert node.tasks.error is None
                return
        assert await until(lambda: not hosted.health.is_damaged, 60, 0.1)
        await world.settle()
        world.check()
        await world.check_items()

    run(5, story, expected_errors=("a bit flipped", "could not be kept"))
