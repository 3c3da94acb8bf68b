"""Keeps the partitions of a deleted table while its streams can be read, as DynamoDB does (DeleteTable). Pure.

These remains are a nameless table with disabled streams and no other features. They still hold the items, so they give
way when a disk or a rebuild needs the space.

`short` has the ids of the nodes that need space. `may_expire` is False while the clock is unreliable; the time is then
taken as 0, so that nothing counts as old. `drop_orders` tells the nodes to delete the partitions of tables.
"""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from dataclasses import replace

import msgspec

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, drop_orders, lazy_ids, next_change
from trizone.cluster.catalog.topology import CatalogTable, Topology
from trizone.cluster.features import Feature
from trizone.cluster.settings import AutoAdminSettings
from trizone.dynamo.table import DISABLED_STREAM_SECONDS, Table


def with_remains(
    catalog: Catalog,
    deletion: CatalogChange,
    table: Table,
    now: float,
    settings: AutoAdminSettings,
    short: AbstractSet[int],
    *,
    may_expire: bool = True,
) -> CatalogChange:
    """Rewrite the `deletion` of a `table` with streams so that it leaves remains. The tables of its indexes still go.

    A table that a restore or import is still `loading` leaves none.
    """
    topology, update = catalog.topology, deletion.update
    if table.loading or not settings.deleted_tables_kept or not topology.enabled(Feature.DELETED_TABLES):
        return deletion
    remains = _remains_of(table, now)
    if _is_due(topology, remains, _horizon(now if may_expire else 0.0, settings), short):
        return deletion
    # `topology.remains` is newest first. Evict the oldest, so that the new one fits within the limit.
    oldest = [each.id for each in topology.remains[settings.deleted_tables_kept - 1 :]]
    removed = (*(each for each in update.removed_tables if each != table.id), *oldest)
    # Cancel the table's pending splits.
    unsplit = (
        replace(each, split=None, version=update.version) for each in topology.partitions_of(table.id) if each.split
    )
    partitions = (*drop_orders(topology, removed, update.version), *unsplit)
    tables = (CatalogTable(remains, update.version),)
    update = replace(update, removed_tables=removed, removed_partitions=lazy_ids(topology, removed))
    return replace(deletion, update=replace(update, tables=tables, partitions=partitions))


def without_due_remains(
    catalog: Catalog,
    now: float,
    settings: AutoAdminSettings,
    short: AbstractSet[int],
    *,
    may_expire: bool = True,
    blamed: AbstractSet[int] = frozenset(),
) -> CatalogChange | None:
    """Drop the remains that have expired, are `blamed` for filling a disk, or are on a `short` node."""
    topology, horizon = catalog.topology, _horizon(now if may_expire else 0.0, settings)
    due = tuple(each.id for each in topology.remains if each.id in blamed or _is_due(topology, each, horizon, short))
    if not due:
        return None
    return next_change(catalog, removed_tables=due, partitions=drop_orders(topology, due, topology.version + 1))


def _horizon(now: float, settings: AutoAdminSettings) -> float:
    """Return the cutoff time: a stream that was disabled by then has expired."""
    return now - min(settings.stream_retention, DISABLED_STREAM_SECONDS)


def _is_due(topology: Topology, remains: Table, horizon: float, short: AbstractSet[int]) -> bool:
    """Return whether the remains must go: a node needs their space, or their newest stream has expired."""
    partitions = (*topology.partitions_of(remains.id), *topology.sealed_partitions_of(remains.id)) if short else ()
    is_in_the_way = any(place.node in short for partition in partitions for place in partition.replicas)
    return is_in_the_way or remains.streams[-1].disabled <= horizon


def _remains_of(table: Table, now: float) -> Table:
    """Return the table with only the fields needed to read its rows and to authorize access to its streams.

    With the new schema version, storage nodes end the streams and refuse writes.
    """
    return Table(
        id=table.id,
        name="",
        deleted_name=table.name,
        schema_version=table.schema_version + 1,
        attribute_types=table.attribute_types,
        keys=table.keys,
        created=table.created,
        status="DELETING",
        local_indexes=table.local_indexes,
        streams=tuple(msgspec.structs.replace(each, disabled=each.disabled or now) for each in table.streams),
        resource_policy=table.resource_policy,
        stream_attachments=table.stream_attachments,
        region=table.region,
        origins=table.origins,
        encryption=table.encryption,
        key_refusal=table.key_refusal,
    )
