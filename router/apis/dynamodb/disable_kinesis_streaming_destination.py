"""DisableKinesisStreamingDestination."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.triggers.kinesis_destinations import disable


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Unlike Enable's, the answer has no configuration (AWS's fidelity tests)."""

    async def run() -> bytes:
        table = await disable(body["TableName"], body["StreamArn"], context)
        return orjson.dumps({"TableName": table.name, "StreamArn": body["StreamArn"], "DestinationStatus": "DISABLING"})

    return Work(run)
