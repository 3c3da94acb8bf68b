"""After a power cut, stores go on from their checkpoints, and serve only once they have applied their logs."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.snapshot_cluster import run
from tests.support.waiting import until
from trizone.storagenode.replicas.health import HealthState
from trizone.storagenode.storage.checkpoints.schedule import Schedule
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

    run(1, story)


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

    run(1, story)


def test_a_checkpoint_that_does_not_advance_keeps_the_log_after_it():
    async def story(world):
        await world.start()
        await world.write(10)
        await asyncio.sleep(4)
        with patch.object(Schedule, "urgency", return_value=None):
            position = world.hosted("node-a")[0].store.applied().position
            await world.write(120)
            await world.rest()
            assert world.hosted("node-a")[0].replica.first_position <= position + 1
            await cut_all(world)
        await recover(world)
        assert not any(member.node.transfers.installer.installed for member in world.cluster.nodes)

    run(1, story)


def test_a_clean_stop_takes_the_checkpoints_that_are_not_due_yet(monkeypatch):
    async def story(world):
        await world.start()
        await world.write(10)
        await asyncio.sleep(4)
        monkeypatch.setattr(Schedule, "urgency", lambda *_, **__: None)
        await world.write(10)
        await world.settle()
        member, (hosted,) = world.node("node-a"), world.hosted("node-a")
        position, checkpoints = hosted.store.applied().position, hosted.store.checkpoints
        member.stop_cleanly()
        assert await until(lambda: member.down, 5.0)
        assert checkpoints.is_current
        member.lose_power()
        assert (await start_alone(world)).store.applied().position >= position
        await cut_all(world)
        await recover(world)

    run(1, story)
