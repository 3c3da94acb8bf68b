"""Resolves the table names of operations on items, by the local catalog.

A missing table raises `ResourceNotFoundException` at once. The request's handler then asks for a newer catalog, and
plans again if it gets one. `check_key` raises ApiError if the table's encryption key cannot be used.
"""

from collections.abc import Callable, Sequence

from trizone.dynamo.errors import resource_not_found
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan
from trizone.router.tables.table_lookup import own_table_name


def with_table(context: RequestContext, name: str, make_plan: Callable[[Table], Plan]) -> Plan:
    """The plan that `make_plan` makes for the table of this name or ARN.

    Raises ApiError if it is missing or locked, and for an ARN of another region or account.
    """
    if name.startswith("arn:"):
        own_table_name(name, context.region, context.account_id)
    return make_plan(context.catalog.table(name))


def with_tables(context: RequestContext, names: Sequence[str], make_plan: Callable[[dict[str, Table]], Plan]) -> Plan:
    """The plan that `make_plan` makes for several tables, by the names or ARNs given. As `with_table`."""
    for name in names:
        own_table_name(name, context.region, context.account_id)
    tables = {
        name: context.catalog.check_key(table) for name in names if (table := context.catalog.find(name)) is not None
    }
    if not all(name in tables for name in names):
        raise resource_not_found()
    return make_plan(tables)
