"""BatchGetItem: up to 100 items of any tables, each read on its own.

`Steps` are generators, at whose `yield` a large request lets others run. A `raw` key is as the client sent it, which is
how UnprocessedKeys returns it.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import repeat
from typing import Any

import orjson

from trizone.api.members import batch_items
from trizone.cluster.cost import Cost, read_size
from trizone.cluster.failures import error_of
from trizone.cluster.runtime.steps import Steps, map_steps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.capacity import read_units
from trizone.dynamo.errors import ApiError, in_current_wording, validation
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.expressions.key_rules import check_key_paths
from trizone.dynamo.expressions.request import check_together, compile_request
from trizone.dynamo.keys import row_key, validate_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item, canonical_item, dump
from trizone.router.access.permissions import on_batch_get
from trizone.router.core.api import OperationSpec
from trizone.router.core.consumed import consumed, is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.forms import FoundItem, KeySource, WantedRow
from trizone.router.core.plan import Call, Plan, Work
from trizone.router.core.replies import retryable
from trizone.router.core.request_weight import FIRST_TABLE, MEMBER_WEIGHT, Weight
from trizone.router.items.tables import with_tables

KEYS_MAX = 100
ANSWER_BYTES_MAX = 16 << 20
"""DynamoDB's bytes of all items of one answer; the rest of the keys come back in UnprocessedKeys."""
READS_AT_ONCE = 40
"""Items of 400 KB that surely fit into one message from a node (32 MB), base64 and all."""
LARGE_ITEM_BYTES = 16 << 10
"""Other requests are served after each larger item is copied out of its reply."""

_NO_EXPRESSIONS = Compiled()
_PROJECTIONS = ("ProjectionExpression", "AttributesToGet")
"""Not both in one request, even of different tables (ExtendDB, batch_get_item.rs)."""


@dataclass(slots=True)
class _Wanted:
    """One table's part of the request: its canonical keys in request order, and their results."""

    request: dict[str, Any]
    keys: list[Item]
    compiled: Compiled
    items: list[bytes] = field(default_factory=list)
    sizes: list[int] = field(default_factory=list)
    unprocessed: list[Any] = field(default_factory=list)

    @property
    def consistent(self) -> bool:
        return bool(self.request.get("ConsistentRead", False))

    @property
    def cost(self) -> Cost:
        return Cost(sum(map(read_units, self.sizes, repeat(self.consistent)), 0.0))


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a BatchGetItem request. Raises ApiError."""
    return context.plan_in_steps(_plan_in_current_wording(body, context))


def _plan_in_current_wording(body: dict[str, Any], context: RequestContext) -> Steps[Plan]:
    """Plan the request. Of DynamoDB's two wordings of some validation errors, this operation has the newer."""
    try:
        return (yield from _plan(body, context))
    except ApiError as error:
        raise in_current_wording(error) from None


def _plan(body: dict[str, Any], context: RequestContext) -> Steps[Plan]:
    requests: dict[str, dict[str, Any]] = body["RequestItems"]
    if len(requests) > 1 and {name for request in requests.values() for name in request}.issuperset(_PROJECTIONS):
        # This raises DynamoDB's error for mixing expressions with legacy parameters.
        check_together([_PROJECTIONS[0]], [_PROJECTIONS[1]])
    parts = yield from map_steps(_wanted, requests.values())
    wanted = dict(zip(requests, parts, strict=True))
    if sum(len(part.keys) for part in wanted.values()) > KEYS_MAX:
        raise validation("Too many items requested for the BatchGetItem call")

    def for_tables(tables: dict[str, Table]) -> Plan:
        brief = is_brief(body)
        calls = [call for name, table in tables.items() for call in _calls(table, wanted[name], context, brief=brief)]

        async def run() -> bytes:
            await _read(context, calls, [(part, raw) for part in wanted.values() for raw in part.request["Keys"]])
            return _body(body, tables, wanted)

        return Work(run)

    return with_tables(context, list(wanted), for_tables)


def _wanted(request: dict[str, Any]) -> _Wanted:
    compiled = compile_request("GetItem", request)
    keys = [canonical_item(key) for key in request["Keys"]]
    # Numbers are compared as written: DynamoDB treats 1000 and 1e3 as two keys here, but not in BatchWriteItem.
    written = [
        key if key is raw else {name: {"N": raw[name]["N"]} if "N" in value else value for name, value in key.items()}
        for key, raw in zip(keys, request["Keys"], strict=True)
    ]
    if len(set(map(dump, written))) < len(keys):
        raise validation("Provided list of item keys contains duplicates")
    return _Wanted(request, keys, compiled)


def _calls(table: Table, part: _Wanted, context: RequestContext, *, brief: bool) -> list[Call]:
    """Validate one table's keys, and return a call for each. Any replica may answer unless the read is consistent.

    `brief` says that the client wants no consumed capacity, so nodes need not work out the cost of vectors.
    """
    check_key_paths(part.compiled, table)
    for key in part.keys:
        validate_key(table, key)
    rows = [row_key(table.keys, table.attribute_types, key) for key in part.keys]
    consistent, projection = part.consistent, part.compiled.encoded_projection
    return [
        Call(
            table,
            row,
            storage_pb2.Get(key=row, consistent=consistent, projection=projection),
            0,
            not consistent,
            context.request_id,
            brief=brief and bool(table.vector_indexes),
        )
        for row in rows
    ]


