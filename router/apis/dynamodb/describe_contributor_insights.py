"""DescribeContributorInsights."""

from typing import Any

from trizone.api.tables.contributor_insights import description, find_index
from trizone.router.access.permissions import on_insights
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.tables.table_lookup import find_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Describe the setting of a table or global index."""
    table = await find_table(body["TableName"], context)
    return description(table, find_index(table, body.get("IndexName")), context.clock.wall())


SPEC = OperationSpec(deferred(handle), on_insights)
