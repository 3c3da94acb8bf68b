"""After a power cut, stores go on from their checkpoints, and serve only once they have applied their logs."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.snapshot_cluster import run
from tests.support.waiting import until
from trizone.storagenode.control.replica_reports import replica_report
from trizone.storagenode.node import Seams
from trizone.storagenode.replicas.health import HealthState
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.storage.lmdb_stores import LmdbStores

pytestmark = pytest.mark.extended


def replicas(world):
    return [hosted for member in world.cluster.nodes for hosted in member.hosted_all()]


async def cut_all(world, *, power_lost=True):
    await asyncio.gather(*(member.crash(power_lost=power_lost) for member in world.cluster.nodes))


async def start_alone(world, name="node-a"):
    """Without a quorum, the replica stays as it has started."""
    member = world.node(name)
    member.start()
    assert await until(lambda: member.hosted_all() and member.node.address, 5.0, step=0.001)
    return member.hosted_all()[0]


async def recover(world):
    for member in world.cluster.nodes:
        if member.down:
            member.start()
    await world.settle()
    world.check()
    await world.check_items()


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("killed_before", [False, True])
def test_an_idle_store_survives_whole_and_writes_nothing(killed_before):
    async def story(world):
        await world.start()
        await world.write(60)
        await world.settle()
        if killed_before:
            await cut_all(world, power_lost=False)
            await recover(world)
        await asyncio.sleep(4)
        position = replicas(world)[0].store.applied().position
        with patch.object(world.node("node-a").store_disk, "before") as changes:
            await asyncio.sleep(5)
        assert not changes.called
        await cut_all(world)
        with patch.object(LmdbStores, "discard", side_effect=AssertionError):
            hosted = await start_alone(world)
            assert (hosted.store.applied().position, hosted.health.state) == (position, HealthState.WHOLE)
            await recover(world)

    run(1, story, snapshot_log_bytes=64 << 20)


def test_a_busy_store_goes_back_a_little_and_does_not_serve_even_after_a_kill():
    async def story(world):
        await world.start()
        for _ in range(8):
            await world.write(10)
            await asyncio.sleep(0.3)
        assert await until(lambda: world.hosted("node-a")[0].store.checkpoints.is_current, 5.0)
        position = world.hosted("node-a")[0].store.applied().position
        await world.write(10)
        await cut_all(world)
        for _ in range(2):
            hosted = await start_alone(world)
            assert position <= hosted.store.applied().position < hosted.replica.last_position
            assert not hosted.health.serves
            await world.node("node-a").crash(power_lost=False)
        await recover(world)

    run(1, story, snapshot_log_bytes=64 << 20)


def test_a_checkpoint_from_before_the_start_of_the_log_gives_way_to_the_snapshot():
    async def story(world):
        await world.start()
        await world.write(10)
        await asyncio.sleep(4)
        with patch("trizone.storagenode.storage.checkpoints.schedule.Schedule.decide", return_value=None):
            position = world.hosted("node-a")[0].store.applied().position
            while world.hosted("node-a")[0].replica.first_position <= position + 1:
                await world.write(60)
                await world.rest()
            await cut_all(world)
        await recover(world)

    run(1, story)


@pytest.mark.parametrize("flipped", [False, True], ids=["intact", "one is damaged"])
def test_snapshots_are_restored_while_the_node_serves(monkeypatch, flipped):
    monkeypatch.setattr(LmdbStores, "roll_back", lambda *_: False)

    async def story(world):
        await world.start()
        await write_until_trimmed(world)
        await cut_all(world)
        if flipped:
            disk = world.node("node-b").disk
            for path in [path for path in disk.files() if path.endswith(".data")]:
                disk.flip_bit(path, 100)
        released, restore = asyncio.Event(), SnapshotCopier.restore

        async def restore_later(*given, **named):
            await released.wait()
            return await restore(*given, **named)

        with patch.object(SnapshotCopier, "restore", restore_later):
            hosted = await start_alone(world, "node-b")
            assert not hosted.health.serves
            assert replica_report(hosted, (), {}).trouble == "replaying"
            released.set()
            await recover(world)
        assert [member.node.transfers.installer.installed for member in world.cluster.nodes] == [0, flipped, 0]

    run(1, story, expected_errors=("is of no use",))


async def write_until_trimmed(world):
    """Return the newest snapshot of node-a."""
    while not all(hosted.replica.first_position > 1 for hosted in replicas(world)):
        await world.write(60)
        await world.rest()
    hosted = world.hosted("node-a")[0]
    return world.node("node-a").node.snapshots.copier._folder.newest(hosted.partition_id, hosted.replica.replica)


def test_a_postponed_restore_needs_room_for_its_rows_but_no_reserve(monkeypatch):
    monkeypatch.setattr(LmdbStores, "roll_back", lambda *_: False)

    async def story(world):
        await world.start()
        snapshot = await write_until_trimmed(world)
        rows = snapshot.manifest.row_bytes
        await cut_all(world)
        with patch("tests.simulation.harness.cluster.Seams", restoring_at_start(snapshot.manifest.size)):
            with free_space(rows - 1):
                hosted = await start_alone(world)
                await asyncio.sleep(2)
                assert hosted.lifecycle.store_state.is_postponed
                with free_space(rows):
                    assert await until(lambda: not hosted.lifecycle.store_state.is_postponed, 5.0)
            await recover(world)

    run(1, story, expected_errors=("short of space",))


@pytest.mark.rotating
def test_a_store_from_before_the_start_of_the_log_makes_room_for_its_replacement():
    async def story(world):
        await world.start()
        await world.write(10)
        await asyncio.sleep(4)
        with patch("trizone.storagenode.storage.checkpoints.schedule.Schedule.decide", return_value=None):
            await write_until_trimmed(world)
            await cut_all(world)
        with free_space(0):
            hosted = await start_alone(world, "node-b")
            assert hosted.lifecycle.store_state.is_postponed
            assert not hosted.store.applied().position
        await recover(world)

    run(1, story, expected_errors=("short of space",))


def free_space(size):
    """Let every node measure this much free space, whatever its disk has."""
    free = property(lambda _: size, lambda self, value: vars(self).update(free=value))
    return patch.object(DiskSpace, "free", free, create=True)


def restoring_at_start(limit):
    return lambda **parts: Seams(**parts | {"restored_at_start_bytes": limit})


@pytest.mark.parametrize("seconds", [0.0, 2.0])
def test_a_clean_stop_loses_nothing_if_it_has_no_time_for_checkpoints(monkeypatch, seconds):
    monkeypatch.setattr("trizone.storagenode.replicas.registry.STOP_CHECKPOINTS_S", seconds)

    async def story(world):
        await world.start()
        await world.write(10)
        await asyncio.sleep(4)
        monkeypatch.setattr("trizone.storagenode.storage.checkpoints.schedule.Schedule.decide", lambda *_, **__: None)
        await world.write(10)
        await world.settle()
        member, (hosted,) = world.node("node-a"), world.hosted("node-a")
        position, checkpoints = hosted.store.applied().position, hosted.store.checkpoints
        member.stop_cleanly()
        assert await until(lambda: member.down, 5.0)
        assert checkpoints.is_current == bool(seconds)
        member.lose_power()
        assert (await start_alone(world)).store.applied().position >= position
        await cut_all(world)
        await recover(world)

    run(1, story, snapshot_log_bytes=64 << 20)


def test_a_start_restores_a_snapshot_over_an_empty_store_that_has_taken_a_checkpoint():
    async def story(world):
        await world.start()
        await write_until_trimmed(world)
        await cut_all(world)
        with patch.object(LmdbStores, "roll_back", return_value=False), free_space(0):
            hosted = await start_alone(world, "node-b")
            assert await until(lambda: hosted.store.checkpoints.is_current, 5.0)
            assert hosted.lifecycle.store_state.is_postponed
            await world.node("node-b").crash()
        with patch("tests.simulation.harness.cluster.Seams", restoring_at_start(1 << 30)):
            assert (await start_alone(world, "node-b")).store.applied().position
        await recover(world)

    run(1, story, expected_errors=("short of space",))
