"""Keeps the catalog small enough to travel in one message, as it does to every process that starts. Pure.

A message holds 32 MiB. Only thousands of tables with large policies and many tags come near that.
"""

from __future__ import annotations

from collections.abc import Mapping

from trizone.cluster.catalog.record_map import totals
from trizone.cluster.catalog.records import CatalogRecord, each_record, find_record
from trizone.cluster.catalog.topology import CatalogTable, CatalogUpdate, CatalogUser, Topology
from trizone.dynamo.access.user import encode_user
from trizone.dynamo.errors import limit_exceeded
from trizone.dynamo.table import encode_table

CATALOG_BYTES_MAX = 24 << 20
SMALL_GROWTH_BYTES, RESERVE_BYTES = 128, 4 << 20
"""A small change may use a reserve above the limit, since the steps that delete a global table add a few bytes."""
PARTITION_BYTES = 400
"""An estimate for a partition's record and, in a status reply, the reports of its replicas."""
_FRAMING_BYTES = 32


def check_growth(topology: Topology, update: CatalogUpdate) -> None:
    """Raise `LimitExceededException` if `update` grows the catalog beyond the limit."""
    growth = sum(_size(new) - _size(topology.tables.get(new.table.id)) for new in update.tables)
    growth += sum(_size(new) - _size(topology.users.get(new.user.id)) for new in update.users)
    growth += sum(_size(new) - _size(find_record(topology.records, new.key)) for new in update.records)
    growth += PARTITION_BYTES * sum(new.id not in topology.partitions for new in update.partitions)
    limit = CATALOG_BYTES_MAX + (RESERVE_BYTES if growth <= SMALL_GROWTH_BYTES else 0)
    if growth > 0 and _total(topology) + growth > limit:
        raise limit_exceeded(
            f"The definitions of all tables and users may take {CATALOG_BYTES_MAX >> 20} MiB: "
            "delete tables, tags or policies first"
        )


def has_room(topology: Topology) -> bool:
    """Whether the catalog is below the limit."""
    return _total(topology) < CATALOG_BYTES_MAX


def _total(topology: Topology) -> int:
    kinds: tuple[Mapping[int, CatalogTable | CatalogUser], ...] = topology.tables, topology.tombstones, topology.users
    definitions = sum(totals(records, _sizes).total() for records in kinds)
    return definitions + sum(map(_size, each_record(topology.records))) + PARTITION_BYTES * len(topology.partitions)


def _sizes(record: CatalogTable | CatalogUser) -> list[tuple[str, int]]:
    """Return the size as the (key, amount) pair that `totals` sums. It caches the sum, to spare encoding all tables."""
    return [("bytes", _size(record))]


def _size(record: CatalogTable | CatalogUser | CatalogRecord | None) -> int:
    if record is None:
        return 0
    if isinstance(record, CatalogRecord):
        return _FRAMING_BYTES + len(record.key) + len(record.body)
    if isinstance(record, CatalogTable):
        return _FRAMING_BYTES + len(record.table.name) + len(encode_table(record.table))
    return _FRAMING_BYTES + len(record.user.name) + len(encode_user(record.user))
