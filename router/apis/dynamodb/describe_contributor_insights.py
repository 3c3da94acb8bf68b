"""DescribeContributorInsights."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.access.permissions import on_insights
from trizone.router.api import OperationSpec
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.tables.contributor_insights import description, find_index
from trizone.router.tables.table_lookup import find_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Describe the setting of a table or global index."""

    async def run() -> bytes:
        table = await find_table(body["TableName"], context)
        return orjson.dumps(description(table, find_index(table, body.get("IndexName")), context.clock.wall()))

    return Work(run)


SPEC = OperationSpec(plan, on_insights)
