"""BatchExecuteStatement: up to 25 PartiQL statements, each of one item and done on its own.

Each statement is a `_Member`, which is filled in as it is parsed, gets its table, is compiled into a call to a storage
node, and is answered. One with an error skips the later stages, and does not stop the others. `Steps` are generators,
at whose `yield` a large request lets others run.
"""

from dataclasses import dataclass, field
from typing import Any

import orjson

from trizone.api.partiql.parse import check_total_tokens, parse
from trizone.api.partiql.statements import Exists, Select, Statement, is_read, source_of
from trizone.cluster.cost import FREE, Cost, item_cost, read_size, write_cost
from trizone.cluster.failures import error_of
from trizone.cluster.runtime.steps import Steps, map_steps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, resource_not_found, validation
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue
from trizone.router.access.statement_permissions import PARTIQL_ACTIONS, on_statements
from trizone.router.core.api import OperationSpec
from trizone.router.core.catalog import unproven
from trizone.router.core.consumed import consumed
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call, Plan, StalePlanError, Work
from trizone.router.core.request_weight import STATEMENT_TABLE, Weight
from trizone.router.items.statement_errors import statement_error
from trizone.router.items.statement_members import prepare_statements, statement_items
from trizone.router.items.statement_reads import convert_rows, projection_of, row_of, selected_row
from trizone.router.items.statement_writes import EXISTS_ALONE, StatementWrite, write_of
from trizone.router.tables.table_lookup import own_table_name

_NO_KEY = "Select statements within BatchExecuteStatement must specify the primary key in the where clause."


@dataclass(slots=True)
class _Member:
    """One statement of the batch: its parsed form, its call, and its result or error."""

    body: dict[str, Any]
    statement: Statement | None = None
    values: list[AttributeValue] = field(default_factory=list)
    table: Table | None = None
    write: StatementWrite | None = None
    call: Call | None = None
    reply: storage_pb2.Reply | None = None
    error: ApiError | None = None

    @property
    def consistent(self) -> bool:
        return bool(self.body.get("ConsistentRead", False))


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a BatchExecuteStatement request. Raises ApiError."""
    return context.plan_in_steps(_plan(body, context))


def _plan(body: dict[str, Any], context: RequestContext) -> Steps[Plan]:
    check_total_tokens(member["Statement"] for member in body["Statements"])
    members = yield from map_steps(_parsed, body["Statements"])
    kinds = {is_read(member.statement) for member in members if member.statement is not None}
    if len(kinds) > 1:
        raise validation("Read and write requests together in the same batch is not supported.")

    async def run() -> bytes:
        await _find_tables(members, context)
        await context.compute(_prepare_all(members, context))
        _check_distinct(members)
        await _carry_out(members, context)
        return await convert_rows(_answer(members, body), [each.statement for each in members], context)

    return Work(run)


def _parsed(body: dict[str, Any]) -> _Member:
    member = _Member(body)
    try:
        parsed = parse(body["Statement"])
        if isinstance(parsed.statement, Exists):
            raise validation(EXISTS_ALONE)
        member.statement = parsed.statement
        member.values = parsed.fill(body.get("Parameters"))
    except ApiError as error:
        if error.type == "SerializationException":
            raise  # the request itself cannot be read
        member.error = error.detached()
    return member


async def _find_tables(members: list[_Member], context: RequestContext) -> None:
    """Look every table up. A missing one is denied only by a proven catalog. Raises StalePlanError if it turns up."""
    catalog, missing = context.catalog, []
    for member in members:
        if member.statement is None or member.error is not None:
            continue
        name = source_of(member.statement).table
        try:
            own_table_name(name, context.region, context.account_id)
        except ApiError as error:
            member.error = error.detached()
            continue
        member.table = catalog.find(name)
        if member.table is None:
            missing.append((member, name))
    if not missing:
        return
    is_proven = await catalog.prove()
    for member, name in missing:
        if catalog.find(name) is not None:
            raise StalePlanError  # the request is authorized again, by that table's policy
        member.error = resource_not_found() if is_proven else unproven()


def _prepare_all(members: list[_Member], context: RequestContext) -> Steps[None]:
    for index, member in enumerate(members):
        _prepare(member, context, index)
        yield


def _prepare(member: _Member, context: RequestContext, index: int) -> None:
    """Compile the statement into its call, or record its error. One without a table has already failed."""
    if member.table is None or member.statement is None:
        return
    try:
        context.catalog.check_key(member.table)
        if isinstance(member.statement, Select):
            member.call = _get(member, member.statement, member.table, context)
        else:
            member.write = write_of(member.statement, member.values, member.table, member.body)
            member.call = member.write.call(context, index)
    except ApiError as error:
        member.error = error.detached()


def _get(member: _Member, select: Select, table: Table, context: RequestContext) -> Call:
    row = selected_row(select, member.values, table)
    if row is None:
        raise validation(_NO_KEY)
    get = storage_pb2.Get(key=row, consistent=member.consistent, projection=projection_of(select))
    # A read has no operation id (0), and any replica may answer it unless it is consistent.
    return Call(table, row, get, 0, not member.consistent, context.request_id)


def _check_distinct(members: list[_Member]) -> None:
    items = [(call.table.id, call.operation.key) for call in _calls(members)]  # type: ignore[union-attr]
    if len(set(items)) < len(items):
        raise validation("Provided list of item keys contains duplicates")


def _calls(members: list[_Member]) -> list[Call]:
    return [member.call for member in members if member.call is not None]


async def _carry_out(members: list[_Member], context: RequestContext) -> None:
    """Send all calls, and record each statement's reply or error.

    Raises StalePlanError if a table has changed. Each write still happens only once after replanning.
    """
    called = [member for member in members if member.call is not None]
    results = await context.executor.call_all(_calls(called))
    for member, result in zip(called, results, strict=True):
        if isinstance(result, StalePlanError):
            raise result
        if isinstance(result, ApiError):
            member.error = result
            continue
        member.reply = result
        if result.HasField("failure"):
            error = error_of(result.failure)
            member.error = error if member.write is None else member.write.error(error)


# --- the answer ---


def _answer(members: list[_Member], body: dict[str, Any]) -> Steps[bytes]:
    responses = b",".join((yield from map_steps(_response, members)))
    capacity = _consumed(members, body.get("ReturnConsumedCapacity", "NONE"))
    shown = b',"ConsumedCapacity":' + orjson.dumps(capacity) if capacity else b""
    return b'{"Responses":[%b]%b}' % (responses, shown)


def _response(member: _Member) -> bytes:
    """Return one entry of Responses. DynamoDB names the table unless the statement was refused before it ran."""
    name = b"" if member.table is None else b'"TableName":' + orjson.dumps(member.table.name)
    if member.error is not None:
        error = statement_error(member.error)
        refused = not name or member.error.type == "ValidationException"
        return b'{"Error":%b}' % error if refused else b'{"Error":%b,%b}' % (error, name)
    item = _item(member)
    return b'{%b,"Item":%b}' % (name, item) if item else b"{%b}" % name


def _item(member: _Member) -> bytes:
    assert member.reply is not None
    if isinstance(member.statement, Select):
        return row_of(member.statement, member.reply.item.item)
    return member.reply.write.attributes


class _TableUnits:
    """The capacity that one table's statements consumed."""

    def __init__(self) -> None:
        self.cost = self.failed = FREE

    def add(self, member: _Member, table: Table) -> None:
        assert member.reply is not None
        if isinstance(member.statement, Select):
            self.cost += item_cost(read_size(member.reply.item), consistent=member.consistent)
        else:
            self.cost += write_cost(member.reply.write, table)


