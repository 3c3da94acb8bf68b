"""DescribeKinesisStreamingDestination."""

from typing import Any

from trizone.router.core.context import RequestContext
from trizone.router.tables.table_lookup import find_table
from trizone.router.triggers.kinesis_destinations import described, listed


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """The table's destinations, oldest first."""
    table = await find_table(body["TableName"], context)
    destinations = [await described(each, context) for each in listed(table.destinations)]
    return {"TableName": table.name, "KinesisDataStreamDestinations": destinations}
