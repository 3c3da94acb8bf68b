"""Limits the rate of control-plane calls while the cluster's throttling is on."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from trizone.cluster.catalog.throttling import policy_of
from trizone.dynamo.throttling import control_plane_throttled
from trizone.router.context import RequestContext
from trizone.router.gateway import Operation
from trizone.router.http.limits import Limits
from trizone.router.plan import Plan

DATA_PLANE: Final = frozenset(
    {
        *("GetItem", "PutItem", "UpdateItem", "DeleteItem", "Query", "Scan", "BatchGetItem", "BatchWriteItem"),
        *("TransactGetItems", "TransactWriteItems", "ExecuteStatement", "BatchExecuteStatement", "ExecuteTransaction"),
        *("GetRecords", "GetShardIterator", "DescribeEndpoints"),
    }
)


class ControlPlaneLimit:
    """One router's bucket for all other operations."""

    def __init__(self) -> None:
        self._rate, self._limits = 0, Limits()

    def wrap(self, registry: Mapping[str, Operation]) -> dict[str, Operation]:
        """The operations, with those of the control plane behind the limit."""
        return {name: plan if name in DATA_PLANE else partial(self._plan, plan) for name, plan in registry.items()}

    def _plan(self, plan: Operation, body: dict[str, Any], context: RequestContext) -> Plan:
        policy = policy_of(context.catalog.topology)
        if policy.mode == "dynamodb":
            if self._rate != (rate := policy.control_plane_requests_per_second):
                self._rate, self._limits = rate, Limits(requests_per_second=rate)
            if not self._limits.take("", context.clock.boottime()):
                raise control_plane_throttled()
        return plan(body, context)
