"""UpdateKinesisStreamingDestination."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.dynamo.table import Precision
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.triggers.kinesis_destinations import PRECISION, update


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Change the precision of the records' times."""
    arn, configuration = body["StreamArn"], body.get("UpdateKinesisStreamingConfiguration") or {}

    async def run() -> bytes:
        precision: Precision = configuration.get(PRECISION) or ""
        table = await update(body["TableName"], arn, precision, context)
        answer = {"TableName": table.name, "StreamArn": arn, "DestinationStatus": "UPDATING"}
        return orjson.dumps(answer | {"UpdateKinesisStreamingConfiguration": {PRECISION: precision}})

    return Work(run)
