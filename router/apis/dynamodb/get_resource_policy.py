"""GetResourcePolicy."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.access import resource_policies as policies
from trizone.router.access.permissions import on_resource
from trizone.router.api import OperationSpec
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.tables.attachments import attachments_of
from trizone.router.tables.resource_arn import find_governed


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """The policy of a table or stream."""

    async def run() -> bytes:
        table = await find_governed(body["ResourceArn"], context)
        attached = attachments_of(table, body["ResourceArn"])
        if not attached.resource_policy:
            raise policies.policy_not_found(body["ResourceArn"])
        revision = policies.revision(attached)
        return orjson.dumps({"Policy": attached.resource_policy, "RevisionId": revision})

    return Work(run)


SPEC = OperationSpec(plan, on_resource)
