"""Table lookup by name or ARN for control-plane operations. A miss refreshes the catalog.

The router's copy of the catalog may lag behind auto-admin, which owns it. `table.loading` names the kind of job, import
or restore, that is still filling a new table. Clients see such a table as CREATING.
"""

import re
from typing import Any

from msgspec.structs import replace

from trizone.api.table_names import table_name
from trizone.api.tables.table_checks import INVALID
from trizone.cluster.archive.records import RESTORE
from trizone.cluster.encryption.key_states import INACCESSIBLE
from trizone.dynamo.definition.stored_times import is_recent
from trizone.dynamo.errors import ApiError, access_denied, resource_in_use, table_not_found, validation
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext

TABLE_ARN = re.compile(r"arn:aws[a-z-]*:dynamodb:([^:]+):(\d{12}):table/([a-zA-Z0-9_.-]{3,255})")

_BUSY = {
    "CREATING": "Table is being created",
    "UPDATING": "Table is being updated",
    "DELETING": "Table is being deleted",
}


def own_table_name(name: str, region: str, account_id: str) -> str:
    """The name in a table's name or ARN. Like DynamoDB, raises ApiError for an invalid ARN, or one of another region or
    account (DDB-TABLE-011 and 442).
    """
    if not name.startswith("arn:"):
        return name
    arn = TABLE_ARN.fullmatch(name)
    if arn is None:
        raise validation(f"{INVALID}Invalid ResourceArn provided as input {name}")
    if arn[1] != region:
        raise validation(f"1 validation error detected: Invalid AWS region in '{name}'")
    if arn[2] != account_id:
        raise access_denied()
    return table_name(name)


async def find_table(name: str, context: RequestContext, *, restoring: bool = False) -> Table:
    """The table of this name or ARN, whatever its status; asks auto-admin before it says that there is none.

    Raises `ResourceNotFoundException`, as DynamoDB does also during the table's restore, unless `restoring`.
    """
    name = own_table_name(name, context.region, context.account_id)
    table = await look_up(name, context)
    if table is None or (table.loading == RESTORE and not restoring):
        raise table_not_found(name)
    return table


async def find_unlocked_table(name: str, context: RequestContext) -> Table:
    """Return the table as `find_table` does, but raise ApiError if its encryption key cannot be used."""
    return context.catalog.check_key(await find_table(name, context))


def show_key_state(description: dict[str, Any], table: Table, context: RequestContext) -> None:
    """Mark the description as inaccessible if the table's encryption key has been unusable for long enough.

    The status in SSEDescription stays ENABLED.
    """
    refusal = context.catalog.key_refusal(table)
    delay = context.settings.inaccessible_status_delay
    if refusal is None or (delay and is_recent(refusal.since, context.clock.wall(), delay)):
        return
    if description["TableStatus"] == "ACTIVE":
        description["TableStatus"] = INACCESSIBLE
    if "SSEDescription" in description:
        description["SSEDescription"]["InaccessibleEncryptionDateTime"] = round(refusal.since, 3)


async def look_up(name: str, context: RequestContext) -> Table | None:
    """The table of this name, None only if auto-admin has none either."""
    table = context.catalog.topology.table_named(name)
    if table is None or table.loading:
        await context.catalog.refresh()
        table = context.catalog.topology.table_named(name)
    # A stack's request names the TableId that it means. Another table of the same name counts as missing.
    if table is not None and context.fixed_id not in ("", table.table_id):
        return None
    return replace(table, status="CREATING") if table is not None and table.loading else table


def check_idle(table: Table, *but: str) -> None:
    """Raises `ResourceInUseException` unless the table is ACTIVE, or in one of the states `but`."""
    if table.status != "ACTIVE" and table.status not in but:
        raise table_in_use(table.name, table.status)


def table_in_use(name: str, status: str) -> ApiError:
    """`ResourceInUseException` for a table with an operation in progress."""
    return resource_in_use(f"Attempt to change a resource which is still in use: {_BUSY[status]}: {name}")
