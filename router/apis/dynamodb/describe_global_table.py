"""DescribeGlobalTable (version 2017.11.29)."""

from typing import Any

from trizone.router.access.table_permissions import on_global_table
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.tables.global_tables import describe_global_table, find_global_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """The regions of a global table."""
    table = await find_global_table(body["GlobalTableName"], context)
    return {"GlobalTableDescription": describe_global_table(table, context.account_id)}


SPEC = OperationSpec(deferred(handle), on_global_table)
