"""EnableKinesisStreamingDestination."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.dynamo.table import Precision
from trizone.router.access.permissions import on_kinesis_destination
from trizone.router.api import OperationSpec
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.triggers.kinesis_destinations import PRECISION, enable


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """As in DynamoDB, a stream that cannot be used is no error here: the description shows it."""
    arn, configuration = body["StreamArn"], body.get("EnableKinesisStreamingConfiguration") or {}

    async def run() -> bytes:
        precision: Precision = configuration.get(PRECISION) or ""
        table = await enable(body["TableName"], arn, precision, context)
        answer = {"TableName": table.name, "StreamArn": arn, "DestinationStatus": "ENABLING"}
        return orjson.dumps(
            answer | {"EnableKinesisStreamingConfiguration": {PRECISION: precision} if precision else {}}
        )

    return Work(run)


SPEC = OperationSpec(plan, on_kinesis_destination)
