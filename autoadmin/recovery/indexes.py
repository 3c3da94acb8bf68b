"""Has indexes built again, in the change that lets their rows or their table's items go back. Pure."""

from collections.abc import Collection, Set

from msgspec.structs import replace

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, NewTables, drop_orders, index_table
from trizone.autoadmin.plans.planner import place_in_any_zones
from trizone.autoadmin.plans.situation import Situation
from trizone.cluster.catalog.recoveries import AHEAD
from trizone.cluster.catalog.topology import CatalogTable
from trizone.dynamo.table import Table


def with_rebuilt_indexes(
    catalog: Catalog, situation: Situation, rewound: Set[int], lost_indexes: Collection[int]
) -> CatalogChange | None:
    """Give a new table to each index of the `rewound` tables, and to each of the `lost_indexes`.

    An ordinary backfill then builds them. The schema's version jumps, since a survivor's log may have a version that
    the catalog has lost.
    """
    topology = catalog.topology
    ids = rewound | {topology.tables[index].table.index_of for index in lost_indexes}
    tables = [topology.tables[id_].table for id_ in sorted(ids)]
    if not tables:
        return None
    old = [
        index.table
        for table in tables
        for index in table.derived_indexes
        if table.id in rewound or index.table in lost_indexes
    ]
    new = NewTables(catalog)
    renamed = {index: new.take_id() for index in old}
    nodes = situation.healthy or situation.health.live
    counts = [len(topology.partitions_of(index)) for index in old]
    places = dict(
        zip(renamed.values(), place_in_any_zones(topology, nodes, counts, situation.rules.leaders), strict=True)
    )
    tables = [_with_new_indexes(table, renamed) for table in tables]
    for table in tables:
        for index in table.derived_indexes:
            if index.table in places:
                new.add(index_table(table, index), places[index.table])
    return new.change(
        tables=tuple(CatalogTable(table, new.version) for table in tables),
        partitions=drop_orders(topology, old, new.version),
        removed=old,
    )


def _with_new_indexes(table: Table, renamed: dict[int, int]) -> Table:
    indexes = [
        replace(index, table=renamed[index.table], status="CREATING", backfilling=table.status == "ACTIVE")
        if index.table in renamed
        else index
        for index in table.derived_indexes
    ]
    return replace(table.with_derived(indexes), schema_version=table.schema_version + AHEAD)
