"""Decides in a refill whether an item that only the other region has was deleted here. Pure.

The question arises only if this region has no tombstone that beats the item, and has deleted tombstones with a stamp as
high as the item's. Any other missing item is simply copied.
"""

from enum import Enum, auto

from trizone.cluster.wire.storage_pb2 import RegionalRow
from trizone.dynamo.codec import stamp_milliseconds
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import RegionReplica, Table


class MissingRow(Enum):
    """What becomes of such an item."""

    KEPT = auto()
    DELETED = auto()
    UNDECIDED = auto()


def judge(row: RegionalRow, table: Table, holder: RegionReplica, horizon: int) -> MissingRow:
    """Decide about a row of the region `holder`. `table` is that of this region, which lacks the item.

    The item's partition here has received all replicas' writes up to the stamp `horizon`.
    """
    if table.region not in holder.link.went_back and _was_received(row, table, horizon):
        return MissingRow.DELETED
    if holder.region in holder.link.trusted:
        return MissingRow.KEPT
    return MissingRow.DELETED if table.region in holder.link.trusted else MissingRow.UNDECIDED


def _was_received(row: RegionalRow, table: Table, horizon: int) -> bool:
    """Return whether this region provably had this version of the item, or a later one."""
    if row.region == table.region:  # an earlier replica in this region may have written it
        own = replica_of(table, table.region)
        if own is None or own.by == own.region or stamp_milliseconds(row.stamp) > own.since:
            return True
    if row.receipt != RegionalRow.UNKNOWN:
        return row.receipt == RegionalRow.RECEIVED
    writer = replica_of(table, row.region)
    return writer is not None and writer.state == "ACTIVE" and row.stamp <= horizon
