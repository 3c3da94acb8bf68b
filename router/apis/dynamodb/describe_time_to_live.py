"""DescribeTimeToLive."""

from typing import Any

from trizone.router.core.context import RequestContext
from trizone.router.tables.table_lookup import find_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """The table's setting. Changes complete before their response, so there is no transitional status."""
    table = await find_table(body["TableName"], context)
    description = {"TimeToLiveStatus": "ENABLED" if table.ttl_attribute else "DISABLED"}
    if table.ttl_attribute:
        description["AttributeName"] = table.ttl_attribute
    return {"TimeToLiveDescription": description}
