"""A store with plain and deflated rows, encrypted or not, equals a dict, and has the sum of one that never deflates."""

import tempfile
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.stored_rows import damaged_rows, deflated_keys, item, keys, plain_rows
from tests.support.tiers import examples
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.dynamo import codec
from trizone.dynamo.change import encode_change
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.lmdb_store import memory_store
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.range_copy import RangeCopy, Target
from trizone.storagenode.storage.store import Applied, WriteBatch

pytestmark = pytest.mark.extended

KEYS = [bytes((letter,)) for letter in b"abcdefgh"]
WORDS = b"some words "
bodies = st.one_of(
    st.binary(max_size=20),
    st.sampled_from([100, 1000]).map(lambda count: WORDS * count),
    st.integers(200, 3000).map(lambda size: Random(size).randbytes(size)),
)
writes = st.tuples(st.dictionaries(st.sampled_from(KEYS), st.none() | bodies, max_size=4), st.booleans())
steps = st.lists(writes | st.sampled_from(["switch", "reopen", "compact"]), min_size=3, max_size=12)


def batch_of(position, changed, has_blocks):
    batch = WriteBatch(Applied(position), has_blocks=has_blocks and None not in changed.values())
    for number, (key, body) in enumerate(changed.items()):
        entry = layout.index_key(1, key)
        batch.items[key] = None if body is None else item(key, body)
        if not batch.has_blocks:  # a block is appended only behind the last row
            batch.index_entries[entry] = None if body is None else item(entry, body)
            batch.changes.append((position, number, encode_change(key, b"", item(key, body or b""))))
    return batch


def compact(stores, store):
    generation = stores.stage(1, 1)
    target = generation.open_empty()
    target.keys = store.keys
    target.write(WriteBatch(encrypts=store.encrypted))
    copy = RangeCopy(store, [Target(target, ALL_KEYS)], layout.VERSIONS)
    while not copy.complete:
        copy.step()
    copy.verify()
    target.write(WriteBatch(store.applied()))
    generation.swap(store)
    generation.discard()
    store.checkpoints.begin(store.applied())()


def check_reads(store, rows):
    assert plain_rows(store) == rows
    assert [store.get(key) for key in KEYS] == [rows.get(layout.ITEM + key) for key in KEYS]
    for index, reverse in ((0, False), (0, True), (1, False)):
        prefix, (low, high) = layout.row_prefix(index), layout.row_range(b"b", b"g", index)
        within = sorted(((key, value) for key, value in rows.items() if low <= key < high), reverse=reverse)
        assert [(prefix + key, value) for key, value in store.scan(b"b", b"g", reverse=reverse, index=index)] == within
        first = [codec.body_of(value) for _, value in within[:3]]
        assert store.read_page(low, high, 3, 1 << 20, reverse=reverse)[1:] == (first, sum(map(len, first)))


@examples(60)
@given(steps, st.booleans(), st.booleans())
def test_a_store_with_rows_of_all_forms_equals_a_dict(steps, encrypts, deflates):
    rows, deflated, model = {}, set(), memory_store()
    with tempfile.TemporaryDirectory() as folder:
        stores = LmdbStores(LocalDisk(), f"{folder}/partitions", f"{folder}/trash", lambda: 0.0)
        stores.large = LargeStores(1, lambda: deflates)
        store = stores.open(1, 1)
        try:
            store.keys = keys()
            store.write(WriteBatch(encrypts=encrypts))
            for position, step in enumerate(steps, 1):
                touched = set()
                if step == "switch":
                    deflates = not deflates
                elif step == "reopen":
                    store.close()
                    store = stores.open(1, 1)
                    store.keys = keys()
                elif step == "compact":
                    compact(stores, store)
                    touched = set(rows)
                else:
                    store.write(batch := batch_of(position, *step))
                    model.write(batch)
                    changed = {key: value for key, value in layout.rows(batch) if key >= layout.ITEM}
                    rows, touched = {key: value for key, value in (rows | changed).items() if value}, set(changed)
                deflated = deflated - touched | {key for key in touched if deflates and WORDS * 9 in rows.get(key, b"")}
                assert deflated_keys(store) == deflated
                assert (store.row_sum(), damaged_rows(store)) == (model.row_sum(), 0)
                check_reads(store, rows)
        finally:
            store.close()
