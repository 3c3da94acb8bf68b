"""BatchWriteItem: up to 25 puts and deletes, each done on its own; all are checked before any is done.

Each put or delete is a *member*. The members of one partition are sent as a *group*, and the replies are sorted back
into the request's order. A `row` is an item's encoded key. By a write's operation id and `tag`, its partition
recognizes a retry. `Steps` are generators, at whose `yield` a large request lets others run.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec
import orjson

from trizone.api.large_values import sized_item_in_steps
from trizone.api.members import batch_items
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.cost import Cost, write_cost
from trizone.cluster.failures import error_of
from trizone.cluster.requests.call import TableLockedError
from trizone.cluster.requests.writes import PlainPut
from trizone.cluster.runtime.json_steps import encoded_each
from trizone.cluster.runtime.steps import Steps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, in_doubt, validation
from trizone.dynamo.indexes import check_put_size
from trizone.dynamo.item import ITEM_SIZE_MAX, item_too_large
from trizone.dynamo.keys import key_of, row_key, validate_index_keys, validate_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item, canonical_item, dump
from trizone.router.access.permissions import on_batch_write
from trizone.router.core.api import OperationSpec
from trizone.router.core.consumed import body_of, collection, consumed, is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call, Plan, Work
from trizone.router.core.replies import retryable
from trizone.router.core.request_weight import FIRST_TABLE, MEMBER_WEIGHT, Weight
from trizone.router.items.tables import with_tables
from trizone.router.transactions.requests import partition_id

REQUESTS_MAX = 25
GROUP_BYTES = 512 << 10
"""Members of one partition share a request and an entry of its log, up to this many bytes of items."""

type _Result = storage_pb2.Reply | storage_pb2.ActionResult | ApiError
_DONE = storage_pb2.ActionResult()
"""The result of a successful member when no sizes are needed."""


class _Write(msgspec.Struct):
    """One member: a put of `item`, or a delete of the item with that key. Once it is encoded, only its key stays."""

    raw: dict[str, Any]
    item: Item
    put: bool
    size: int


class _WriteTarget(msgspec.Struct, frozen=True):
    """The request's `index`-th member, the row that it writes, and a put's item as canonical JSON."""

    index: int
    table: Table
    row: bytes
    write: _Write
    item: bytes


@dataclass(slots=True)
class _Written:
    """The results of one table's members."""

    cost: Cost = field(default_factory=Cost)
    unprocessed: list[Any] = field(default_factory=list)
    collections: dict[str, Any] = field(default_factory=dict)


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a BatchWriteItem request. Raises ApiError."""
    return context.plan_in_steps(_plan(body, context))


def _plan(body: dict[str, Any], context: RequestContext) -> Steps[Plan]:
    writes: dict[str, list[_Write]] = {}
    for name, members in body["RequestItems"].items():
        writes[name] = yield from _writes(name, members)
    if sum(len(members) for members in writes.values()) > REQUESTS_MAX:
        raise validation("Too many items requested for the BatchWriteItem call")

    def for_tables(tables: dict[str, Table]) -> Steps[Plan]:
        places: list[_WriteTarget] = []
        seen: set[tuple[int, bytes]] = set()
        for name, table in tables.items():
            places += yield from _places(table, writes[name], len(places), seen)

        async def run() -> bytes:
            groups, counted = _grouped(places, context.executor.topology), not is_brief(body)
            results = await context.executor.call_all([_call(group, context, brief=not counted) for group in groups])
            written = _distribute(_by_member(groups, results, counted=counted), writes, tables, counted=counted)
            for part in written.values():
                if part.unprocessed:
                    part.unprocessed = await context.compute(encoded_each(part.unprocessed))
            return _body(body, tables, written)

        return Work(run)

    return with_tables(context, list(writes), lambda tables: context.plan_in_steps(for_tables(tables)))


def _writes(name: str, members: list[dict[str, Any]]) -> Steps[list[_Write]]:
    if not members:
        raise validation(f"The batch write request list for a table cannot be null or empty: {name}")
    writes = []
    for member in members:
        writes.append((yield from _write(member)))
        yield
    return writes


def _write(member: dict[str, Any]) -> Steps[_Write]:
    if ("PutRequest" in member) is ("DeleteRequest" in member):
        raise validation(
            "Supplied AttributeValue has more than one datatypes set, "
            "must contain exactly one of the supported datatypes"
        )
    if "DeleteRequest" in member:
        return _Write(member, canonical_item(member["DeleteRequest"]["Key"]), False, 0)
    item, size = yield from sized_item_in_steps(member["PutRequest"]["Item"])
    if size > ITEM_SIZE_MAX:
        raise item_too_large()
    return _Write(member, item, True, size)


def _places(table: Table, writes: list[_Write], first: int, seen: set[tuple[int, bytes]]) -> Steps[list[_WriteTarget]]:
    """One table's members with their rows, the first of which is the request's member number `first`.

    `seen` are the rows of the request so far: a table may be named twice, by name and by ARN. Raises ApiError.
    """
    places = []
    for index, write in enumerate(writes, first):
        if write.put:
            validate_key(table, write.item, in_item=True)
            validate_index_keys(table, write.item)
            check_put_size(table, write.item, write.size)
        else:
            validate_key(table, write.item)
        row = row_key(table.keys, table.attribute_types, write.item)
        place = (table.id, row)
        if place in seen:
            raise validation("Provided list of item keys contains duplicates")
        seen.add(place)
        places.append(_WriteTarget(index, table, row, write, dump(write.item) if write.put else b""))
        write.item = key_of(table, write.item)  # frees a normalised copy in this step, and not all of them at the end
        yield
    return places


def _grouped(places: list[_WriteTarget], topology: Topology) -> list[list[_WriteTarget]]:
    """The members by partition, in groups of at most `GROUP_BYTES`, or of one larger member."""
    groups: list[list[_WriteTarget]] = []
    open_groups: dict[tuple[int, int], tuple[list[_WriteTarget], int]] = {}
    for place in places:
        partition = partition_id(topology, place.table.id, place.row)
        key = (place.table.id, partition)
        group, size = open_groups.get(key, ([], 0))
        if not group or size + place.write.size > GROUP_BYTES:
            group, size = [], 0
            groups.append(group)
        group.append(place)
        open_groups[key] = (group, size + place.write.size)
    return groups


def _call(group: list[_WriteTarget], context: RequestContext, *, brief: bool) -> Call:
    """The call for one group. A group of one is sent as a single write.

    A member has the same operation id in any group, so a batch that is regrouped after a split writes nothing twice.
    """
    first, write = group[0], group[0].write
    operation: PlainPut | storage_pb2.Delete | storage_pb2.Writes
    if len(group) > 1:
        operation = storage_pb2.Writes(
            keys=[place.row for place in group],
            operation_ids=[context.operation_id(place.index) for place in group],
            items=[place.item for place in group],
            sizes=[place.write.size for place in group],
        )
    elif write.put:
        operation = PlainPut(first.row, first.item, write.size)
    else:
        operation = storage_pb2.Delete(key=first.row)
    return Call(
        first.table,
        first.row,
        operation,
        context.operation_id(first.index),
        request_id=context.request_id,
        brief=brief,
        tag=context.tag,
    )


def _by_member(
    groups: list[list[_WriteTarget]], results: list[storage_pb2.Reply | ApiError], *, counted: bool
) -> list[_Result]:
    """The groups' results in member order. `counted` includes the sizes of successful writes."""
    by_member: dict[int, _Result] = {}
    for group, result in zip(groups, results, strict=True):
        by_member.update(zip([place.index for place in group], _of_group(group, result, counted=counted), strict=True))
    return [by_member[index] for index in range(len(by_member))]