class _ResponseBuilder:
    """Accumulates the response. Keys are added in request order."""

    def __init__(self) -> None:
        self._room = ANSWER_BYTES_MAX
        self._read = 0
        self._last_error: ApiError | None = None

    @property
    def full(self) -> bool:
        """Whether the response accepts no more items, however small."""
        return self._room <= 0

    def add(self, part: _Wanted, raw: Any, result: storage_pb2.Reply | ApiError) -> int:
        """Add one key's result, and return its size. Raises ApiError for an error that is not retryable."""
        if not isinstance(result, ApiError) and result.HasField("failure"):
            result = error_of(result.failure)
        if isinstance(result, ApiError):
            if not retryable(result):
                raise result
            self._last_error = result
            part.unprocessed.append(raw)
            return 0
        self._read += 1
        size = result.item.size
        if size > self._room:
            self._room = 0
            part.unprocessed.append(raw)
            return 0
        self._room -= size
        part.sizes.append(read_size(result.item))
        if item := result.item.item:
            part.items.append(item)
        return size

    def check(self) -> None:
        """Raises the error of the last key if none at all could be read."""
        if self._last_error is not None and not self._read:
            raise self._last_error


async def _read(context: RequestContext, calls: list[Call], members: list[tuple[_Wanted, Any]]) -> None:
    """Read the keys in chunks until the response is full. `members` has each key's table part and original form."""
    answer = _ResponseBuilder()
    for start in range(0, len(calls), READS_AT_ONCE):
        results: list[storage_pb2.Reply | ApiError] = []
        if not answer.full:
            results = await context.executor.call_all(calls[start : start + READS_AT_ONCE])
        for index, (part, raw) in enumerate(members[start : start + READS_AT_ONCE]):
            if answer.full:
                part.unprocessed.append(raw)
            elif answer.add(part, raw, results[index]) > LARGE_ITEM_BYTES:
                await asyncio.sleep(0)
    answer.check()


def _body(body: dict[str, Any], tables: dict[str, Table], wanted: dict[str, _Wanted]) -> bytes:
    """Return the response. Its items are copied only once, since they may have 16 MB."""
    pieces = [b'{"Responses":{']
    for name, part in wanted.items():
        # The items with commas between them.
        separated = [b","] * (2 * len(part.items) - 1)
        separated[::2] = part.items
        pieces += (orjson.dumps(name), b":[", *separated, b"],")
    # Replace the last table's comma by the closing brace.
    pieces[-1] = b"]}"
    unprocessed = {
        name: {**part.request, "Keys": part.unprocessed} for name, part in wanted.items() if part.unprocessed
    }
    detail = body.get("ReturnConsumedCapacity", "NONE")
    capacity = b""
    if detail != "NONE":
        shown = [consumed(table, wanted[name].cost, detail) for name, table in tables.items()]
        capacity = b',"ConsumedCapacity":' + orjson.dumps(shown)
    return b"".join((*pieces, b',"UnprocessedKeys":', orjson.dumps(unprocessed), capacity, b"}"))


class _BatchForm:
    """A request without its keys: the `Form` of this operation."""

    def __init__(self, body: dict[str, Any], context: RequestContext) -> None:
        plan(body, context)
        self._body = _without_keys(body)
        self._tables = {name: context.catalog.table(name) for name in body["RequestItems"]}
        parts = map(_wanted, body["RequestItems"].values())
        self.sources: Sequence[KeySource] = [
            KeySource(table, part.consistent, part.compiled.encoded_projection)
            for table, part in zip(self._tables.values(), parts, strict=True)
        ]

    @staticmethod
    def text_of(body: dict[str, Any]) -> bytes:
        return orjson.dumps(_without_keys(body))

    def rows_of(self, body: dict[str, Any]) -> Sequence[WantedRow]:
        rows: list[WantedRow] = []
        for source, request in zip(self.sources, body["RequestItems"].values(), strict=True):
            if not 0 < len(request["Keys"]) <= KEYS_MAX - len(rows):
                return ()
            rows += zip(repeat(source), map(source.row_of, request["Keys"]))
        return rows if len(set(rows)) == len(rows) else ()  # whether two are duplicates depends on their spelling

    def response(self, rows: Sequence[WantedRow], items: Sequence[FoundItem]) -> bytes:
        wanted = {name: _Wanted(request, [], _NO_EXPRESSIONS) for name, request in self._body["RequestItems"].items()}
        parts, room = dict(zip(self.sources, wanted.values(), strict=True)), ANSWER_BYTES_MAX
        for (source, _), (item, size) in zip(rows, items, strict=True):
            part = parts[source]
            part.sizes.append(size)
            room -= size
            if item:
                part.items.append(item)
        return _body(self._body, self._tables, wanted) if room > 0 else b""


def _without_keys(body: dict[str, Any]) -> dict[str, Any]:
    return {**body, "RequestItems": {name: {**request, "Keys": None} for name, request in body["RequestItems"].items()}}


# The router's queue estimates the number of keys by counting `}}`, which ends each, in the undecoded body.
_WEIGHT = Weight(FIRST_TABLE, b"}}", per_member=MEMBER_WEIGHT // 4)
SPEC = OperationSpec(plan, on_batch_get, "data", batch_items, "batch", weight=_WEIGHT, form=_BatchForm)
