"""ExecuteTransaction: up to 100 PartiQL statements, as one consistent read or one atomic write.

The statements are compiled into the same reads and actions as those of TransactGetItems and TransactWriteItems. `Steps`
are generators, at whose `yield` a large request lets others run.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import orjson

from trizone.api.partiql.parse import Parsed, check_total_tokens, parse, parse_ahead
from trizone.api.partiql.statements import Delete, Select, Statement, Update, is_read, source_of
from trizone.cluster.cost import read_size
from trizone.cluster.runtime.json_steps import encoded_each
from trizone.cluster.runtime.steps import Steps, map_steps
from trizone.dynamo.errors import ApiError, resource_not_found, transaction_canceled, validation
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue
from trizone.router.access.statement_permissions import PARTIQL_ACTIONS, on_statements
from trizone.router.apis.dynamodb.transact_write_items import identity_of, payload_of
from trizone.router.core.api import OperationSpec
from trizone.router.core.conditions import wire_action
from trizone.router.core.consumed import body_of, is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work, carry_out
from trizone.router.core.request_weight import STATEMENT_TABLE, Weight
from trizone.router.items.statement_members import canonical_parameters, statement_items
from trizone.router.items.statement_reads import convert_rows, projection_of, row_of, selected_row
from trizone.router.items.statement_writes import DUPLICATE, StatementWrite, write_of
from trizone.router.items.transaction_checks import Invalid, check_items_once, raise_invalid
from trizone.router.tables.strong import check_transactional
from trizone.router.tables.table_lookup import own_table_name
from trizone.router.transactions.answers import read_capacity, write_capacity
from trizone.router.transactions.coordinator import Coordinator
from trizone.router.transactions.reads import read_together
from trizone.router.transactions.requests import Read, TransactionAction, canceled

_NO_READ_KEY = "Select statements within ExecuteTransaction must specify the primary key in the where clause."


@dataclass(slots=True)
class _Statement:
    """One member of the request, raw and parsed."""

    body: dict[str, Any]
    statement: Statement
    values: list[AttributeValue]

    @property
    def table(self) -> str:
        return source_of(self.statement).table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan an ExecuteTransaction request. Raises ApiError."""
    return context.plan_in_steps(_plan(body, context))


def _plan(body: dict[str, Any], context: RequestContext) -> Steps[Plan]:
    bodies = body["TransactStatements"]
    check_total_tokens(member["Statement"] for member in bodies)
    parsed = []
    for index, member in enumerate(bodies):
        parsed.append(_parsed(index, member["Statement"]))
        yield
    if len({is_read(each.statement) for each in parsed}) > 1:
        raise validation("ExecuteTransaction API does not support both read and write operations in the same request.")
    statements = []
    for member, each in zip(bodies, parsed, strict=True):
        parameters = member.get("Parameters")
        if parameters and context.is_large:  # the body keeps them as they were sent, to match a retry to its token
            parameters = yield from canonical_parameters(parameters)
        statements.append(_Statement(member, each.statement, each.fill(parameters)))
        yield
    reads = is_read(statements[0].statement)

    async def run() -> bytes:
        tables = _find_tables(statements, context)
        check_transactional(tables.values())
        planned = await context.compute((_plan_reads if reads else _plan_writes)(statements, tables, body, context))
        return await carry_out(planned, context.executor)

    return Work(run)


def _find_tables(statements: Sequence[_Statement], context: RequestContext) -> dict[str, Table]:
    """The tables by name. A missing one cancels the transaction, unlike in TransactWriteItems. Raises ApiError."""
    names = [own_table_name(each.table, context.region, context.account_id) for each in statements]
    if missing := [index for index, name in enumerate(names) if context.catalog.find(name) is None]:
        reason = {"Code": "ResourceNotFound", "Message": resource_not_found().message}
        denial = canceled(len(names), dict.fromkeys(missing, reason))
        denial.reason = Reason.NOT_IN_CATALOG
        raise denial
    return {each.table: context.catalog.table(each.table) for each in statements}


def _parsed(index: int, text: str) -> Parsed:
    try:
        parsed = parse(text)
    except ApiError as error:
        raise _of_statement(index, error.message) from None
    match parsed.statement:
        case Update(returning=str()) | Delete(returning=str()):
            raise _of_statement(index, "RETURNING clause is not supported in ExecuteTransaction.")
        case Select(source=source) if source.index:
            raise _of_statement(index, "Reads on indices are not supported within transactions.")
        case Select(projection_fault=fault) if fault:
            raise _of_statement(index, fault)
    return parsed


