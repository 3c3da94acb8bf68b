"""The log, snapshots and stores stay in proportion to the data, and rebuilds begin with snapshots."""

import asyncio

import pytest

from tests.simulation.harness.replicas import follower, installed, leader, newest, replace_disk, replica
from tests.simulation.harness.snapshot_cluster import AT_REST_S, PADDING, ROOMY, SMALL_STORES, TABLE, run

pytestmark = pytest.mark.extended

SNAPSHOTS = "trizone.storagenode.snapshots"


def nodes(made):
    return [member.node for member in made.cluster.nodes]


def full_segments(made):
    return [node.log.current_segment - node.log.oldest_segment for node in nodes(made)]


@pytest.mark.rotating
def test_an_idle_table_keeps_no_log_beyond_its_age_and_the_nodes_come_to_rest():
    async def story(made):
        await made.start((TABLE, "idle"))
        item = {"id": {"S": "only"}}
        await made.client.call("PutItem", {"TableName": "idle", "Item": item})
        await made.write(150, keys=150)
        await made.client.call("DeleteTable", {"TableName": TABLE})
        taken = sum(node.snapshots.copier.taken for node in nodes(made))
        await asyncio.sleep(25)
        assert [node.log.oldest_segment for node in nodes(made)] == [1, 1, 1]
        await asyncio.sleep(20)
        assert full_segments(made) == [0, 0, 0]
        assert all(node.space.trash_bytes for node in nodes(made))
        flushes = [node.flusher.flushes for node in nodes(made)]
        await asyncio.sleep(AT_REST_S)
        assert [node.flusher.flushes for node in nodes(made)] == flushes
        assert sum(node.snapshots.copier.taken for node in nodes(made)) == taken + 3 * 2  # the ledger is idle too
        for member in made.cluster.nodes:
            await member.crash()
            member.lose_power()
            member.start()
        await made.settle()
        reply = await made.client.call("GetItem", {"TableName": "idle", "Key": item, "ConsistentRead": True})
        assert reply.body["Item"] == item

    run(1, story, log_keep_seconds=30.0, **ROOMY)


@pytest.mark.rotating
def test_a_growing_table_takes_one_snapshot_once_it_rests(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.SPARSE_BYTES", 0)
    monkeypatch.setattr("tests.simulation.harness.snapshot_cluster.PADDING", 1000)

    async def story(made):
        await made.start()
        await made.write(200, keys=200)
        assert [node.snapshots.copier.taken for node in nodes(made)] == [0, 0, 0]
        await asyncio.sleep(AT_REST_S)
        assert full_segments(made) == [0, 0, 0]
        name = leader(made)
        manifest, space = newest(made, name).manifest, replica(made, name).store.space()
        assert manifest.row_bytes
        assert manifest.size + space.file < 3.0 * replica(made, name).partition.applied.size
        taken = [node.snapshots.copier.taken for node in nodes(made)]
        await asyncio.sleep(AT_REST_S)
        assert [node.snapshots.copier.taken for node in nodes(made)] == taken
        await replace_disk(made, follower(made))
        made.check()
        await made.check_items()

    run(1, story, snapshot_log_bytes=256 << 10, **ROOMY)


@pytest.mark.slow
def test_a_resting_store_that_lost_half_of_its_items_shrinks_with_its_snapshot(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.SPARSE_BYTES", 0)

    async def story(made):
        def size():
            return newest(made, "node-a").manifest.size + replica(made, "node-a").store.space().file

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


def test_an_empty_replica_of_a_large_store_begins_with_a_snapshot_although_the_log_is_whole(monkeypatch):
    monkeypatch.setattr(f"{SNAPSHOTS}.keeper.SNAPSHOT_START_BYTES", 20 * PADDING)

    async def story(made):
        await made.start()
        await made.write(40)
        await made.rest()
        name = follower(made)
        await replace_disk(made, name)
        assert replica(made, leader(made)).replica.first_position == 1
        assert installed(made, name) == 1
        made.check()

    run(1, story, snapshot_log_bytes=64 << 20, log_keep_seconds=90.0, **ROOMY, **SMALL_STORES)


def test_the_default_bound_of_the_log_grows_with_the_data(monkeypatch):
    bound = 512 << 10
    monkeypatch.setattr(f"{SNAPSHOTS}.trimmer.DEFAULT_LOG_BYTES_MAX", bound)

    async def story(made):
        await made.start()
        for _ in range(8):
            await made.write(40, keys=1000)
            await asyncio.sleep(1)
        assert len(made.acknowledged) == 320
        assert all(bound < node.log.size < node.space.log_bound / 2 for node in nodes(made))

    run(1, story, log_bytes_max=bound, snapshot_log_bytes=64 << 20)


def test_the_bound_of_the_log_leaves_room_for_the_snapshots_that_trim_it(monkeypatch):
    bound = 512 << 10
    monkeypatch.setattr(f"{SNAPSHOTS}.trimmer.DEFAULT_LOG_BYTES_MAX", bound)

    async def story(made):
        await made.start()
        for _ in range(4):
            await made.write(40, keys=1000)
            await asyncio.sleep(1)
        node, live = made.node("node-a").node, replica(made, "node-a").store.space().live
        assert node.space.log_bound > 2 * node.log.size
        node.space.free = node.settings.disk_reserve_bytes + 3 * live
        node.snapshots.trimmer.refresh()
        assert node.space.log_bound <= max(bound, node.log.size + live)

    run(1, story, log_bytes_max=bound, snapshot_log_bytes=64 << 20)
