"""Deletes give disk space back."""

import asyncio
import errno
from contextlib import nullcontext
from unittest import mock

import pytest

from tests.simulation.harness.compactions import compact, has_one_generation, prepare_compaction
from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.snapshot_cluster import ROOMY, TABLE, run
from tests.simulation.harness.stores import damage_row, first_item_keys
from tests.support.waiting import until
from trizone.storagenode.replicas.replacing.live_copy import LiveCopy
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.store import Space
from trizone.storagenode.upkeep import compactor
from trizone.storagenode.upkeep.compactor import COMPACT_INTERVAL_S, RETRY_INTERVAL_S


def test_a_store_that_deletes_emptied_shrinks_although_its_log_hardly_grew(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.COMPACT_BYTES", 128 << 10)
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.SPARSE_BYTES", 128 << 10)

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
        assert await until(lambda: largest_file() < full / 3, 3 * COMPACT_INTERVAL_S, step=0.5)
        await asyncio.sleep(2 * COMPACT_INTERVAL_S)
        assert [member.node.upkeep.compactor.compacted for member in world.cluster.nodes] == [1, 1, 1]
        world.check()
        await world.check_items()

    run(1, story)


@pytest.mark.rotating
def test_a_failing_compaction_waits_ever_longer(monkeypatch):
    async def story(world):
        await world.start()
        await world.write(5)
        await world.settle()
        node, (hosted,) = world.node("node-a").node, world.hosted("node-a")
        tries, loop = [], asyncio.get_running_loop()

        async def fail(*_):
            tries.append(loop.time())
            raise OSError(errno.EIO, "I/O error")

        monkeypatch.setattr(node.assembly.copies, "rewrite", fail)
        monkeypatch.setattr(hosted.store, "space", lambda: Space(64 << 20, 1 << 20))
        assert await until(lambda: len(tries) == 3, 5 * RETRY_INTERVAL_S, step=0.5)
        assert tries[1] - tries[0] >= RETRY_INTERVAL_S
        assert tries[2] - tries[1] >= 2 * RETRY_INTERVAL_S

    run(1, story)


async def filled(world, count=10):
    await world.start()
    await world.write(count, keys=count)
    await world.rest()
    return world.node("node-a"), world.hosted("node-a")[0]


@pytest.mark.parametrize("step", [(LmdbGeneration, "open_empty"), (LiveCopy, "advance")], ids=["opening", "copying"])
def test_a_failed_compaction_leaves_no_file_behind(step):
    async def story(world):
        node, hosted = await filled(world)
        with mock.patch.object(*step, side_effect=OSError(errno.EIO, "I/O error")):
            assert not await compact(node, hosted)
        assert has_one_generation(node)
        await world.write(5)
        await world.check_items()

    run(1, story)


@pytest.mark.parametrize("moment", ["before the swap", "after it"])
def test_a_table_that_is_deleted_during_its_compaction_leaves_no_generation(moment):
    async def story(world):
        node, hosted = await filled(world)
        finish = await prepare_compaction(node, hosted)
        with node.store_slowness.of(2.0) if moment == "after it" else nullcontext():
            assert moment == "before the swap" or await finish()
            await world.client.call("DeleteTable", {"TableName": TABLE})
            assert await until(lambda: hosted.dropped, 5)
        assert await finish() == (moment == "after it")
        assert await until(lambda: has_one_generation(node) and node.node.space.trash_bytes, 10)

    with logged_errors() as errors:
        run(2, story)
    assert errors == []


def test_a_compaction_that_meets_a_hidden_row_has_the_store_repaired():
    async def story(world):
        node, hosted = await filled(world)
        damage_row(hosted.store, first_item_keys(hosted.store, 3)[2], None)
        assert not await compact(node, hosted)
        assert await until(lambda: node.node.upkeep.repairs.repaired, 30)
        await world.settle()
        world.check()

    run(1, story, scrub_interval=1e6, expected_errors=("are not those that were written",))


def test_a_compaction_keeps_all_operation_ids_without_loading_them():
    async def story(world):
        node, hosted = await filled(world)
        with mock.patch.object(LmdbStore, "operation_ids", side_effect=AssertionError("the ids are loaded")):
            finish = await prepare_compaction(node, hosted)
            await world.write(5, at_once=1)
            await world.settle()
            assert await finish()
        kept = [
            [id_ for _, ids, _ in member.hosted_of(TABLE)[0].store.operation_ids() for id_ in ids]
            for member in world.cluster.nodes
        ]
        assert len(kept[0]) >= 15
        assert kept[0] == kept[1] == kept[2]

    run(1, story)


@pytest.mark.extended
@pytest.mark.parametrize("large_store_bytes", [1, 1 << 30])
def test_a_store_is_compacted_although_it_is_written_several_times_over_meanwhile(large_store_bytes, monkeypatch):
    async def story(world):
        async def write_steadily():
            while True:
                assert await world.put(20)
                await asyncio.sleep(0.02)

        node, hosted = await filled(world, 300)
        deletes = [{"DeleteRequest": {"Key": {"id": {"S": f"key-{number}"}}}} for number in range(25, 300)]
        for first in range(0, len(deletes), 25):
            await world.client.call("BatchWriteItem", {"RequestItems": {TABLE: deletes[first : first + 25]}})
        world.acknowledged = {key: number for key, number in world.acknowledged.items() if int(key[4:]) < 25}
        await world.settle()
        writing, full = asyncio.ensure_future(write_steadily()), hosted.store.space().file
        monkeypatch.setattr(compactor, "SPARSE_BYTES", 64 << 10)
        monkeypatch.setattr(compactor, "COMPACT_BYTES", 256 << 10)
        assert await until(lambda: hosted.partition.observers, 2 * COMPACT_INTERVAL_S, step=0.01)
        began = hosted.replica.commit
        assert await until(lambda: node.node.upkeep.compactor.compacted, 30, step=0.01)
        assert hosted.replica.commit - began > 3 * 25
        assert hosted.store.space().file < full / 2
        assert await until(lambda: has_one_generation(node), 5)
        assert not writing.done()
        writing.cancel()
        await world.settle()
        world.check()
        await world.check_items()

    monkeypatch.setattr("trizone.storagenode.storage.range_copy.STEP_ROWS", 8)
    run(1, story, large_store_bytes=large_store_bytes, snapshot_bytes_per_second=512 << 10, **ROOMY)
