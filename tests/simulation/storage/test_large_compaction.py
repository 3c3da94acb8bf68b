"""A large store is compacted at rest by a sample of its leaves, and never without a gain."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.replicas import replica
from tests.simulation.harness.snapshot_cluster import AT_REST_S, ROOMY, TABLE, run
from tests.support.waiting import until
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage.pinned_file import PinnedFile
from trizone.storagenode.upkeep import compactor

pytestmark = pytest.mark.extended

NODE = "node-a"
KEYS = 200
SETTINGS = {"large_store_bytes": 1, "scrub_interval": 1e6, **ROOMY}


@pytest.fixture(autouse=True)
def samples(monkeypatch):
    """Counts the samples of all three nodes."""
    monkeypatch.setattr(compactor, "SPARSE_BYTES", 64 << 10)
    monkeypatch.setattr("tests.simulation.harness.snapshot_cluster.PADDING", 1300)  # two rows fill 70 % of a page
    with patch.object(PinnedFile, "compact_bytes", autospec=True, side_effect=PinnedFile.compact_bytes) as spy:
        yield spy


def compacted(world):
    return world.node(NODE).node.upkeep.compactor.compacted


def file_bytes(world):
    return replica(world, NODE).store.space().file


async def fill_and_delete(world):
    await world.start()
    await world.write(KEYS, keys=KEYS)
    for key in list(world.acknowledged)[KEYS // 2 :]:
        await world.client.call("DeleteItem", {"TableName": TABLE, "Key": {"id": {"S": key}}})
        del world.acknowledged[key]
    await world.settle()


def test_it_shrinks_and_is_left_alone_after_single_writes_and_a_restart(samples):
    async def story(world):
        await fill_and_delete(world)
        full = file_bytes(world)
        await asyncio.sleep(AT_REST_S)
        assert (compacted(world), samples.call_count) == (1, 3)
        assert file_bytes(world) < 0.6 * full
        for _ in range(5):
            await world.put(1)
            await asyncio.sleep(AT_REST_S)
        assert compacted(world) == 1
        assert samples.call_count <= 9  # its first writes make the file a few pages longer
        await world.node(NODE).crash()
        before = samples.call_count
        world.node(NODE).start()
        await asyncio.sleep(3 * AT_REST_S)
        assert (compacted(world), samples.call_count) == (0, before + 1)
        world.check()
        await world.check_items()

    run(1, story, **SETTINGS)


@pytest.mark.rotating
def test_bursts_that_undo_each_compaction_end_them_until_a_long_rest():
    async def story(world):
        await world.start()
        for _ in range(7):
            await world.write(KEYS, keys=KEYS, at_once=KEYS)
            await asyncio.sleep(AT_REST_S)
        assert compacted(world) == 2
        assert await until(lambda: compacted(world) == 3, compactor.EXTRA_RESTS_S[2], step=1)
        await world.check_items()

    run(1, story, **SETTINGS)


@pytest.mark.rotating
def test_a_larger_store_rests_longer_before_its_compaction(monkeypatch):
    async def story(world):
        await fill_and_delete(world)
        monkeypatch.setattr(compactor, "BYTES_PER_REST_S", replica(world, NODE).store.space().live // 100)
        await asyncio.sleep(90)
        assert compacted(world) == 0
        assert await until(lambda: compacted(world) == 1, 2 * AT_REST_S, step=1)

    run(1, story, **SETTINGS)


@pytest.mark.rotating
def test_a_sample_that_meets_damage_is_not_repeated_and_compacts_nothing(samples):
    async def story(world):
        await fill_and_delete(world)
        await asyncio.sleep(4 * AT_REST_S)
        assert (compacted(world), samples.call_count) == (0, 3)
        assert not replica(world, NODE).health.is_damaged

    samples.side_effect = StoreBroken("page 7 has a damaged header")
    run(1, story, **SETTINGS)


@pytest.mark.rotating
def test_a_sparse_store_that_is_about_to_be_encrypted_is_not_copied_twice():
    async def story(world):
        await fill_and_delete(world)
        world.cluster.keys.configured = True
        for member in (world.cluster.auto_admin, *world.cluster.nodes):
            await member.crash()
        world.cluster.start()
        await world.settle()
        full = file_bytes(world)
        with patch("trizone.storagenode.upkeep.encrypting._may_rewrite", return_value=False):
            await asyncio.sleep(2 * AT_REST_S)
        assert await until(lambda: replica(world, NODE).store.encrypted, 10)
        assert (compacted(world), file_bytes(world) < 0.6 * full) == (0, True)

    run(1, story, **SETTINGS)
