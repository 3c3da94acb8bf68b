"""The implemented operations of Application Auto Scaling."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

import orjson

from trizone.router.apis.scaling import changes, listings
from trizone.router.apis.scaling.listings import Body
from trizone.router.context import RequestContext
from trizone.router.gateway import Operation
from trizone.router.plan import Plan, Work
from trizone.router.scaling.names import PREFIX

_HANDLERS = {
    "DeleteScalingPolicy": changes.delete_policy,
    "DeregisterScalableTarget": changes.deregister_target,
    "DescribeScalableTargets": listings.describe_targets,
    "DescribeScalingActivities": listings.describe_activities,
    "DescribeScalingPolicies": listings.describe_policies,
    "ListTagsForResource": listings.list_tags,
    "PutScalingPolicy": changes.put_policy,
    "RegisterScalableTarget": changes.register_target,
    "TagResource": changes.tag_target,
    "UntagResource": changes.untag_target,
}


def _plan(handler: Callable[[Body, RequestContext], Awaitable[Body]], body: Body, context: RequestContext) -> Plan:
    async def run() -> bytes:
        await context.catalog.refresh()  # the client's previous call may have gone to another router
        return orjson.dumps(await handler(body, context))

    return Work(run)


SCALING_REGISTRY: dict[str, Operation] = {PREFIX + name: partial(_plan, each) for name, each in _HANDLERS.items()}
