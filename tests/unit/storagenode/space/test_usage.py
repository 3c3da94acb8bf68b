"""Each byte of a node's folder gets one kind, and at most one table."""

from bisect import bisect_right

import pytest

from trizone.storagenode.space.usage import ReplicaBytes, folder_use, key_ranges
from trizone.storagenode.state.changes.readers import Reader
from trizone.storagenode.storage import layout

FIRST, SECOND, STRAY = (f"{partition:016x}-{replica:016x}" for partition, replica in ((1, 11), (2, 12), (1, 99)))


def kind_of(key, readers=(), is_index=False):
    ranges = key_ranges(readers, is_index=is_index)
    assert ranges == sorted(ranges, key=lambda each: each[0])
    return ranges[bisect_right([first for first, _ in ranges], key) - 1][1]


@pytest.mark.parametrize(
    ("key", "kind"),
    [
        (layout.APPLIED_KEY, "overhead"),
        (layout.ITEM + b"k", "items"),
        (layout.tombstone_key(b"k"), "items"),
        (layout.row_prefix(2) + b"k", "indexes"),
        (layout.expiry_key(1, 1, b"k"), "overhead"),
        (layout.operation_ids_key(5), "overhead"),
        (layout.deferred_key(5), "deferred"),
    ],
)
def test_rows_count_by_their_kind_and_the_items_of_a_global_index_as_indexes(key, kind):
    readers = [Reader("stream", "a", 0)]
    assert kind_of(key, readers) == kind
    assert kind_of(key, readers, is_index=True) == kind.replace("items", "indexes")


def test_a_change_counts_for_the_furthest_reader_that_needs_it():
    readers = [Reader("index", "7", 30), Reader("region", "1", 10), Reader("stream", "a", 10), Reader("archive", "", 5)]
    kinds = [kind_of(layout.change_key(position, 3), readers) for position in (5, 6, 10, 11, 30, 31)]
    assert kinds == ["overhead", "for_archive", "for_archive", "for_region", "for_region", "for_index"]


def test_a_folder_is_divided_without_a_rest():
    sizes = {
        f"partitions/{FIRST}": 4,
        f"partitions/{FIRST}/data.mdb": 1000,
        f"partitions/{FIRST}/lock.mdb": 8,
        f"partitions/{SECOND}/data.mdb": 200,
        f"partitions/{STRAY}/data.mdb": 70,
        f"snapshots/{FIRST}-0000000000000009-e.data": 300,
        f"partitions.next/{FIRST}-1-1-1/data.mdb": 50,
        f"trash/{SECOND}.17/data.mdb": 60,
        "log/0000000000000001.segment": 400,
        "log/0000000000000002.spare": 400,
        "ballast": 100,
        "catalog": 5,
    }
    replicas = {
        (1, 11): ReplicaBytes("orders", 800, {"items": 0.25, "stream": 0.5}, 150),
        (2, 12): ReplicaBytes("orders", 900, {"indexes": 1.0}, 20),  # on a file system that compresses
    }
    kinds, tables = folder_use(sizes, replicas)
    own = {"items": 200, "stream": 400, "indexes": 200, "overhead": 212, "free_pages": 200, "snapshots": 300}
    assert tables == {"orders": own | {"log": 170}}
    assert kinds == own | {"log": 400, "spare": 500, "staged": 50, "trash": 60, "other": 75}
    assert kinds.total() == sum(sizes.values())
