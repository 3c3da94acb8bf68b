"""Resolves table names, allowing for a local catalog that lags briefly.

Operations on items build their plans through these functions. A known table is planned at once; only a miss needs a
`Work` plan, which runs as a task. `check_key` raises ApiError if the table's encryption key cannot be used.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work, carry_out
from trizone.router.tables.table_lookup import own_table_name


def with_table(context: RequestContext, name: str, make_plan: Callable[[Table], Plan]) -> Plan:
    """The plan that `make_plan` makes for the table of this name or ARN.

    If the local catalog lacks the table, it is refreshed before `ResourceNotFoundException` is raised. Raises ApiError
    for an ARN of another region or account.
    """
    if name.startswith("arn:"):
        own_table_name(name, context.region, context.account_id)
    table = context.catalog.find(name)
    if table is not None:
        return make_plan(context.catalog.check_key(table))

    async def after_refresh() -> bytes:
        await context.catalog.refresh()
        return await carry_out(make_plan(context.catalog.table(name)), context.executor)

    return Work(after_refresh)


def with_tables(context: RequestContext, names: Sequence[str], make_plan: Callable[[dict[str, Table]], Plan]) -> Plan:
    """The plan that `make_plan` makes for several tables, by the names or ARNs given. As `with_table`."""
    for name in names:
        own_table_name(name, context.region, context.account_id)
    tables = {
        name: context.catalog.check_key(table) for name in names if (table := context.catalog.find(name)) is not None
    }
    if len(tables) == len(names):
        return make_plan(tables)

    async def after_refresh() -> bytes:
        await context.catalog.refresh()
        found = {name: context.catalog.table(name) for name in names}
        return await carry_out(make_plan(found), context.executor)

    return Work(after_refresh)