def _consumed(members: list[_Member], detail: str) -> list[dict[str, Any]]:
    """Consumed capacity by table. A failed write is charged as if it had succeeded, but only in the table's total."""
    if detail == "NONE" or all(member.error is not None for member in members):
        return []
    by_table: dict[int, tuple[Table, _TableUnits]] = {}
    for member in members:
        if member.table is None or member.reply is None:
            continue
        table, units = by_table.setdefault(member.table.id, (member.table, _TableUnits()))
        if member.error is None:
            units.add(member, table)
        elif member.write is not None and not member.reply.failure.throttle:
            units.failed += _attempted(member, table, member.reply.failure.size)
    return [_shown(table, units, detail) for table, units in by_table.values()]


def _attempted(member: _Member, table: Table, old_size: int) -> Cost:
    """The units of a failed write: those of the existing item, or of the INSERT's item."""
    assert member.write is not None
    new_size = member.write.operation.size if isinstance(member.write.operation, storage_pb2.Put) else 0
    return write_cost(storage_pb2.WriteReply(old_size=old_size, new_size=new_size), table)


def _shown(table: Table, units: _TableUnits, detail: str) -> dict[str, Any]:
    capacity = consumed(table, units.cost, detail)
    capacity["CapacityUnits"] += units.failed.total
    return capacity


SPEC = OperationSpec(
    plan,
    on_statements,
    "data",
    statement_items,
    "batch",
    PARTIQL_ACTIONS,
    Weight(STATEMENT_TABLE, b'"Statement"'),
    prepare=lambda body: prepare_statements(body["Statements"]),
)
