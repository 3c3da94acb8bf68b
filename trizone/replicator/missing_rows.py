"""Decides in a refill whether an item that only the other region has was deleted here. Pure.

The question arises only if this region has no tombstone for the item, and has deleted tombstones with a stamp as high
as the item's. Any other missing item is simply copied.
"""

from __future__ import annotations

from enum import Enum, auto

from trizone.cluster.wire.storage_pb2 import RegionalRow
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import RegionReplica, Table


class MissingRow(Enum):
    """What becomes of such an item."""

    KEPT = auto()
    DELETED = auto()
    UNDECIDED = auto()


def judge(row: RegionalRow, table: Table, holder: RegionReplica) -> MissingRow:
    """Decide about a row of the region `holder`. `table` is that of this region, which lacks the item."""
    if table.region not in holder.link.went_back and _was_received(row, table):
        return MissingRow.DELETED
    if holder.region in holder.link.trusted:
        return MissingRow.KEPT
    return MissingRow.DELETED if table.region in holder.link.trusted else MissingRow.UNDECIDED


def _was_received(row: RegionalRow, table: Table) -> bool:
    """Return whether this region provably had this version of the item, or a later one."""
    if row.region == table.region:
        return True
    if row.receipt != RegionalRow.UNKNOWN:
        return row.receipt == RegionalRow.RECEIVED
    # A tombstone is normally deleted only after all writes up to its stamp have arrived.
    writer = replica_of(table, row.region)
    return writer is not None and writer.state != "CUT_OFF" and not writer.link.lacks_tombstones
