"""Key ranges, and partitions with such bounds in the topology and on the wire."""

from dataclasses import replace

import pytest

from tests.support.fakes.router import MIDDLE, ONES, ZERO, partition, table, topology
from trizone.cluster.catalog.convert import partition_from_wire, partition_to_wire
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.key_range import ALL_KEYS, KeyRange, Split
from trizone.cluster.requests.partition_map import PartitionMap
from trizone.cluster.wire import common_pb2
from trizone.dynamo.keys import ROW_KEY_SIZE_MAX

BELOW_MIDDLE = b"\x7f" + ONES[1:]
WHOLE = topology({}, (table(),), (partition(1, ZERO, ONES),))


@pytest.mark.parametrize(("cut", "last_left"), [(MIDDLE, BELOW_MIDDLE), (MIDDLE + b"m", MIDDLE), (ONES + b"m", ONES)])
def test_a_cut_gives_each_key_one_owner_and_survives_the_wire(cut, last_left):
    view = WHOLE.with_split(1, Split(cut, 2, 3))
    left, right = view.partitions_of(7)
    assert (left.keys, right.keys) == ALL_KEYS.cut(cut)
    for key in (ZERO, BELOW_MIDDLE + b"\xff", MIDDLE, MIDDLE + b"l", cut, cut + b"\0", b"\xff" * ROW_KEY_SIZE_MAX):
        assert (key in left.keys, key in right.keys) == (key < cut, key >= cut)
        assert view.partition_for(7, key).id == (2 if key < cut else 3)
    assert (view.partition_before(7, cut).id, view.partition_before(7, cut + b"\0").id) == (2, 3)
    records = [partition_to_wire(each) for each in (left, right)]
    assert [(each.low, each.high) for each in records] == [(ZERO, last_left), (cut[:16], ONES)]
    assert all(partition_from_wire(partition_to_wire(each)) == each for each in view.partitions.values())


@pytest.mark.parametrize("key", [b"", b"\x90", MIDDLE, BELOW_MIDDLE, ONES, MIDDLE + bytes(ROW_KEY_SIZE_MAX)])
def test_a_cut_must_be_a_row_key_strictly_inside(key):
    with pytest.raises(ValueError, match="not a row key inside"):
        KeyRange(MIDDLE, ONES).cut(key)


def test_a_record_with_hashes_only_owns_all_rows_of_its_last_hash():
    assert partition_from_wire(common_pb2.PartitionRecord(low=ZERO, high=BELOW_MIDDLE)).keys == KeyRange(ZERO, MIDDLE)


def test_a_split_records_the_lineage():
    view = WHOLE.with_split(1, Split(MIDDLE, 2, 3)).with_split(3, Split(ONES, 4, 5))
    assert [(each.id, each.children) for each in view.sealed_partitions_of(7)] == [(1, (2, 3)), (3, (4, 5))]
    assert [(each.id, each.parent) for each in view.partitions_of(7)] == [(2, 1), (4, 3), (5, 3)]
    assert view.partition(1).state is PartitionState.SEALED


def test_a_learned_split_lasts_until_the_catalog_has_it():
    learned = PartitionMap()
    learned.learn(1, Split(MIDDLE, 2, 3))
    learned.learn(3, Split(ONES, 4, 5))
    for catalog in (WHOLE, replace(WHOLE, version=2), WHOLE.with_split(1, Split(MIDDLE, 2, 3))):
        assert [each.id for each in learned.over(catalog).partitions_of(7)] == [2, 4, 5]
    assert list(learned.splits) == [3]
    assert learned.over(topology({})).partitions_of(7) == ()
    assert not learned.splits
