"""Plans and runs a PartiQL SELECT, with the same calls to storage nodes as GetItem, Query and Scan.

ExecuteStatement calls `plan_read`; batches and transactions call `selected_row`. The WHERE clause becomes a filter and
a list of *ranges*: key conditions, each on one partition key. Without ranges the statement is a scan. *Narrowing* cuts
a range into the *spans* of row keys, the encoded keys of items, that can match the filter.

DynamoDB divides a statement differently, into *key reads*. They give its errors and its pages. A
statement with several runs `in_key_order`, and its NextToken records that.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any

import orjson

from trizone.api.partiql import columns
from trizone.api.partiql.key_reads import KeyRead, key_reads
from trizone.api.partiql.next_token import Position, decode_token, encode_token, fingerprint
from trizone.api.partiql.planning import ReadPlan, item_key, plan_select
from trizone.api.partiql.read_limits import READS_PER_PAGE, check_reads, plan_in_key_order
from trizone.api.partiql.schema_checks import (
    check_key_paths,
    check_key_types,
    check_select,
    mistyped_key,
    selected_key,
)
from trizone.api.partiql.spans import Span, Spans
from trizone.api.partiql.statements import Select
from trizone.cluster.cost import item_cost, read_size
from trizone.cluster.failures import error_of
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.runtime.steps import Steps, at_once
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, unusable_index, validation
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.indexes import projected_names
from trizone.dynamo.keys import next_key, row_key, validate_key
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue
from trizone.router.core.consumed import body_of, consumed_member, is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call, Plan, Single, Work
from trizone.router.reads.pages import Page
from trizone.router.reads.query_range import QueryRange
from trizone.router.reads.range_reader import read_range
from trizone.router.reads.read_target import ReadTarget, read_target

NARROWING_WORK_MAX = 5_000
"""Partition keys times values of a statement. Above this its ranges are read whole, which bounds the router's work."""
NARROWING_AT_ONCE_MAX = 200
"""More such work is done in steps, since each unit takes up to 20 µs."""
READS_MAX = 200
"""If narrowing would split a statement into more reads, each partition key is read in one piece."""


@dataclass(frozen=True, slots=True)
class _Read:
    """A SELECT resolved against its table: the query and its start position."""

    select: Select
    reading: ReadPlan
    values: list[AttributeValue]
    target: ReadTarget
    template: storage_pb2.Query
    start: Position
    ranges_max: int
    """How many ranges one page may read."""


def plan_read(
    select: Select, values: list[AttributeValue], body: dict[str, Any], table: Table, context: RequestContext
) -> Plan:
    """Validate and plan an ExecuteStatement request with a SELECT. Raises ApiError."""
    check_select(select, table)
    if "Limit" not in body and "NextToken" not in body and (row := _single_row(select, values, table)):
        return _get(select, row, table, body, context)
    read = _read(select, values, body, table, context)

    async def run() -> bytes:
        page, number = await _read_pages(read, Page(body.get("Limit", 0), brief=is_brief(body)), context)
        rows = await convert_rows(columns.rows(select, page.items), [select], context)
        return _body(read, page, rows, number, body)

    return Work(run)


def _read(
    select: Select, values: list[AttributeValue], body: dict[str, Any], table: Table, context: RequestContext
) -> _Read:
    """Resolve the statement's table or index, its ranges, and the position in its NextToken. Raises ApiError."""
    projection = columns.node_projection(select)
    target = _target(select, body, table, projection, context)
    token = body.get("NextToken")
    reading, reads = _checked_plan(select, values, target)
    if target.index is not None:
        _check_held(select, reading, target)
    has_short_pages = len(reads) > 1
    start = Position(in_key_order=has_short_pages)
    if token is not None:
        start = decode_token(token, fingerprint(table.id, body["Statement"], values), len(reading.ranges), len(reads))
    if start.in_key_order:
        reading = plan_in_key_order(select, reads, values, target.keys, partial(_bounds, target, values))
    query = storage_pb2.Query(
        consistent=body.get("ConsistentRead", False),
        filter=b"" if reading.filter is None else tree.encode(reading.filter),
        values=b"" if reading.filter is None else orjson.dumps(values),
        projection=b"" if projection is None else tree.encode(projection),
        reverse=reading.reverse,
    )
    target.complete(query)
    ranges_max = READS_PER_PAGE if has_short_pages else len(reading.ranges)
    return _Read(select, reading, values, target, query, start, ranges_max)


