"""Errors of a disk that pass cost no durable state."""

import asyncio
import errno

import pytest

from tests.simulation.harness.replicas import MANY, follower, replica
from tests.simulation.harness.snapshot_cluster import run
from tests.support.waiting import until
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.storage import stop_files
from trizone.storagenode.storage.catalog_copy import FILE_NAME

pytestmark = pytest.mark.extended


async def with_trimmed_logs(world):
    await world.start()
    await world.write(MANY)
    await world.rest()
    assert all(replica(world, node.name).replica.first_position > 1 for node in world.cluster.nodes)


def fail_reads(node, part_of_path):
    node.disk_fails = True
    error = OSError(errno.EIO, "the disk fails")
    node.disk.fault = lambda operation, path: error if operation == "read" and part_of_path in path else None


@pytest.mark.rotating
def test_a_repair_keeps_its_store_while_no_peer_offers_another():
    async def story(world):
        await with_trimmed_logs(world)
        for node in world.cluster.nodes:
            hosted = replica(world, node.name)
            node.node.upkeep.repairs.damaged(hosted, Damage.LOG, "its log is unreadable")
        await asyncio.sleep(20)
        for node in world.cluster.nodes:
            await node.crash(power_lost=True)
        world.cluster.start()
        await world.settle()
        await world.check_items()

    run(1, story)


def test_starts_that_stop_at_a_read_error_do_not_count_as_crashes():
    async def story(world):
        await with_trimmed_logs(world)
        node = world.node(follower(world))
        await asyncio.sleep(stop_files.STEADY_SECONDS)
        await node.crash()
        for _ in range(stop_files.UNSTEADY_MAX):
            node.start()
            fail_reads(node, FILE_NAME)
            assert await until(lambda: node.down, 5)
        assert stop_files.last_stop(node.disk, "data").trusted

    run(1, story)
