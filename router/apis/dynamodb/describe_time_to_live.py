"""DescribeTimeToLive."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.tables.table_lookup import find_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """The table's setting. Changes complete before their response, so there is no transitional status."""

    async def run() -> bytes:
        table = await find_table(body["TableName"], context)
        description = {"TimeToLiveStatus": "ENABLED" if table.ttl_attribute else "DISABLED"}
        if table.ttl_attribute:
            description["AttributeName"] = table.ttl_attribute
        return orjson.dumps({"TimeToLiveDescription": description})

    return Work(run)