def _checked_plan(select: Select, values: list[AttributeValue], target: ReadTarget) -> tuple[ReadPlan, list[KeyRead]]:
    """Return Trizone's plan, and DynamoDB's reads. Raises ValidationException."""
    table, keys = target.table, target.keys
    if target.index is None:
        check_key_paths(select.where, keys)
    reading = plan_select(select, values, keys)
    if target.index is not None and reading.ranges:
        check_key_paths(select.where, keys)
    # The first key attribute that is compared with a value of another type, if any.
    wrong = next(filter(None, (mistyped_key(each, values, table) for each in reading.ranges)), {})
    reads = key_reads(select.where, values, keys)
    if reads:  # where DynamoDB scans, a value of the wrong type only matches nothing
        check_key_types(wrong, table)
        check_reads(reads, values, table, partial(_bounds, target, values))
    return reading, reads


# --- the index ---


def _target(
    select: Select,
    body: dict[str, Any],
    table: Table,
    projection: tree.Projection | None,
    context: RequestContext,
) -> ReadTarget:
    """The table or index to read. Raises ValidationException, with other messages than Query."""
    name = select.source.index
    if not name:
        return ReadTarget(table, table)
    if all(index.name != name for index in table.indexes):
        raise unusable_index("The table does not have the specified index")
    if any(index.name == name for index in table.vector_indexes):
        raise validation("Scan operation not supported on this index type")
    if body.get("ConsistentRead") and any(index.name == name for index in table.global_indexes):
        raise validation("Strongly consistent read is not supported on Global Secondary Indexes")
    compiled = Compiled(projection=projection)
    return read_target(table, {"IndexName": name}, compiled, context.catalog.topology)


def _check_held(select: Select, reading: ReadPlan, target: ReadTarget) -> None:
    """Raises ValidationException for a filter on attributes that the index does not project, unless the statement scans
    the index or reads a union of its keys.
    """
    assert target.index is not None
    held = projected_names(target.table, target.index)
    if held is None or not reading.keyed_filter or select.where is None:
        return
    missing = sorted(tree.attributes_of(select.where) - set(held))
    if missing:
        raise validation(
            f"One or more parameter values were invalid: Secondary index {target.index.name} does not project "
            f"one or more filter attributes: [{', '.join(missing)}]"
        )


# --- reading ---


async def _read_pages(read: _Read, page: Page, context: RequestContext) -> tuple[Page, int]:
    """The page, and the number of the range that it ends in; `len(ranges)` for the end of all."""
    if not read.reading.ranges:
        after = b"" if read.start.key is None else read.target.start_row(read.start.key)
        await read_range(context, read.target.rows, _query(read, ALL_KEYS.low, ALL_KEYS.high, after), page)
        return page, 0
    end = min(read.start.number + read.ranges_max, len(read.reading.ranges))
    for number in range(read.start.number, end):
        if await _read_partition_key(read, number, page, context):
            return page, number if page.last_key_attributes else number + 1
    return page, end


async def _read_partition_key(read: _Read, number: int, page: Page, context: RequestContext) -> bool:
    """Add the rows of one range to the page. True if the page is full."""
    key_condition, after = read.reading.ranges[number], b""
    # A key of the wrong type matches nothing, but is still charged as a read.
    if mistyped_key(key_condition, read.values, read.target.table):
        page.round_up()
        return False
    spans, limit_left = await _spans(read, key_condition, context), page.limit_left
    if number == read.start.number and read.start.key is not None:
        after = _row_within(read, *_bounds(read.target, read.values, key_condition))
        spans = [span for span in spans if _reaches_beyond(span, after)]
    for span in spans:
        full = await read_range(context, read.target.rows, _query(read, span.start, span.end, after), page)
        page.round_up()
        if span is spans[-1]:
            page.end_in(span)
        if full:
            return True
    # If nothing was read, a complete key without an item still counts towards the Limit.
    if read.start.in_key_order and page.limit_left == limit_left and read.target.index is None:
        return item_key(key_condition, read.values, read.target.keys) is not None and page.count_missing_item()
    return False


async def _spans(read: _Read, key_condition: tree.Condition, context: RequestContext) -> list[QueryRange]:
    """The parts of a range that can match the filter, in the order of reading."""
    reading, keys, in_table = read.reading, read.target.keys, read.target.index is None
    work = len(reading.ranges) * len(read.values)
    narrows = not read.start.in_key_order and work <= NARROWING_WORK_MAX
    whole = Spans(key_condition, keys, partial(_bounds, read.target, read.values))
    steps = whole.matching(reading.filter if narrows else None)
    spans = await context.steps.run(steps) if narrows and work > NARROWING_AT_ONCE_MAX else at_once(steps)
    if len(spans) * len(reading.ranges) > READS_MAX:
        spans = [(spans[0][0], spans[-1][1])]
    return [
        QueryRange(start, end, reading.reverse, in_table, read.target.has_one_row_per_key)
        for start, end in sorted(spans, reverse=reading.reverse)
    ]


