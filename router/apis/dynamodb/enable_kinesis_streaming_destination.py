"""EnableKinesisStreamingDestination."""

from typing import Any

from trizone.dynamo.table import Precision
from trizone.router.access.permissions import on_kinesis_destination
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.triggers.kinesis_destinations import PRECISION, enable


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Add the destination. As on DynamoDB, an unusable stream is no error here, but shows as ENABLE_FAILED later."""
    arn, configuration = body["StreamArn"], body.get("EnableKinesisStreamingConfiguration") or {}
    precision: Precision = configuration.get(PRECISION) or ""
    table = await enable(body["TableName"], arn, precision, context)
    answer = {"TableName": table.name, "StreamArn": arn, "DestinationStatus": "ENABLING"}
    return answer | {"EnableKinesisStreamingConfiguration": {PRECISION: precision} if precision else {}}


SPEC = OperationSpec(deferred(handle), on_kinesis_destination)
