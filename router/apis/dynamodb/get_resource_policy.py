"""GetResourcePolicy."""

from typing import Any

from trizone.api.tables.attachments import attachments_of
from trizone.router.access import resource_policies as policies
from trizone.router.access.permissions import on_resource
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.tables.resource_arn import find_governed


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """The policy of a table or stream."""
    table = await find_governed(body["ResourceArn"], context)
    attached = attachments_of(table, body["ResourceArn"])
    if not attached.resource_policy:
        raise policies.policy_not_found(body["ResourceArn"])
    revision = policies.revision(attached)
    return {"Policy": attached.resource_policy, "RevisionId": revision}


SPEC = OperationSpec(deferred(handle), on_resource)
