"""PutResourcePolicy."""

from typing import Any

import orjson

from trizone.api.tables.attachments import attachments_of
from trizone.dynamo.table import Table
from trizone.router.access import resource_policies as policies
from trizone.router.access.permissions import on_resource
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.resource_arn import find_governed
from trizone.router.tables.table_changes import change_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Create or replace the policy."""
    policy = policies.check_policy(body["Policy"])

    def change(table: Table) -> Table:
        policies.check_revision(table, body)
        return policies.with_policy(table, body, policy, context)

    async def run() -> bytes:
        changed = await change_table(lambda: find_governed(body["ResourceArn"], context), change, context)
        return orjson.dumps({"RevisionId": policies.revision(attachments_of(changed, body["ResourceArn"]))})

    return Work(run)


SPEC = OperationSpec(plan, on_resource)
