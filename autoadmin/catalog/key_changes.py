"""Computes the catalog change that stores tables' encryption keys, and whether the key service refuses them.

The keys are fetched before the change is computed (autoadmin/table_keys.py), so a table may have changed meanwhile.
Each global or vector index is stored in a table of its own, which gets the same values as its base table.
"""

from collections.abc import Iterable
from dataclasses import replace

import msgspec

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, next_change
from trizone.cluster.catalog.topology import CatalogTable
from trizone.dynamo.table import KeyRefusal, Table, TableKeys

type KeyChange = tuple[Table, TableKeys | None, KeyRefusal | None]
"""(The table as it was before the key service was asked, its new keys, the service's refusal or None.)"""


def with_keys(
    catalog: Catalog, changes: Iterable[KeyChange], base: CatalogChange | None = None
) -> CatalogChange | None:
    """Return `base`, or a new change, extended by `changes`. A table whose keys have changed meanwhile is left out."""
    topology, change = catalog.topology, base or next_change(catalog)
    records = {record.table.id: record for record in change.update.tables}

    def newest(table: int) -> Table | None:
        return records[table].table if table in records else topology.table(table)

    for before, keys, refusal in changes:
        table = newest(before.id)
        if table is None or table.encryption != before.encryption:
            continue
        for each in filter(None, (table, *(newest(index.table) for index in table.derived_indexes))):
            # Storage nodes need the keys to write items, so new keys raise the schema version. A refusal does not.
            version = each.schema_version + (keys != each.encryption)
            changed = msgspec.structs.replace(each, encryption=keys, key_refusal=refusal, schema_version=version)
            records[each.id] = CatalogTable(changed, change.update.version)
    return replace(change, update=replace(change.update, tables=tuple(records.values()))) if records else base
