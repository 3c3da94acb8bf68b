"""Makes the catalog of a copied cluster that of a *fork*, which has left the regions that were not copied with it."""

from collections.abc import Collection
from dataclasses import replace

import msgspec

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, next_change
from trizone.autoadmin.catalog.histories import with_history
from trizone.cluster.catalog.roster import ROSTER, ROSTERS
from trizone.cluster.catalog.topology import CatalogTable
from trizone.cluster.catalog.witnesses import WITNESSES
from trizone.dynamo.journals import in_state
from trizone.dynamo.regions import receiving_regions, with_state
from trizone.dynamo.table import Table


def with_fork(catalog: Catalog, fork: str, regions: Collection[str]) -> CatalogChange | None:
    """Record the setting `fork` and leave all regions but these, or return None if that has been done."""
    topology = catalog.topology
    if topology.history.fork == fork or not topology.history.id:
        return None
    tables = []
    for record in topology.tables.values():
        if record.table.name and (left := _within(record.table, regions)) != record.table:
            tables.append(CatalogTable(left, topology.version + 1))
    witnesses = WITNESSES.all(topology.records)
    ended = tuple(WITNESSES.key(key) for key, each in witnesses.items() if _reaches_outside(each, regions))
    if ROSTERS.get(topology.records, ROSTER) is not None:  # it lists the original's routers and replicators
        ended += (ROSTERS.key(ROSTER),)
    change = next_change(catalog, tables=tuple(tables))
    change = replace(change, update=replace(change.update, removed_records=ended))
    return with_history(change, msgspec.structs.replace(topology.history, fork=fork))


def _within(table: Table, regions: Collection[str]) -> Table:
    """Return the table without its replicas elsewhere. All regions of a fork reach the same result."""
    if table.journal is not None:  # a replicator applies the rest of the journal, and then detaches the table
        return in_state(table, "FORCED") if _reaches_outside(table, regions) else table
    left = table
    for replica in table.replicas:
        if replica.region not in regions:
            left = with_state(left, replica.region, replica.since, "REMOVED")
    if receiving_regions(left) == receiving_regions(table):
        return left
    return msgspec.structs.replace(left, schema_version=table.schema_version + 1)


def _reaches_outside(table: Table, regions: Collection[str]) -> bool:
    return table.journal is not None and not set(table.journal.regions) <= set(regions)
