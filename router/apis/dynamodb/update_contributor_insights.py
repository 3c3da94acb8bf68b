"""UpdateContributorInsights."""

from typing import Any

from trizone.api.tables.contributor_insights import find_index, summary, with_insights
from trizone.router.access.permissions import on_insights
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.tables.table_changes import change_table
from trizone.router.tables.table_lookup import find_unlocked_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Enable or disable Contributor Insights for a table or global index."""
    now = context.clock.wall()
    table = await change_table(
        lambda: find_unlocked_table(body["TableName"], context),
        lambda table: with_insights(table, body, now),
        context,
    )
    return summary(table, find_index(table, body.get("IndexName")), now)


SPEC = OperationSpec(deferred(handle), on_insights)
