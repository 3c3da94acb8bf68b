"""UntagResource."""

from typing import Any

from trizone.api.tables.attachments import attachments_of, with_attachments
from trizone.api.tables.tags import keys_of
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table
from trizone.router.access.permissions import on_resource
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.resource_arn import find_tagged
from trizone.router.tables.table_changes import change_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Remove tags. Keys that the table does not have are ignored."""
    if not body["TagKeys"]:
        raise validation("Atleast one Tag Key needs to be provided as Input.")
    arn = body["ResourceArn"]
    removed = keys_of(body["TagKeys"])

    def change(table: Table) -> Table:
        kept = {key: value for key, value in attachments_of(table, arn).tags.items() if key not in removed}
        return with_attachments(table, arn, tags=kept)

    async def run() -> bytes:
        await change_table(lambda: find_tagged(arn, context), change, context)
        return b""

    return Work(run)


SPEC = OperationSpec(plan, on_resource)