def _of_statement(index: int, message: str) -> ApiError:
    return validation(f"Validation failed in TransactStatements[{index}]: {message}")


# --- reads ---


def _plan_reads(
    statements: Sequence[_Statement], tables: dict[str, Table], body: dict[str, Any], context: RequestContext
) -> Steps[Plan]:
    selects = [each.statement for each in statements if isinstance(each.statement, Select)]
    reads: list[Read] = []
    invalid: Invalid = {}
    for index, each in enumerate(statements):
        try:
            reads.append(_read(index, selects[index], each.values, tables[each.table]))
        except ApiError as error:
            _sort_out(index, error, invalid)
        yield
    check_items_once(reads)
    raise_invalid(len(statements), invalid)

    async def run() -> bytes:
        items = await read_together(context, reads)
        steps = map_steps(lambda index: row_of(selects[index], items[index].item), range(len(items)))
        rows = await convert_rows(steps, selects, context)
        shown = b",".join([b'{"Item":%b}' % row if row else b"{}" for row in rows])
        capacity = read_capacity(reads, list(map(read_size, items)), body.get("ReturnConsumedCapacity"))
        return body_of(b',"Responses":[%b]' % shown, capacity)

    return Work(run)


def _read(index: int, select: Select, values: list[AttributeValue], table: Table) -> Read:
    row = selected_row(select, values, table)
    if row is None:
        raise validation(_NO_READ_KEY, Reason.INVALID_STATEMENT)
    return Read(index, table, row, projection_of(select))


# --- writes ---


def _plan_writes(
    statements: Sequence[_Statement], tables: dict[str, Table], body: dict[str, Any], context: RequestContext
) -> Steps[Plan]:
    writes: dict[int, StatementWrite] = {}
    invalid: Invalid = {}
    for index, each in enumerate(statements):
        try:
            writes[index] = _write(each, tables[each.table])
        except ApiError as error:
            _sort_out(index, error, invalid)
        yield
    members = [
        TransactionAction(index, each.table, each.key, each.row, wire_action(each.operation))
        for index, each in writes.items()
    ]
    check_items_once(members)
    raise_invalid(len(statements), invalid)
    token = body.get("ClientRequestToken")
    sent = body["TransactStatements"]
    # The statements are hashed, to match a retry to its token. Large ones are first encoded one by one, with pauses.
    if context.is_large:
        sent = yield from encoded_each(sent, orjson.OPT_SORT_KEYS)
    # Tokens of this operation are not those of TransactWriteItems.
    identity = identity_of(context, token and f"ExecuteTransaction {token}", payload_of(body, sent))

    async def run() -> bytes:
        try:
            outcome = await Coordinator(context, members, identity, brief=is_brief(body)).run()
        except ApiError as error:
            raise _with_duplicates(error, writes) from None
        return body_of(b',"Responses":[]', write_capacity(members, outcome, body.get("ReturnConsumedCapacity")))

    return Work(run)


def _write(each: _Statement, table: Table) -> StatementWrite:
    """Compile a member. An UPDATE or DELETE without its whole key cancels the transaction, like a wrong Key."""
    assert not isinstance(each.statement, Select)
    try:
        return write_of(each.statement, each.values, table, each.body)
    except ApiError as error:
        if error.reason is Reason.INVALID_STATEMENT and isinstance(each.statement, Update | Delete):
            raise validation("The provided key element does not match the schema") from None
        raise


def _with_duplicates(error: ApiError, writes: dict[int, StatementWrite]) -> ApiError:
    """The error, with an INSERT's failed condition reported as a duplicate item, as PartiQL does."""
    if not error.details:
        return error
    reasons = [dict(reason) for reason in error.details]
    for index, reason in enumerate(reasons):
        if writes[index].inserts and reason["Code"] == "ConditionalCheckFailed":
            reasons[index] = {"Code": "DuplicateItem", "Message": DUPLICATE}
    return transaction_canceled(reasons)


def _sort_out(index: int, error: ApiError, invalid: Invalid) -> None:
    """Raise a statement's error, or record it in `invalid`.

    An invalid statement rejects the request; values that do not fit the table cancel the transaction.
    """
    if error.reason is Reason.INVALID_STATEMENT:
        raise _of_statement(index, error.message)
    invalid[index] = error


SPEC = OperationSpec(
    plan,
    on_statements,
    "data",
    statement_items,
    "transaction",
    PARTIQL_ACTIONS,
    Weight(STATEMENT_TABLE, b'"Statement"'),
    prepare=lambda body: parse_ahead([each["Statement"] for each in body["TransactStatements"]]),
)