def _reaches_beyond(span: QueryRange, row: bytes) -> bool:
    return span.start < row if span.reverse else next_key(row) < span.end


def _bounds(target: ReadTarget, values: list[AttributeValue], key_condition: tree.Condition) -> Span:
    """The row keys of a key condition. Raises ValidationException for values that cannot be keys."""
    return target.bounds(Compiled(key_condition=key_condition, values=values))


def _query(read: _Read, start: bytes, end: bytes, after: bytes) -> storage_pb2.Query:
    query = storage_pb2.Query(start=start, end=end, after=after if start <= after < end else b"")
    query.MergeFrom(read.template)
    return query


def _row_within(read: _Read, start: bytes, end: bytes) -> bytes:
    assert read.start.key is not None
    row = read.target.start_row(read.start.key)
    if not start <= row < end:
        raise validation("NextToken does not match request")
    return row


def _body(read: _Read, page: Page, rows: bytes, number: int, body: dict[str, Any]) -> bytes:
    """Return the response. It has a NextToken if the page ends within the range `number`, or just before it."""
    last = page.last_key_attributes
    token = ""
    if last or 0 < number < len(read.reading.ranges):
        request = fingerprint(read.target.table.id, body["Statement"], read.values)
        token = encode_token(number, last, request, in_key_order=read.start.in_key_order)
    return body_of(
        b',"Items":[%b]' % rows,
        b',"NextToken":' + orjson.dumps(token) if token else b"",
        b',"LastEvaluatedKey":' + last if last else b"",
        page.consumed(body, read.target),
    )


# --- single items ---


def _single_row(select: Select, values: list[AttributeValue], table: Table) -> bytes:
    """Return the row key if the statement names one valid key of the table and nothing else, or else b""."""
    found = None if select.source.index or select.order else item_key(select.where, values, table.keys)
    # `found` is the key and the rest of the condition.
    if found is None or found[1] is not None:
        return b""
    try:
        validate_key(table, found[0])
    except ApiError:  # a SELECT words it as Query does
        return b""
    return row_key(table.keys, table.attribute_types, found[0])


def selected_row(select: Select, values: list[AttributeValue], table: Table) -> bytes | None:
    """Return the row that a SELECT of a batch or transaction reads, or None if it names no single item.

    Raises ValidationException.
    """
    check_select(select, table)
    if select.source.index:
        return None
    if (key := selected_key(select, values, table.keys)) is None:
        try:
            _checked_plan(select, values, ReadTarget(table, table))  # errors of the WHERE clause come first
        except ApiError as error:
            raise validation(error.message, Reason.INVALID_STATEMENT) from None
        return None
    check_key_types(key, table)
    validate_key(table, key)
    return row_key(table.keys, table.attribute_types, key)


def _get(select: Select, row: bytes, table: Table, body: dict[str, Any], context: RequestContext) -> Plan:
    """Read one row as GetItem does."""
    consistent = body.get("ConsistentRead", False)
    get = storage_pb2.Get(key=row, consistent=consistent, projection=projection_of(select))

    def answer(reply: storage_pb2.Reply) -> bytes:
        if reply.HasField("failure"):
            raise error_of(reply.failure)
        return body_of(
            b',"Items":[%b]' % row_of(select, reply.item.item),
            consumed_member(
                table, item_cost(read_size(reply.item), consistent=consistent), body.get("ReturnConsumedCapacity")
            ),
        )

    return Single(Call(table, row, get, 0, not consistent, context.request_id), answer)


def projection_of(select: Select) -> bytes:
    """The projection for a Get of the item."""
    projection = columns.node_projection(select)
    return b"" if projection is None else tree.encode(projection)


async def convert_rows[Result](steps: Steps[Result], statements: Iterable[object], context: RequestContext) -> Result:
    """Run the steps that make the statements' rows. Others are served meanwhile if items must become columns."""
    is_costly = any(isinstance(each, Select) and columns.has_columns(each) for each in statements)
    return await context.steps.run(steps) if is_costly else at_once(steps)


def row_of(select: Select, item: bytes) -> bytes:
    """Convert a Get's item to a result row; empty if there is no item."""
    return at_once(columns.rows(select, [item])) if item else b""
