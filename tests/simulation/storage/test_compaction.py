"""Deletes give disk space back."""

import asyncio
import errno
import os
from functools import partial
from itertools import cycle
from unittest import mock

import pytest

from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.snapshot_cluster import PADDING, SMALL_STORES, TABLE, run
from tests.support.waiting import until
from trizone.storagenode.snapshots.compactor import COMPACT_INTERVAL_S, RETRY_INTERVAL_S
from trizone.storagenode.storage.lmdb_restoration import LmdbRestoration
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.snapshot_folder import SnapshotFolder, SnapshotWriter


def test_a_store_that_deletes_emptied_shrinks_although_its_log_hardly_grew(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.snapshots.copier.COMPACT_BYTES", 128 << 10)

    async def story(world):
        def largest_file():
            return max(hosted.store.space().file for node in world.cluster.nodes for hosted in node.hosted_all())

        await world.start()
        await world.write(100, keys=100)
        await world.settle()
        full = largest_file()
        for key in list(world.acknowledged)[5:]:
            await world.client.call("DeleteItem", {"TableName": TABLE, "Key": {"id": {"S": key}}})
            del world.acknowledged[key]
        assert await until(lambda: largest_file() < full / 3, 2 * COMPACT_INTERVAL_S, step=0.5)
        await asyncio.sleep(2 * COMPACT_INTERVAL_S)
        assert [member.node.snapshots.copier.compacted for member in world.cluster.nodes] == [1, 1, 1]
        world.check()
        await world.check_items()

    run(1, story, snapshot_log_bytes=64 << 20)


@pytest.mark.rotating
def test_a_failing_compaction_waits_ever_longer_and_delays_no_snapshot(monkeypatch):
    async def story(world):
        await world.start()
        await world.write(5)
        await world.settle()
        copier, (hosted,) = world.node("node-a").node.snapshots.copier, world.hosted("node-a")
        tries, loop = [], asyncio.get_running_loop()

        async def take(*_):
            tries.append(loop.time())
            return True

        with monkeypatch.context() as patch:
            patch.setattr(copier, "take", take)
            patch.setattr("trizone.storagenode.snapshots.compactor.is_wasteful", lambda store: store is hosted.store)
            await world.write(1)
            assert await until(lambda: len(tries) == 3, 5 * RETRY_INTERVAL_S, step=0.5)
            assert tries[1] - tries[0] >= RETRY_INTERVAL_S
            assert tries[2] - tries[1] >= 2 * RETRY_INTERVAL_S
            patch.setattr("trizone.storagenode.snapshots.keeper.log_outgrew_store", lambda each, *_: is_due(each))

            def is_due(each):
                return each is hosted and len(tries) == 3

            assert await until(lambda: len(tries) == 4, RETRY_INTERVAL_S / 3, step=0.5)

    run(1, story, snapshot_log_bytes=64 << 20)


def test_a_table_that_is_deleted_during_its_snapshot_logs_no_error():
    async def story(world):
        await world.start()
        await world.write(40)
        await world.settle()
        node, (hosted,) = world.node("node-a"), world.hosted("node-a")
        taking = node.process.start(node.node.snapshots.copier.take(hosted))
        await asyncio.sleep(0.1)
        await world.client.call("DeleteTable", {"TableName": TABLE})
        assert await until(lambda: hosted.dropped, 1)
        assert not taking.done()
        await taking

    with logged_errors() as errors:
        run(1, story, snapshot_log_bytes=64 << 20, snapshot_bytes_per_second=16 << 10)
    assert errors == []


@pytest.mark.parametrize("step", [(SnapshotFolder, "read"), (LmdbRestoration, "swap")], ids=["read", "rename"])
def test_a_failed_compaction_leaves_no_file_behind(step):
    async def story(world):
        await world.start()
        await world.write(5)
        await world.settle()
        node, (hosted,) = world.node("node-a"), world.hosted("node-a")
        with (
            mock.patch("trizone.storagenode.snapshots.copier.is_wasteful", return_value=True),
            mock.patch.object(*step, side_effect=OSError(errno.EIO, "I/O error")),
        ):
            assert not await node.process.start(node.node.snapshots.copier.take(hosted))
        assert {name for _, _, names in os.walk(node.folder) for name in names if ".mdb" in name} == {
            "data.mdb",
            "lock.mdb",
        }
        await world.write(5)
        await world.check_items()

    run(1, story, snapshot_log_bytes=64 << 20, expected_errors=("could be taken",))


@pytest.mark.rotating
@pytest.mark.parametrize("step", ["_write_snapshot", "restore"])
def test_a_write_during_each_compaction_at_rest_does_not_repeat_it_without_end(monkeypatch, step):
    monkeypatch.setattr("trizone.storagenode.snapshots.compactor.SPARSE_BYTES", 0)
    monkeypatch.setattr("tests.simulation.harness.snapshot_cluster.PADDING", 2100)  # each item fills half a page

    async def story(world):
        await world.start()
        await world.write(100, keys=100)
        node, (hosted,) = world.node("node-a"), world.hosted("node-a")
        copier = node.node.snapshots.copier
        await world.settle()
        await node.process.start(copier.take(hosted))
        await world.write(1, keys=100)
        work = getattr(copier, step)

        async def beside_a_write(*arguments):
            await world.put(100)
            await asyncio.sleep(0.5)
            return await work(*arguments)

        monkeypatch.setattr(copier, step, beside_a_write)
        await asyncio.sleep(8 * COMPACT_INTERVAL_S)
        assert (copier.taken, copier.compacted) == (2, 1)
        await world.check_items()

    run(1, story, snapshot_log_bytes=64 << 20, log_bytes_max=64 << 20, **SMALL_STORES)


def test_a_snapshot_whose_rows_a_compaction_finds_damaged_is_replaced():
    def flipped(writer, data, write=SnapshotWriter.write):
        write(writer, data.replace(b"xxxx", b"xxxy", 1))

    async def story(world):
        await world.start()
        await world.write(60, keys=60)
        await world.rest()
        node, (hosted,) = world.node("node-a"), world.hosted("node-a")
        with mock.patch.object(SnapshotWriter, "write", flipped):
            await node.process.start(node.node.snapshots.copier.take(hosted, lambda _: True))
        await node.process.start(node.node.snapshots.copier.take(hosted, lambda _: True))
        assert node.node.snapshots.copier.compacted == 1
        await world.check_items()

    run(1, story, snapshot_log_bytes=64 << 20, expected_errors=("just taken",))


def test_a_compaction_keeps_all_operation_ids_without_loading_them(monkeypatch):
    def only_of_empty_stores(store, *_):
        assert not store.applied().position, "the ids are loaded"
        yield from ()

    async def story(world):
        await world.start()
        await world.write(10)
        await world.settle()
        node = world.node("node-a")
        copier = node.node.snapshots.copier
        write_snapshot = copier._write_snapshot

        async def beside_writes(*arguments):
            await world.write(5, at_once=1)
            await world.settle()
            return await write_snapshot(*arguments)

        monkeypatch.setattr(copier, "_write_snapshot", beside_writes)
        with mock.patch.object(LmdbStore, "operation_ids", only_of_empty_stores):
            await node.process.start(copier.take(node.hosted_all()[0], lambda _: True))
        assert copier.compacted == 1
        kept = [
            [id_ for _, ids, _ in member.hosted_all()[0].store.operation_ids() for id_ in ids]
            for member in world.cluster.nodes
        ]
        assert len(kept[0]) >= 15
        assert kept[0] == kept[1] == kept[2]

    monkeypatch.setattr("trizone.storagenode.snapshots.copier.CATCH_UP_BYTES", 1)
    monkeypatch.setattr("trizone.storagenode.snapshots.copier.CATCH_UP_ROUNDS", 2)  # reads that gain do not count
    run(1, story, snapshot_log_bytes=64 << 20)


@pytest.mark.extended
def test_a_compaction_catches_up_with_writes_that_outrun_its_first_steps(monkeypatch):
    async def story(world):
        await world.start()
        await world.write(10)
        await world.settle()
        node = world.node("node-a")
        copier = node.node.snapshots.copier
        restore, read, has_writes = copier.restore, copier._reader.read, cycle((True, False))

        async def beside_writes(work, *arguments):
            if next(has_writes):
                await world.write(4, at_once=1)
                await world.settle()
            return await work(*arguments)

        monkeypatch.setattr(copier, "restore", partial(beside_writes, restore))
        monkeypatch.setattr(copier, "_reader", mock.Mock(read=partial(beside_writes, read)))
        await node.process.start(copier.take(node.hosted_all()[0], lambda _: True))
        assert copier.compacted == 1

    monkeypatch.setattr("trizone.storagenode.snapshots.copier.CATCH_UP_BYTES", PADDING)
    monkeypatch.setattr("trizone.storagenode.snapshots.copier.CATCH_UP_ROUNDS", 20)
    run(1, story, snapshot_log_bytes=64 << 20)
