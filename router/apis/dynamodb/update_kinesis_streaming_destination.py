"""UpdateKinesisStreamingDestination."""

from typing import Any

from trizone.dynamo.table import Precision
from trizone.router.core.context import RequestContext
from trizone.router.triggers.kinesis_destinations import PRECISION, update


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Change the precision of the records' times."""
    arn, configuration = body["StreamArn"], body.get("UpdateKinesisStreamingConfiguration") or {}
    precision: Precision = configuration.get(PRECISION) or ""
    table = await update(body["TableName"], arn, precision, context)
    answer = {"TableName": table.name, "StreamArn": arn, "DestinationStatus": "UPDATING"}
    return answer | {"UpdateKinesisStreamingConfiguration": {PRECISION: precision}}
