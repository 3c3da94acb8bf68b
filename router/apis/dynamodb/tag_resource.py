"""TagResource."""

from typing import Any

from trizone.api.tables.attachments import attachments_of, with_attachments
from trizone.api.tables.tags import check_set, tags_of
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table
from trizone.router.access.permissions import on_resource
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.resource_arn import find_tagged
from trizone.router.tables.table_changes import change_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Add tags to those that the table or stream has. Concurrent requests all take effect."""
    if not body["Tags"]:
        raise validation("Atleast one Tag needs to be provided as Input.")
    arn = body["ResourceArn"]
    added = tags_of(body["Tags"])

    def change(table: Table) -> Table:
        return with_attachments(table, arn, tags=check_set({**attachments_of(table, arn).tags, **added}))

    async def run() -> bytes:
        await change_table(lambda: find_tagged(arn, context), change, context)
        return b""

    return Work(run)


SPEC = OperationSpec(plan, on_resource)
