"""DeleteResourcePolicy."""

from typing import Any

from trizone.api.tables.attachments import attachments_of, with_attachments
from trizone.dynamo.table import Table
from trizone.router.access import resource_policies as policies
from trizone.router.access.permissions import on_resource
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.tables.resource_arn import find_governed
from trizone.router.tables.table_changes import change_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Delete the policy. A missing policy is an error only if a revision was expected."""
    # The deleted policy's revision, if any. `change` runs again after a conflict, and its last run counts.
    removed: list[str] = []

    def change(table: Table) -> Table:
        policies.check_revision(table, body)
        attached = attachments_of(table, body["ResourceArn"])
        removed[:] = [policies.revision(attached)] if attached.resource_policy else []
        return with_attachments(table, body["ResourceArn"], resource_policy="")

    await change_table(lambda: find_governed(body["ResourceArn"], context), change, context)
    return {"RevisionId": removed[0]} if removed else {}


SPEC = OperationSpec(deferred(handle), on_resource)
