"""DescribeEndpoints."""

from typing import Any

import orjson

from trizone.router.access.permissions import on_table
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Immediate, Plan

CACHE_PERIOD_MINUTES = 1_440


def plan(_body: dict[str, Any], context: RequestContext) -> Plan:
    """Return the address that the client used: it reaches a router, and all routers are equivalent."""
    address = context.host or f"dynamodb.{context.region}.amazonaws.com"
    endpoint = {"Address": address, "CachePeriodInMinutes": CACHE_PERIOD_MINUTES}
    return Immediate(orjson.dumps({"Endpoints": [endpoint]}))


SPEC = OperationSpec(plan, on_table, "data")
