"""DescribeTableReplicaAutoScaling."""

from __future__ import annotations

from typing import Any

from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.scaling.replica_settings import describe_auto_scaling, find_replicated_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """The auto scaling settings of every replica."""

    async def run() -> bytes:
        return describe_auto_scaling(await find_replicated_table(body["TableName"], context), context.account_id)

    return Work(run)
