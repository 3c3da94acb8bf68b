"""Limits the rate of control-plane calls while the cluster's throttling is on."""

from functools import partial
from typing import Any

from msgspec.structs import replace

from trizone.api.http.limits import Limits
from trizone.cluster.catalog.throttling import policy_of
from trizone.cluster.runtime.imports import LazyMapping
from trizone.dynamo.throttling import control_plane_throttled
from trizone.router.core.api import Api, OperationSpec, Planner
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan


class ControlPlaneLimit:
    """One router's bucket for the operations of DynamoDB's control plane."""

    def __init__(self) -> None:
        self._rate, self._limits = 0, Limits()

    def limited(self, api: Api) -> Api:
        """Return the API with its control-plane operations behind the limit.

        Only DynamoDB and its Streams, which have no `prefix`, are limited.
        """
        return api if api.prefix else replace(api, specs=LazyMapping(api.specs, lambda name: self._spec(api, name)))

    def _spec(self, api: Api, name: str) -> OperationSpec:
        spec = api.specs[name]
        return replace(spec, plan=partial(self._plan, spec.plan)) if spec.plane == "control" else spec

    def _plan(self, plan: Planner, body: dict[str, Any], context: RequestContext) -> Plan:
        """Take a token from the bucket, and plan the request. Raises ApiError if the bucket is empty."""
        policy = policy_of(context.catalog.topology)
        # In this mode the cluster throttles as DynamoDB does.
        if policy.mode == "dynamodb":
            if self._rate != (rate := policy.control_plane_requests_per_second):
                self._rate, self._limits = rate, Limits(requests_per_second=rate)
            # `Limits` has a bucket for each client address. All requests share the one for "".
            if not self._limits.take("", context.clock.boottime()):
                raise control_plane_throttled()
        return plan(body, context)
