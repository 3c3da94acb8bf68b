"""DisableKinesisStreamingDestination."""

from typing import Any

from trizone.router.core.context import RequestContext
from trizone.router.triggers.kinesis_destinations import disable


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Disable the destination. It has ended by the response, which says DISABLING as on DynamoDB.

    Unlike the response of EnableKinesisStreamingDestination, it has no configuration (AWS's fidelity tests).
    """
    table = await disable(body["TableName"], body["StreamArn"], context)
    return {"TableName": table.name, "StreamArn": body["StreamArn"], "DestinationStatus": "DISABLING"}
