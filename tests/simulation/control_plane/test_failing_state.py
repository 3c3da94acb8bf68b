"""A single auto-admin expects its disk's errors in each kind of change, and makes the change once the disk works."""

import errno
from unittest.mock import patch

import pytest

from tests.simulation.checkers.replicas import topology_of
from tests.simulation.harness.snapshot_cluster import run
from tests.simulation.workloads.items import table_definition
from tests.support.waiting import until

TABLE = table_definition() | {"TableName": "second"}


def full_disk(world):
    return patch.object(world.cluster.auto_admin._state, "write", side_effect=OSError(errno.ENOSPC, "full"))


async def requested_change(world):
    with full_disk(world):
        assert (await world.client.call_once("CreateTable", TABLE)).error == "InternalServerError"
    assert not (await world.client.call("CreateTable", TABLE)).error


async def replace_node(world, *, registers_first):
    cluster, node = world.cluster, world.node("node-c")
    known = set(topology_of(cluster).nodes)
    await node.crash()
    node.lose_disk()
    node.start()
    if registers_first:
        assert await until(lambda: set(topology_of(cluster).nodes) - known, 5, step=0.001)
    with full_disk(world) as write:
        assert await until(lambda: write.called, 20)


async def registration(world):
    await replace_node(world, registers_first=False)


async def planned_change(world):
    await replace_node(world, registers_first=True)


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("change", [requested_change, registration, planned_change])
def test_a_full_disk_delays_a_change_and_is_not_logged_as_a_bug(change):
    async def story(world):
        await world.start()
        await change(world)
        await world.settle()
        world.check()

    run(1, story)
