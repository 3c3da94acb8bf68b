"""ExecuteStatement: one PartiQL statement."""

from typing import Any

from trizone.api.partiql.parse import parse
from trizone.api.partiql.statements import Exists, Select
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table
from trizone.router.access.statement_permissions import PARTIQL_ACTIONS, on_statement
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan
from trizone.router.core.request_weight import STATEMENT_TABLE, Weight
from trizone.router.items.statement_members import prepare_statements, statement_items
from trizone.router.items.statement_reads import plan_read
from trizone.router.items.statement_writes import EXISTS_ALONE, plan_write
from trizone.router.items.tables import with_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan an ExecuteStatement request. Raises ApiError."""
    parsed = parse(body["Statement"])
    statement = parsed.statement
    if isinstance(statement, Exists):
        raise validation(EXISTS_ALONE)
    values = parsed.fill(body.get("Parameters"))

    def for_table(table: Table) -> Plan:
        if isinstance(statement, Select):
            return plan_read(statement, values, body, table, context)
        return plan_write(statement, values, body, table, context)

    return with_table(context, statement.source.table, for_table)


SPEC = OperationSpec(
    plan,
    on_statement,
    "data",
    statement_items,
    actions=PARTIQL_ACTIONS,
    weight=Weight(STATEMENT_TABLE),
    prepare=lambda body: prepare_statements([body]),
)
