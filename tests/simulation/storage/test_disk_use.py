"""The log and the stores stay in proportion to the data, and rebuilds begin with a peer's file."""

import asyncio

import pytest

from tests.simulation.harness.replicas import follower, installed, leader, replace_disk, replica
from tests.simulation.harness.snapshot_cluster import (
    AT_REST_S,
    PADDING,
    ROOMY,
    SMALL_STORES,
    TABLE,
    WHOLE_LOGS,
    run,
)

pytestmark = pytest.mark.extended

TRIMMING = "trizone.storagenode.trimming"


def nodes(made):
    return [member.node for member in made.cluster.nodes]


def checkpoints(made):
    return [node.upkeep.checkpointing.taken for node in nodes(made)]


def full_segments(made):
    return [node.log.current_segment - node.log.oldest_segment for node in nodes(made)]


@pytest.mark.rotating
def test_an_idle_table_keeps_no_log_beyond_its_age_and_the_nodes_come_to_rest():
    async def story(made):
        await made.start((TABLE, "idle"))
        item = {"id": {"S": "only"}}
        await made.client.call("PutItem", {"TableName": "idle", "Item": item})
        await made.write(150, keys=150)
        await made.settle()
        await made.client.call("DeleteTable", {"TableName": TABLE})
        await asyncio.sleep(25)
        assert [node.log.oldest_segment for node in nodes(made)] == [1, 1, 1]
        await asyncio.sleep(20)
        assert full_segments(made) == [0, 0, 0]
        assert all(node.space.trash_bytes for node in nodes(made))
        flushes, taken = [node.flusher.flushes for node in nodes(made)], checkpoints(made)
        await asyncio.sleep(AT_REST_S)
        assert [node.flusher.flushes for node in nodes(made)] == flushes
        assert checkpoints(made) == taken
        for member in made.cluster.nodes:
            await member.crash()
            member.lose_power()
            member.start()
        await made.settle()
        reply = await made.client.call("GetItem", {"TableName": "idle", "Key": item, "ConsistentRead": True})
        assert reply.body["Item"] == item

    run(1, story, log_keep_seconds=30.0, **ROOMY)


@pytest.mark.rotating
def test_a_table_at_rest_has_one_compact_copy_and_no_full_segment(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.SPARSE_BYTES", 0)
    monkeypatch.setattr("tests.simulation.harness.snapshot_cluster.PADDING", 1000)

    async def story(made):
        await made.start()
        await made.write(200, keys=200)
        await asyncio.sleep(AT_REST_S)
        assert full_segments(made) == [0, 0, 0]
        name = leader(made)
        assert replica(made, name).store.space().file < 2.0 * replica(made, name).partition.applied.size
        taken = checkpoints(made)
        await asyncio.sleep(AT_REST_S)
        assert checkpoints(made) == taken
        await replace_disk(made, follower(made))
        made.check()
        await made.check_items()

    run(1, story, **ROOMY)


@pytest.mark.slow
def test_a_resting_store_that_lost_half_of_its_items_shrinks(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.SPARSE_BYTES", 0)

    async def story(made):
        def size():
            return replica(made, "node-a").store.space().file

        await made.start()
        await made.write(100, keys=100)
        await asyncio.sleep(AT_REST_S)
        full = size()
        for key in list(made.acknowledged)[::2]:
            await made.client.call("DeleteItem", {"TableName": TABLE, "Key": {"id": {"S": key}}})
            del made.acknowledged[key]
        await asyncio.sleep(AT_REST_S)
        assert size() < 0.6 * full
        await made.check_items()

    run(1, story, **ROOMY)


def test_an_empty_replica_of_a_larger_store_begins_with_its_file_although_the_log_is_whole(monkeypatch):
    monkeypatch.setattr(f"{TRIMMING}.trimming.SNAPSHOT_START_BYTES", 20 * PADDING)

    async def story(made):
        await made.start()
        await made.write(40)
        await made.rest()
        name = follower(made)
        await replace_disk(made, name)
        assert replica(made, leader(made)).replica.first_position == 1
        assert installed(made, name) == 1
        made.check()

    run(1, story, **WHOLE_LOGS, **SMALL_STORES)


def test_the_default_bound_of_the_log_grows_with_the_data(monkeypatch):
    bound = 512 << 10
    monkeypatch.setattr(f"{TRIMMING}.trimmer.DEFAULT_LOG_BYTES_MAX", bound)

    async def story(made):
        await made.start()
        for _ in range(8):
            await made.write(40, keys=1000)
            await asyncio.sleep(1)
        assert len(made.acknowledged) == 320
        assert all(bound < node.log.size < node.space.log_bound / 2 for node in nodes(made))

    run(1, story, log_bytes_max=bound, log_keep_seconds=90.0)


def test_the_bound_of_the_log_leaves_room_for_a_copy_of_the_largest_store(monkeypatch):
    bound = 512 << 10
    monkeypatch.setattr(f"{TRIMMING}.trimmer.DEFAULT_LOG_BYTES_MAX", bound)

    async def story(made):
        await made.start()
        for _ in range(4):
            await made.write(40, keys=1000)
            await asyncio.sleep(1)
        await made.settle()
        node, live = made.node("node-a").node, replica(made, "node-a").store.space().live
        node.trimming.trimmer.refresh()
        assert node.space.log_bound > 2 * node.log.size
        node.space.free = node.settings.disk_reserve_bytes + 3 * live
        node.trimming.trimmer.refresh()
        assert node.space.log_bound <= max(bound, node.log.size + live)

    run(1, story, log_bytes_max=bound, log_keep_seconds=90.0)