def _of_group(group: list[_WriteTarget], result: storage_pb2.Reply | ApiError, *, counted: bool) -> Sequence[_Result]:
    """Return one result for each member of the group.

    A node answers a group in the field `transact`: with a result for each member, or with only the items' old sizes if
    all have succeeded. An error of the whole call holds for every member.
    """
    if isinstance(result, ApiError) or not result.HasField("transact"):
        return [result] * len(group)
    if not (old_sizes := result.transact.old_sizes):
        return result.transact.results
    if not counted:
        return [_DONE] * len(group)
    return [
        storage_pb2.ActionResult(write=storage_pb2.WriteReply(old_size=old_size, new_size=place.write.size))
        for place, old_size in zip(group, old_sizes, strict=True)
    ]


def _distribute(
    results: list[_Result],
    writes: dict[str, list[_Write]],
    tables: dict[str, Table],
    *,
    counted: bool,
) -> dict[str, _Written]:
    """The results by table. Raises ApiError if no member succeeded, or for an error that is not retryable.

    `counted`: the client requested consumed capacity or item collection metrics.
    """
    written = {name: _Written() for name in writes}
    done = 0
    last_error: ApiError | None = None
    replies = iter(results)
    for name, members in writes.items():
        part, table = written[name], tables[name]
        for write in members:
            result = next(replies)
            if result is not _DONE and (isinstance(result, ApiError) or result.HasField("failure")):
                error = result if isinstance(result, ApiError) else error_of(result.failure)
                # A table is locked while its encryption key cannot be used.
                if isinstance(error, TableLockedError) and not all(isinstance(r, TableLockedError) for r in results):
                    raise in_doubt(error.message)  # other members may be written
                if not retryable(error):
                    raise error
                last_error = error
                part.unprocessed.append(write.raw)
                continue
            done += 1
            if counted:
                _count(part, table, write, result.write)
    if last_error is not None and not done:
        raise last_error
    return written


def _count(part: _Written, table: Table, write: _Write, reply: storage_pb2.WriteReply) -> None:
    """Add one member's result to its table's totals."""
    part.cost += write_cost(reply, table)
    if table.local_indexes:
        metrics = collection(table, write.item, reply.collection_size)
        part.collections[dump(metrics["ItemCollectionKey"]).decode()] = metrics


def _body(body: dict[str, Any], tables: dict[str, Table], written: dict[str, _Written]) -> bytes:
    unprocessed = {name: part.unprocessed for name, part in written.items() if part.unprocessed}
    members = [b',"UnprocessedItems":' + orjson.dumps(unprocessed)]
    if body.get("ReturnItemCollectionMetrics") == "SIZE":
        collections = {
            name: list(written[name].collections.values()) for name, table in tables.items() if table.local_indexes
        }
        members.append(b',"ItemCollectionMetrics":' + orjson.dumps(collections))
    detail = body.get("ReturnConsumedCapacity", "NONE")
    if detail != "NONE":
        shown = [consumed(table, written[name].cost, detail) for name, table in tables.items()]
        members.append(b',"ConsumedCapacity":' + orjson.dumps(shown))
    return body_of(*members)


SPEC = OperationSpec(
    plan,
    on_batch_write,
    "data",
    batch_items,
    "batch",
    weight=Weight(FIRST_TABLE, b'Request"', per_member=MEMBER_WEIGHT // 4),
)
