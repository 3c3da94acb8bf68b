"""ListContributorInsights."""

from typing import Any

import orjson

from trizone.api.tables.contributor_insights import status_of, summary
from trizone.dynamo.errors import validation
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.table_lookup import find_table

RESULTS_MAX = 100


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """List the tables and indexes whose status is not DISABLED. A token is the last entry's "TABLE/INDEX"."""
    limit, after = max(body.get("MaxResults", 0), 0) or RESULTS_MAX, body.get("NextToken", "/")
    if after.count("/") != 1:
        raise validation("Invalid NextToken")

    async def run() -> bytes:
        if "TableName" in body:
            tables = [await find_table(body["TableName"], context)]
        else:
            tables = [record.table for record in context.catalog.topology.tables.values() if record.table.insights]
        now = context.clock.wall()
        found = {
            f"{table.name}/{index.name if index else ''}": summary(table, index, now)
            for table in tables
            # None stands for the table itself.
            for index in (None, *table.global_indexes)
            if status_of(table, index, now) != "DISABLED"
        }
        tokens = sorted(token for token in found if "NextToken" not in body or token > after)
        more = {"NextToken": tokens[limit - 1]} if len(tokens) > limit else {}
        return orjson.dumps({"ContributorInsightsSummaries": [found[token] for token in tokens[:limit]], **more})

    return Work(run)
