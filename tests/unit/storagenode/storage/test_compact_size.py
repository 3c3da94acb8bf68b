"""A sample of a store's leaves tells the size of the file that a compaction builds."""

from base64 import b16encode
from contextlib import closing
from random import Random

import pytest

from tests.support.builders.stores import scratch_stores
from tests.support.damage.pages import Pages
from tests.support.stored_rows import stored_rows
from tests.support.tiers import tiered
from trizone.cluster.lmdb.meta import newest_state
from trizone.dynamo import codec
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage.compact_size import SAMPLED_LEAVES, compact_bytes
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.store import Applied, WriteBatch

MIXED = (30, 300, 1400, 1900, 2100, 9000)


def write(store, bodies):
    batch = WriteBatch(Applied(store.applied().position + 1, 1))
    for key, body in bodies.items():
        batch.items[key] = body and codec.encode(key, body, (0, 0, len(body), 1, 1))
    store.write(batch)


def fill(store, sizes, total_bytes):
    """Insert items in random order, of which deflating saves about half. Return their keys in order."""
    random, keys = Random(1), []
    for _ in range(20):
        count = total_bytes * len(sizes) // (20 * (sum(sizes) + 70 * len(sizes)))
        bodies = {random.randbytes(16): b16encode(random.randbytes(random.choice(sizes) // 2)) for _ in range(count)}
        write(store, bodies)
        keys += bodies
    return sorted(keys)


def estimate(store):
    with closing(store.pin()) as pinned:
        return pinned.compact_bytes(store.conversion())


def assert_estimated(store):
    """Compare the estimates of the store and of its compacted copy with the size of the latter."""
    generation = scratch_stores().stage(1, 1)
    convert = store.conversion() or list
    generation.append_rows(convert(sorted(stored_rows(store).items())))
    compacted = generation.open()
    assert [estimate(store), estimate(compacted)] == pytest.approx([compacted.space().file] * 2, rel=0.1)
    generation.discard()


@pytest.mark.parametrize("deflates", [False, True])
@pytest.mark.parametrize("sizes", tiered([(1400,), MIXED], slow=[(20,), (200,), (1000,), (2100,), (5000,), (100_000,)]))
def test_the_estimate_is_within_a_tenth_also_if_the_copy_deflates(tmp_path, sizes, deflates):
    may_deflate = []
    with closing(LmdbStore(str(tmp_path), 1, 1, large=LargeStores(1, lambda: bool(may_deflate)))) as store:
        fill(store, sizes, 3 << 20)
        may_deflate += [True] * deflates
        assert_estimated(store)


def test_it_is_so_after_deletes_that_thin_out_one_part_of_the_keys(tmp_path):
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        keys = fill(store, (300,), 4 << 20)
        write(store, {key: None for number, key in enumerate(keys[: len(keys) * 2 // 3]) if number % 4})
        assert_estimated(store)


def test_it_reads_few_pages_and_reports_a_damaged_one(tmp_path):
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        fill(store, (1000,), 4 << 20)
        data, reads = (tmp_path / "data.mdb").read_bytes(), []

        def read(offset, size):
            reads.append(offset)
            return data[offset : offset + size]

        state = newest_state(read)
        compact_bytes(read, state)
        assert len(reads) <= 2 + SAMPLED_LEAVES + state.rows.branches < state.rows.leaves / 4
        with (tmp_path / "data.mdb").open("r+b") as file, closing(store.pin()) as pinned:
            file.seek(next(offset for offset in reads if offset in Pages(data).pages["leaf"]))
            file.write(bytes(state.page_bytes))
            file.flush()
            with pytest.raises(StoreBroken):
                pinned.compact_bytes(None)
