"""Replicas move between nodes of a simulated cluster: planned by its auto-admin, led by its nodes, under writes."""

import asyncio

import pytest

from tests.simulation.control_plane.moving import (
    MOVE_SECONDS,
    MovingCluster,
    led,
    log_replicas,
    run,
    serves,
)
from tests.simulation.faults.lost_writes import roll_back
from tests.simulation.harness.copies import DiskImage
from tests.support.waiting import until
from trizone.cluster.wire import admin_pb2


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_a_drained_nodes_replicas_move_under_writes(seed: int) -> None:
    """Every write is answered, the new replicas equal the old ones, and what was left is dropped."""

    async def story(made: MovingCluster) -> None:
        name = next(member.name for member in made.cluster.nodes if any(map(led, member.hosted_all())))
        await made.write(200)
        replicas = sum(len(member.hosted_all()) for member in made.cluster.nodes)
        moving = asyncio.ensure_future(made.change(name, admin_pb2.NodeRequest.DRAIN))
        written = 0
        while made.node(name).hosted_all():
            assert all(await asyncio.gather(*(made.put(40) for _ in range(8)))), "a write was not answered"
            written += 8
        await moving
        assert written > 100, "the move was over before anything was written"
        await made.moved(name)
        await made.right()
        assert sum(len(member.hosted_all()) for member in made.cluster.nodes) == replicas

    run((2, 2, 2), story, seed=seed, log_bytes_max=64 << 20)


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("power_lost", [False, True])
def test_nodes_crash_while_replicas_move(power_lost: bool) -> None:
    """Whoever dies in the middle, the one that leads, the one that is filled, or the one that leaves: it goes on."""

    async def story(made: MovingCluster) -> None:
        random = made.cluster.random("crashes")
        await made.write(200)
        await made.change("node-a", admin_pb2.NodeRequest.DRAIN)
        for _ in range(12):
            member = random.choice(made.cluster.nodes)
            await made.write(20)
            await member.crash(power_lost=power_lost)
            await asyncio.sleep(random.uniform(0.0, 1.0))
            member.start()
            await asyncio.sleep(random.uniform(0.0, 1.0))
        await made.moved("node-a")
        await made.right()

    run((2, 2, 2), story, seed=3)


ALL_FULL = [3] * 6
"""The table and the ledger have three partitions each."""


def full_voters(made: MovingCluster) -> list[int]:
    """How many replicas with their state vote in each partition, as their leaders know and their nodes hold them."""
    here = [hosted for member in made.cluster.nodes for hosted in member.hosted_all()]
    full = {hosted.replica.replica for hosted in here if not hosted.replica.log_only and not hosted.replica.lacks_state}
    return [len(full.intersection(hosted.replica.membership.voters)) for hosted in here if led(hosted)]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_lost_nodes_replicas_are_made_anew(restarts: bool) -> None:
    """First a log replica stands in, then a full one takes its place; nothing that was acknowledged meanwhile is lost,
    though the third node of the partition dies as well for a while."""

    async def story(made: MovingCluster) -> None:
        await made.write(300)
        await made.node("node-b").crash()
        assert await until(lambda: bool(log_replicas(made)), 30.0, 0.001), made.told()
        stand_in = log_replicas(made)[0]
        if restarts:
            at = next(member for member in made.cluster.nodes if stand_in in member.hosted_all())
            await at.crash()
            at.start()
        await made.write(50)
        assert await until(lambda: full_voters(made) == ALL_FULL, MOVE_SECONDS), made.told()
        assert await until(lambda: not log_replicas(made), MOVE_SECONDS), made.told()
        await made.right()

    run((1, 3, 1), story, seed=4)


@pytest.mark.rotating
def test_a_log_replica_that_has_forgotten_writes_does_not_vote() -> None:
    async def story(made: MovingCluster) -> None:
        await made.write(300)
        await made.node("node-b").crash()
        assert await until(lambda: bool(log_replicas(made)), 30.0, 0.001), made.told()
        stand_in = log_replicas(made)[0]
        victim = next(member for member in made.cluster.nodes if stand_in in member.hosted_all())
        older = DiskImage(victim)
        await made.write(20)
        await victim.crash()
        roll_back(victim, older)
        victim.start()
        assert await until(lambda: victim.down, 3)
        await made.check_items()

    run((1, 3, 1), story, seed=4)


@pytest.mark.rotating
def test_full_replicas_take_the_node_of_log_replicas_when_the_other_spare_node_is_lost() -> None:
    async def story(made: MovingCluster) -> None:
        await made.write(300)
        await made.node("node-b").crash()
        assert await until(lambda: bool(log_replicas(made)), 30.0, 0.001), made.told()
        stand_in = log_replicas(made)[0]
        spares = [
            member for member in made.cluster.nodes if member.name.startswith("node-b") and member.name != "node-b"
        ]
        await next(member for member in spares if stand_in not in member.hosted_all()).crash()
        await made.write(50)
        assert await until(lambda: full_voters(made) == ALL_FULL, MOVE_SECONDS), made.told()
        await made.check_items()
        made.cluster.start()
        await made.right()

    run((1, 3, 1), story, seed=4)


@pytest.mark.rotating
def test_a_log_replica_brings_another_up_to_date() -> None:
    """What only the leader and a log replica had is served, by the one that was away, after the leader has died too."""

    async def story(made: MovingCluster) -> None:
        await made.write(300)
        await made.node("node-b").crash()
        assert await until(lambda: bool(log_replicas(made)), 30.0, 0.001), made.told()
        partition = log_replicas(made)[0].partition_id
        await made.cluster.auto_admin.crash()
        await made.node("node-c").crash()
        await made.write(60)
        await made.node("node-a").crash()
        made.node("node-c").start()
        assert await until(lambda: any(map(serves(partition), made.node("node-c").hosted_all())), 20.0), made.told()
        await made.check_items()
        made.cluster.start()
        await made.right()

    run((1, 3, 1), story, seed=5)


@pytest.mark.rotating
def test_a_node_with_an_empty_disk_fills_itself() -> None:
    """It is a new node in the place of the old one, and gets new replicas; the old ones are never waited for."""

    async def story(made: MovingCluster) -> None:
        await made.write(300)
        member = made.node("node-c")
        before = {hosted.replica.replica for hosted in made.node("node-c").hosted_all()}
        await member.crash()
        member.lose_disk()
        member.start()
        await made.write(100)
        assert await until(lambda: full_voters(made) == ALL_FULL, MOVE_SECONDS), made.told()
        await made.right()
        after = {hosted.replica.replica for hosted in made.node("node-c").hosted_all()}
        assert len(after) == len(ALL_FULL)
        assert not after & before

    run((1, 1, 1), story, seed=6)
