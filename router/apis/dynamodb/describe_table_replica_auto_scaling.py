"""DescribeTableReplicaAutoScaling."""

from typing import Any

from trizone.router.core.context import RequestContext
from trizone.router.regions.replica_scaling import describe_auto_scaling, find_replicated_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """The auto scaling settings of every replica."""
    return describe_auto_scaling(await find_replicated_table(body["TableName"], context), context.account_id)
