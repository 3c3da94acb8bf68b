"""A large store that is in doubt stays on its node, and counts as a copy, until it has failed and is replaced."""

import asyncio
import errno
from pathlib import Path
from unittest.mock import AsyncMock, patch

import pytest

from tests.simulation.custody.driver import CONSTANTS, KEYS, SEED, SETTINGS, Scene, Story
from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.snapshot_cluster import run
from tests.simulation.harness.stores import note_damage
from tests.simulation.swarm.thresholds import lowered
from trizone.cluster.wire import replication_pb2
from trizone.storagenode.control.replica_reports import replica_report
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.storage import lmdb_stores
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.transfer.sender import Sender

pytestmark = pytest.mark.extended


def tell(story):
    async def main(world):
        scene = Scene(world, None)
        await scene.prepare(Story(None))
        await story(scene)
        await world.settle(60.0)
        world.check()
        await world.check_items()

    with lowered(CONSTANTS):
        run(SEED, main, expected_errors=("",), **SETTINGS)


def doubt(scene, *members):
    for member in members:
        hosted = scene.replica(member)
        member.process.call(hosted.events.damaged, hosted, Damage.STORE, "a test doubts it")


def has_own_state(scene, member):
    """Return what a recovery would hear."""
    return replica_report(scene.replica(member), (), {}).has_own_state


def test_stores_that_are_doubted_again_ask_their_peers_first_and_still_count_as_copies():
    async def story(scene):
        for times in (1, 2):
            doubt(scene, *scene.nodes)

            def are_repaired(times=times):
                assert all(has_own_state(scene, each) for each in scene.nodes)
                return all(each.node.upkeep.repairs.repaired == times for each in scene.nodes)

            await scene.wait(are_repaired)
            await scene.world.settle()
        doubt(scene, scene.nodes[0])
        await scene.wait(lambda: scene.nodes[0].node.transfers.installer.installed)

    with logged_errors() as errors:
        tell(story)
    assert not [each for each in errors if "beyond repair" in each.getMessage()]


def test_a_passing_read_error_does_not_replace_the_checkpoint_by_the_doubted_state():
    async def story(scene):
        for member in scene.nodes:
            scene.faults.enter_context(scene.replica(member).store.checkpoints.suspended())
        await scene.world.write(6, keys=KEYS)
        opened, reopen = [], LmdbStores.reopen
        errors = [OSError(errno.EIO, "it passes")] * 3

        def roll_back(*given, real=lmdb_stores.roll_back):
            if errors:
                raise errors.pop()
            return real(*given)

        def watched(*given, **options):
            opened.append((store := reopen(*given, **options)).applied().position)
            return store

        await scene.world.settle()
        for member in scene.nodes:
            member.process.call((hosted := scene.replica(member)).applying.flush)
            assert hosted.store.checkpoints.base_position < hosted.store.applied().position
        bases = sorted(scene.replica(each).store.checkpoints.base_position for each in scene.nodes)
        with patch.object(lmdb_stores, "roll_back", roll_back), patch.object(LmdbStores, "reopen", watched):
            doubt(scene, *scene.nodes)
            await scene.wait(lambda: opened)
        assert set(opened) <= set(bases)

    tell(story)


@pytest.mark.parametrize("number", [errno.EMFILE, errno.ENOMEM, errno.EROFS], ids=errno.errorcode.get)
def test_stores_that_cannot_be_opened_for_a_while_still_count_as_copies(number):
    async def story(scene):
        with patch.object(LmdbStores, "reopen", side_effect=OSError(number, "it passes")):
            doubt(scene, *scene.nodes)
            for _ in range(20):
                await asyncio.sleep(0.5)
                assert all(has_own_state(scene, each) for each in scene.nodes)
        await scene.wait_for_all(scene.has_one_copy)

    tell(story)


def test_a_store_that_fails_stays_while_no_peer_answers_and_is_tried_again_after_a_restart():
    async def story(scene):
        first, *others = scene.nodes
        read = Path(scene.replica(first).store._environment.path, "data.mdb").read_bytes
        for member in others:
            await scene.stop(member)
        with patch.object(LmdbStores, "reopen", side_effect=StoreBroken("page 7 is bad")):
            doubt(scene, first)
            assert has_own_state(scene, first)
            await scene.wait(lambda: not has_own_state(scene, first))
            content = read()
            await asyncio.sleep(60)
            assert read() == content
            first.stop_cleanly()
            await scene.wait(lambda: first.down)
        await scene.start(first)
        await scene.wait(lambda: first.node.upkeep.repairs.repaired)
        for member in others:
            await scene.start(member)

    tell(story)


def test_a_store_whose_record_is_lost_in_a_power_cut_goes_to_the_trash():
    async def story(scene):
        first = scene.nodes[0]
        folder = Path(scene.replica(first).store._environment.path)
        note_damage(scene.replica(first).store)
        await scene.stop(first, power_lost=True)
        (folder / "checkpoint").write_bytes(b"")
        size = (folder / "data.mdb").stat().st_size
        await scene.start(first)
        assert first.node.space.trash_bytes >= size

    tell(story)


def test_a_store_returns_to_its_checkpoint_soon_although_its_peers_only_promise_a_copy():
    async def story(scene):
        first = scene.nodes[0]
        promise = replication_pb2.SnapshotReply(state=replication_pb2.SnapshotReply.PREPARING)
        with patch.object(Sender, "_answer", AsyncMock(return_value=promise)):
            with patch.object(LmdbStores, "reopen", side_effect=OSError(errno.EIO, "it passes")) as reopen:
                doubt(scene, first)
                await scene.wait(lambda: reopen.called)
            began = asyncio.get_running_loop().time()
            await scene.wait(lambda: first.node.upkeep.repairs.repaired)
        assert asyncio.get_running_loop().time() - began < 10

    tell(story)
