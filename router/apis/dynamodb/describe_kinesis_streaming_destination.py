"""DescribeKinesisStreamingDestination."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.tables.table_lookup import find_table
from trizone.router.triggers.kinesis_destinations import described


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """The table's destinations, oldest first."""

    async def run() -> bytes:
        table = await find_table(body["TableName"], context)
        destinations = [await described(each, context) for each in table.destinations]
        return orjson.dumps({"TableName": table.name, "KinesisDataStreamDestinations": destinations})

    return Work(run)
