"""CreateGlobalTable (version 2017.11.29)."""

from typing import Any

from trizone.dynamo.errors import ApiError
from trizone.router.access.table_permissions import on_global_table
from trizone.router.apis.dynamodb.describe_table import counts
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.tables.global_tables import (
    check_empty_with_stream,
    describe_global_table,
    made_global_table,
    table_not_there,
)
from trizone.router.tables.table_changes import change_table
from trizone.router.tables.table_lookup import find_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Make an empty table a global one, with replicas in all regions named."""
    name = body["GlobalTableName"]
    group = [replica["RegionName"] for replica in body["ReplicationGroup"] if "RegionName" in replica]
    try:
        table = await find_table(name, context)
    except ApiError as error:
        raise table_not_there(name) from error
    now = context.clock.wall()
    # The result is unused: this only raises its errors ahead of those about the stream and the items.
    made_global_table(table, group, context.region, context.catalog.regions, now)
    items, _, _ = await counts(table, context)
    check_empty_with_stream(table, items)
    changed = await change_table(
        lambda: find_table(name, context),
        lambda newest: made_global_table(newest, group, context.region, context.catalog.regions, now),
        context,
    )
    description = {**describe_global_table(changed, context.account_id), "GlobalTableStatus": "CREATING"}
    return {"GlobalTableDescription": description}


SPEC = OperationSpec(deferred(handle), on_global_table)
