"""A store's halves under other partition ids, and the choice of the cut between them."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from random import Random

import msgspec
import pytest

from tests.support.samples.partition import INDEXED, TABLE, Leader, item, key
from tests.support.stored_rows import overwrite
from tests.support.tiers import tiered
from trizone.cluster.key_range import ALL_KEYS, KeyRange, Split
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.dynamo.table import encode_table
from trizone.storagenode.splits.children import INHERITED
from trizone.storagenode.splits.cuts import CutSearch
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.lineage import Birth, SealCommand, birth_batch, encode_seal
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.storage import layout, range_copy
from trizone.storagenode.storage.lmdb_store import memory_store
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.range_copy import KEYED, RangeCopy, SourceDamaged, Target
from trizone.storagenode.storage.row_sums import ALL, sum_of
from trizone.storagenode.storage.store import WriteBatch

MIDDLE = b"\x80" + bytes(15)
HALVES = ALL_KEYS.cut(MIDDLE)


def copied(source, stores):
    copy = RangeCopy(source, list(map(Target, stores, HALVES)), INHERITED)
    while not copy.complete:
        copy.step()
    return copy


def leader_with(collections):
    leader = Leader()
    for pk, count in collections.items():
        for sk in range(count):
            leader.put(item(pk, sk + 1, data={"S": "x" * 1000}))
    leader.apply()
    return leader


def summary(store):
    """Items differ in their stamps and positions; all other keyed rows must be equal."""
    rows = [(row, row[:1] == layout.ITEM or value) for row, value in store.rows(*ALL) if row[:1] in KEYED]
    return rows, store.applied().items, store.applied().size, store.applied().indexes


@pytest.mark.parametrize("seed", tiered(range(2), slow=range(5)))
def test_halves_copied_during_writes_equal_partitions_that_got_only_their_own_writes(seed, monkeypatch):
    monkeypatch.setattr(range_copy, "STEP_ROWS", 3)
    random, table = Random(seed), msgspec.structs.replace(INDEXED, ttl_attribute="b")
    parent, *twins = (Leader(table=table) for _ in range(3))
    stores = memory_store(), memory_store()
    copy = RangeCopy(parent.store, list(map(Target, stores, HALVES)), INHERITED)
    parent.partition.observers.append(copy.mirror)
    for turn in range(300):
        pk, sk, length = random.choice("abcdefgh"), random.randrange(4), random.randrange(5)
        for leader in (parent, twins[key(pk, sk) >= MIDDLE]):
            if length:
                leader.put(item(pk, sk, a={"S": "x" * length}, b={"N": str(1_900_000_000 + turn)}))
            else:
                leader.delete(pk, sk)
            leader.apply()
        if turn > 50:
            copy.step()
    assert copy.complete
    copy.verify()
    for store, twin in zip(stores, twins, strict=True):
        assert summary(store) == summary(twin.store)
        assert store.row_sum() == sum_of(store.rows(*ALL))
        assert list(store.operation_ids()) == list(parent.store.operation_ids())


def test_progress_rises_evenly_to_the_size_of_the_pages_however_empty_they_are(monkeypatch):
    monkeypatch.setattr(range_copy, "STEP_ROWS", 10)
    source = leader_with({f"p{number}": 1 for number in range(100)}).store
    copy, passed = RangeCopy(source, [Target(memory_store(), half) for half in HALVES], [layout.ITEM]), []
    while not copy.complete:
        copy.step()
        passed.append(copy.passed_bytes(1_000_000))
    assert passed == pytest.approx(list(range(100_000, 1_000_001, 100_000)), rel=0.01)
    assert passed[-1] == 1_000_000


def test_a_staged_half_opens_as_another_partition(tmp_path):
    stores = LmdbStores(LocalDisk(), f"{tmp_path}/partitions", f"{tmp_path}/trash", time.time)
    parent, staged, child = leader_with(dict.fromkeys("abcdefgh", 2)), stores.stage(20, 21), stores.open(20, 21)
    copied(parent.store, [staged.open_empty(), memory_store()])
    staged.swap(child)
    staged.discard()
    child.checkpoints.begin()()
    child.close()
    child = stores.open(20, 21)
    expected = list(parent.store.scan(b"", MIDDLE))
    assert list(child.scan(b"", b"")) == expected
    assert 0 < child.applied().items == len(expected) < 16
    child.close()


def test_a_store_opens_while_other_threads_close_deleted_ones_whose_inodes_it_may_get(tmp_path):
    stores = LmdbStores(LocalDisk(), f"{tmp_path}/partitions", f"{tmp_path}/trash", time.time)

    deleting = threading.Lock()

    def replace_often(partition):
        with closing(stores.open(partition, 1)) as store:
            for number in range(40):
                staged = stores.stage(partition, 1)
                staged.open_empty().write(WriteBatch(meta={b"number": bytes([number])}))
                staged.swap(store)
                staged.discard()
                store.checkpoints.begin()()
                with deleting:
                    stores.delete_unused()
            return store.meta(b"number")

    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(replace_often, range(1, 5))) == [bytes([39])] * 4


@pytest.mark.parametrize("damage", [lambda _: None, lambda value: value[:-1] + b"?"], ids=["lost", "flipped"])
def test_damage_is_found_before_it_gets_a_new_row_sum(damage):
    store = leader_with({"a": 3}).store
    overwrite(store, layout.ITEM + key("a", 2), damage(store.get(key("a", 2))))
    with pytest.raises(SourceDamaged):
        copied(store, [memory_store(), memory_store()]).verify()


def test_a_child_is_the_same_however_late_it_is_derived():
    parent = leader_with(dict.fromkeys("abcdefgh", 1))
    position = parent.position + 1
    parent._append(encode_seal(SealCommand(Split(MIDDLE, 2, 3), ALL_KEYS, (), 1, position, 1, 0)))

    def left_child():
        parent.apply()
        store = memory_store()
        copied(parent.store, [store, memory_store()])
        store.write(birth_batch(store, Birth(1, position, 0, HALVES[0]), 1, parent.partition.applied.stamp))
        return store

    early = left_child()
    parent._append(commands.encode_schema(encode_table(msgspec.structs.replace(TABLE, schema_version=2))))
    for pk in "abcdefgh":
        parent.delete(pk, 1)
    assert list(left_child().rows(*ALL)) == list(early.rows(*ALL))
    assert parent.partition.applied_schema.schema_version == 2
    child = PartitionMachine(early)
    assert (child.split, child.lineage.birth.keys, child.applied.position) == (None, HALVES[0], position)


def test_children_remember_the_parents_operations_but_not_each_others():
    parent = Leader()
    parent.put(item("a", 1), operation_id=77)
    parent.apply()
    left, right = (PartitionMachine(memory_store(), parent=parent.partition).deduplication.applied for _ in range(2))
    same_bucket = 77 + (1 << 32)
    left.add_all(0, [same_bucket], [9])
    assert (left.find(77), right.find(77)) == (parent.position, parent.position)
    assert (left.find(same_bucket), right.find(same_bucket)) == (9, None)


def cut_of(collections, keys=ALL_KEYS, *, inside=True):
    search = CutSearch(leader_with(collections).store, keys, inside_collections=inside)
    while not search.step():
        pass
    return search.cut


LOW, HIGH = sorted("ab", key=lambda pk: key(pk, 1))


@pytest.mark.parametrize(
    ("collections", "inside", "expected"),
    [
        ({}, True, MIDDLE),
        ({LOW: 1}, True, MIDDLE),
        ({LOW: 4, HIGH: 6}, True, key(HIGH, 1)[:16]),
        ({LOW: 6, HIGH: 4}, True, key(HIGH, 1)[:16]),
        ({LOW: 9, HIGH: 1}, True, key(LOW, 6)),
        ({LOW: 1, HIGH: 9}, True, key(HIGH, 5)),
        ({LOW: 3000}, True, key(LOW, 1501)),
        ({LOW: 9, HIGH: 1}, False, key(HIGH, 1)[:16]),
        ({LOW: 10}, False, None),
    ],
)
def test_the_cut_halves_the_bytes_and_prefers_to_keep_collections_whole(collections, inside, expected):
    assert cut_of(collections, inside=inside) == expected


def test_one_item_of_a_divided_collection_has_no_cut():
    assert cut_of({"a": 1}, KeyRange(key("a", 1), key("a", 5))) is None
