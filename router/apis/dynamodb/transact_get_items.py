"""TransactGetItems: up to 100 items of any tables, as they are at one moment.

This file validates the request and builds the response; `read_together` takes the snapshot. `Steps` are generators,
which a large request interrupts to let others run.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from trizone.api.members import transaction_items
from trizone.cluster.cost import read_size
from trizone.cluster.runtime.steps import Steps, map_steps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.expressions.key_rules import check_key_paths
from trizone.dynamo.keys import row_key, validate_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item
from trizone.router.access.permissions import on_transaction
from trizone.router.core.api import OperationSpec
from trizone.router.core.consumed import body_of
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.core.request_weight import Weight
from trizone.router.items.tables import with_tables
from trizone.router.items.transaction_checks import (
    Invalid,
    action_key,
    check_items_once,
    check_regions,
    compile_action,
    raise_invalid,
)
from trizone.router.tables.strong import check_transactional
from trizone.router.transactions.answers import read_capacity
from trizone.router.transactions.reads import read_together
from trizone.router.transactions.requests import Read

ITEMS_SIZE_MAX = 4 << 20
"""DynamoDB's bytes of all items together."""


@dataclass(slots=True)
class _Get:
    """One Get as it was sent: its table, expressions and key."""

    name: str
    compiled: Compiled
    key: Item


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a TransactGetItems request. Raises ApiError."""
    return context.plan_in_steps(_plan(body, context))


def _plan(body: dict[str, Any], context: RequestContext) -> Steps[Plan]:
    check_regions("TransactGetItems", body, context.region)
    gets = yield from map_steps(_get, body["TransactItems"])

    def for_tables(tables: dict[str, Table]) -> Plan:
        check_transactional(tables.values())
        reads = _reads(gets, tables)

        async def run() -> bytes:
            return _body(body, reads, await read_together(context, reads))

        return Work(run)

    return with_tables(context, list(dict.fromkeys(get.name for get in gets)), for_tables)


def _get(member: dict[str, Any]) -> _Get:
    parameters = member["Get"]
    return _Get(parameters["TableName"], compile_action("GetItem", parameters), action_key(parameters))


def _reads(gets: Sequence[_Get], tables: dict[str, Table]) -> list[Read]:
    """Check each Get against its table, and return the reads. Errors are collected, to give each Get its reason."""
    reads: list[Read] = []
    invalid: Invalid = {}
    for index, get in enumerate(gets):
        table = tables[get.name]
        try:
            check_key_paths(get.compiled, table)
            validate_key(table, get.key)
        except ApiError as error:
            invalid[index] = error.detached()
        else:
            row = row_key(table.keys, table.attribute_types, get.key)
            reads.append(Read(index, table, row, get.compiled.encoded_projection))
    check_items_once(reads)
    raise_invalid(len(gets), invalid)
    return reads


def _body(body: dict[str, Any], reads: Sequence[Read], items: Sequence[storage_pb2.ItemReply]) -> bytes:
    if sum(item.size for item in items) > ITEMS_SIZE_MAX:
        raise validation("Payload in response is too large.")
    # An item whose projection is empty is omitted.
    shown = [b'{"Item":%b}' % item.item if len(item.item) > len("{}") else b"{}" for item in items]
    return body_of(
        read_capacity(reads, list(map(read_size, items)), body.get("ReturnConsumedCapacity")),
        b',"Responses":[%b]' % b",".join(shown),
    )


SPEC = OperationSpec(
    plan, on_transaction, "data", transaction_items, "transaction", ("GetItem",), Weight(member=b'"TableName"')
)
