"""ListTagsOfResource."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.access.permissions import on_resource
from trizone.router.api import OperationSpec
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.tables.attachments import attachments_of
from trizone.router.tables.resource_arn import find_tagged
from trizone.router.tables.tags import as_listed


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """All tags of a table or stream. There are at most 50, so they fit on one page without a NextToken. DynamoDB
    ignores an invented token (DDB-TABLE-073).
    """

    async def run() -> bytes:
        table = await find_tagged(body["ResourceArn"], context)
        return orjson.dumps({"Tags": as_listed(attachments_of(table, body["ResourceArn"]).tags)})

    return Work(run)


SPEC = OperationSpec(plan, on_resource)
