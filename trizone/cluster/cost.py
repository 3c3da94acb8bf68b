"""Computes the capacity units that a request has consumed, from the reply of a storage node.

A partition's leader measures a request once, and its reply carries the result: the item's sizes and each index's units.
The leader charges these to buckets, metrics and load (`WriteCost`); routers turn them into a `Cost` here.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec

from trizone.dynamo.capacity import read_units, transactional_read_units, transactional_write_units, write_units
from trizone.dynamo.table import Index, Table

if TYPE_CHECKING:
    from trizone.cluster.wire import storage_pb2


class Cost(msgspec.Struct, frozen=True):
    """Capacity units of a table, and of its indexes by name. Indexes that charge nothing are left out."""

    table: float = 0.0
    local_indexes: Mapping[str, float] = {}
    global_indexes: Mapping[str, float] = {}
    vector_bytes: Mapping[str, float] = {}
    """The bytes written to each vector index. They are not units, so `total` leaves them out."""

    @property
    def total(self) -> float:
        """The units of the table and all indexes."""
        return self.table + sum(self.local_indexes.values()) + sum(self.global_indexes.values())

    def __add__(self, other: Cost) -> Cost:
        return Cost(
            self.table + other.table,
            _added(self.local_indexes, other.local_indexes),
            _added(self.global_indexes, other.global_indexes),
            _added(self.vector_bytes, other.vector_bytes),
        )


FREE = Cost()


def read_size(reply: storage_pb2.ItemReply | storage_pb2.QueryReply) -> int:
    """Return the bytes for which a read is charged.

    That is normally `size`, and `charged_size` is 0. A node sets the latter if indexed vectors make the two differ.
    """
    return reply.charged_size or reply.size


def item_cost(size: int, *, consistent: bool = True, transactional: bool = False) -> Cost:
    """The cost of reading one item."""
    return Cost(transactional_read_units(size) if transactional else read_units(size, consistent))


def page_cost(size: int, fetched_units: int, table: Table, index: Index | None, *, consistent: bool) -> Cost:
    """Return the cost of a page of Query or Scan, which has read `index` or, if that is None, the table.

    `size` is summed over all partitions and rounded once, so a split does not change the cost. `fetched_units` are
    for the items that a local index has fetched from the table, counted as strongly consistent reads. The table pays
    for those.
    """
    units = read_units(size, consistent)
    if index is None:
        return Cost(units)
    if index in table.local_indexes:
        return Cost(page_units(size, fetched_units, consistent) - units, local_indexes={index.name: units})
    return Cost(global_indexes={index.name: units})


def page_units(size: int, fetched_units: int, consistent: bool) -> float:
    """Return the total units of `page_cost`. Eventually consistent fetches cost half."""
    return read_units(size, consistent) + (fetched_units if consistent else fetched_units / 2)


def write_cost(reply: storage_pb2.WriteReply, table: Table, *, transactional: bool = False) -> Cost:
    """The cost of one write. A transaction doubles the table's units, but not those of indexes."""
    # The larger of the old and the new item is charged, unless the node has set `charged_size` in place of both.
    sizes = (reply.charged_size, 0) if reply.charged_size else (reply.old_size, reply.new_size)
    return Cost(
        (transactional_write_units if transactional else write_units)(*sizes),
        _by_name(table.local_indexes, reply.local_index_units),
        _by_name(table.global_indexes, reply.global_index_units),
        _by_name(table.vector_indexes, reply.vector_index_bytes),
    )


def _by_name(indexes: Sequence[Index], units: Sequence[int]) -> dict[str, float]:
    """Return the nonzero units by index name. A reply lists them in the order of `indexes`, or not at all."""
    return {index.name: float(of_index) for index, of_index in zip(indexes, units, strict=False) if of_index}


def _added(first: Mapping[str, float], second: Mapping[str, float]) -> Mapping[str, float]:
    return {**first, **{name: first.get(name, 0.0) + units for name, units in second.items()}} if second else first
