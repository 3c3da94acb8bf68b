"""Real nodes report their sizes and disks, and auto-admin moves replicas by them under writes."""

import asyncio

import pytest

from tests.simulation.checkers.replicas import converged, topology_of
from tests.simulation.control_plane.moving import MOVE_SECONDS, run
from tests.simulation.harness.snapshot_cluster import TABLE
from tests.support.waiting import until

ZONE = ("node-b", "node-b2")


def held(made, name):
    return sum(each.partition.applied.size for each in made.node(name).hosted_all())


async def fill(made, table, count):
    for number in range(count):
        item = {"id": {"S": f"large-{number}"}, "padding": {"S": "x" * 20_000}}
        reply = await made.client.call("PutItem", {"TableName": table, "Item": item})
        assert reply is not None
        assert not reply.error


def places(made):
    return {id_: partition.replicas for id_, partition in topology_of(made.cluster).partitions.items()}


async def stays(made):
    await asyncio.sleep(10)
    await made.right()
    before = places(made)
    await asyncio.sleep(25)
    assert places(made) == before, "the moves go on"


@pytest.mark.slow
def test_nodes_end_with_similar_bytes():
    """By count, one node has two partitions of the large table, and the other one."""

    async def story(made):
        await made.start(("small", "empty", "medium"))
        await fill(made, TABLE, 150)
        await fill(made, "medium", 50)
        await fill(made, "small", 10)
        await made.write(50)
        await stays(made)
        light, heavy = sorted(held(made, name) for name in ZONE)
        assert light >= 0.8 * heavy > 0

    run((1, 2, 1), story, seed=1, log_bytes_max=64 << 20)


@pytest.mark.slow
def test_replicas_leave_a_disk_before_it_is_short_of_space():
    async def story(made):
        await made.write(200)
        await asyncio.sleep(15)  # the log is trimmed, or it would yield so much room that the replicas could return
        member = made.node(max(ZONE, key=lambda name: held(made, name)))
        before = {each.partition_id for each in member.hosted_all()}

        def has_lost_a_replica():
            return bool(before - {each.partition_id for each in member.hosted_all()})

        member.disk.capacity = 1 << 30
        member.disk.capacity -= member.disk.free("data") - (1 << 20) - (200 << 10)
        assert await until(lambda: has_lost_a_replica() and converged(made.cluster), MOVE_SECONDS)
        assert not member.node.space.short
        assert member.name == min(ZONE, key=lambda name: held(made, name))
        await stays(made)

    run((1, 2, 1), story, seed=1, disk_reserve_bytes=1 << 20, log_keep_seconds=1.0)
