"""Finishes the indexes of a repaired table definition through the cluster's catalog, where no request can.

The functions raise ApiError.
"""

import asyncio
from collections.abc import Mapping
from typing import Final

import orjson
from msgspec.structs import replace

from trizone.dynamo.errors import unavailable
from trizone.dynamo.table import Index, Table, encode_table
from trizone.testing.server.tenant import Tenant

WAIT_S: Final = 30
"""Half of botocore's read timeout."""
POLL_S: Final = 0.01


async def wait_for_indexes(tenant: Tenant, name: str) -> Table:
    """Wait until the table and its indexes are ACTIVE, and return it."""
    for _ in range(round(WAIT_S / POLL_S)):
        table = (await tenant.services()).router.catalog.table(name)
        if {table.status, *(index.status for index in table.derived_indexes)} == {"ACTIVE"}:
            return table
        await asyncio.sleep(POLL_S)
    raise unavailable(f"The indexes of the table {name} are not ready")


async def set_projections(tenant: Tenant, name: str, projections: Mapping[str, list[str]], *, is_new: bool) -> None:
    """Give these indexes more NonKeyAttributes than a request may have.

    A projection never changes. So this replaces the indexes, or a table that `is_new`, which may have local ones.
    """

    def projected(index: Index) -> Index:
        if index.name not in projections:
            return index
        return replace(index, projection="INCLUDE", non_key_attributes=tuple(projections[index.name]))

    table = await wait_for_indexes(tenant, name)
    if is_new:
        local = tuple(map(projected, table.local_indexes))
        derived = [replace(projected(index), table=0) for index in table.derived_indexes]
        await tenant.delete_tables([name], None)
        changes = (await tenant.services()).router.catalog.changes
        await changes.create_table(replace(table.with_derived(derived), id=0, local_indexes=local))
        return
    for index in table.global_indexes:
        if index.name in projections:
            await _set_index(tenant, name, index.name, None)
            await _set_index(tenant, name, index.name, replace(projected(index), table=0, status="CREATING"))


def show_projections(reply: bytes, projections: Mapping[str, list[str]]) -> bytes:
    """Return the reply to the repaired request, with the projections that its indexes have got since."""
    members = orjson.loads(reply)
    table = members["TableDescription"]
    for index in (*table.get("GlobalSecondaryIndexes", ()), *table.get("LocalSecondaryIndexes", ())):
        if attributes := projections.get(index["IndexName"]):
            index["Projection"] = {"ProjectionType": "INCLUDE", "NonKeyAttributes": attributes}
    return orjson.dumps(members)


async def _set_index(tenant: Tenant, name: str, index_name: str, index: Index | None) -> None:
    """Add the index to the table, or with None delete it, and wait for that."""
    catalog = (await tenant.services()).router.catalog
    table = catalog.table(name)
    others = [each for each in table.derived_indexes if each.name != index_name]
    changed = table.with_derived([*others, index] if index else others)
    await catalog.changes.update_table(name, encode_table(changed), table.schema_version)
    await wait_for_indexes(tenant, name)
