"""ListTagsOfResource."""

from typing import Any

from trizone.api.tables.attachments import attachments_of
from trizone.api.tables.tags import as_listed
from trizone.router.access.permissions import on_resource
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.tables.resource_arn import find_tagged


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """All tags of a table or stream. There are at most 50, so they fit on one page without a NextToken. DynamoDB
    ignores an invented token (DDB-TABLE-073).
    """
    table = await find_tagged(body["ResourceArn"], context)
    return {"Tags": as_listed(attachments_of(table, body["ResourceArn"]).tags)}


SPEC = OperationSpec(deferred(handle), on_resource)
