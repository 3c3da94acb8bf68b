"""Works out what a request read and wrote, from its calls to storage nodes and their replies. Pure.

`call_tap.py` records the calls and passes them to `accesses_of`. The results go to the tools that show requests and
advise on table design. A `TableAccess` sums up the use of one table, and its `KeyAccess`es say how many capacity units
each partition key took. A call names an item by its *row key*, which begins with the hash of the partition key. In a
reply, a size of 0 means that there is no item.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from hashlib import blake2b
from itertools import islice
from typing import Any, Final, NamedTuple
from zlib import crc32

from trizone.api.members import RequestMember
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.cost import Cost, item_cost, page_cost, write_cost
from trizone.cluster.monitoring.usage_feed import AccessKind, KeyAccess, TableAccess
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.writes import ItemWrite, PlainPut, operation_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.capacity import write_units
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.lazy_item import view_of
from trizone.dynamo.indexes import IndexProjection
from trizone.dynamo.keys import HASH_SIZE, index_partition_hash, kind_and_content
from trizone.dynamo.table import KeySchema, Table
from trizone.dynamo.values import Item, ItemView, canonical_item, dump, load
from trizone.router.admin.request_records import shortened
from trizone.router.admin.request_shapes import appended, read_shape
from trizone.router.core.api import Operation

VALUE_LENGTH_MAX: Final = 100
NAMES_MAX: Final = 4
"""Of the ids, lists and equalities of one access."""
_ID: Final = re.compile(r"(?:.{0,60}[_-])?(?i:id|uuid|guid)|.{0,60}[a-z](?:Id|ID|Uuid)")
type _Reply = tuple[Call, storage_pb2.Reply]


class _AnsweredWrite(NamedTuple):
    table: Table
    write: ItemWrite
    reply: storage_pb2.WriteReply
    has_failed: bool


def accesses_of(
    operation: Operation,
    body: dict[str, Any],
    replies: Sequence[_Reply],
    topology: Topology,
    *,
    has_failed: bool,
    with_keys: bool = True,
) -> list[tuple[Table, TableAccess]]:
    """Return the request's access to each table. Of several attempts at an item, the last counts.

    `with_keys` adds the units by partition key, which takes most of the time.
    """
    if not replies:
        return []
    request = _Accesses(operation, body, with_keys=with_keys)
    if pages := [(call, reply) for call, reply in replies if reply.HasField("query")]:
        # The table that the first call read. An index has its own, whose `index_of` is the base table's id.
        rows = pages[0][0].table
        if rows.vector is not None:
            return []  # a search takes no read units, and no key design serves it better
        if not rows.index_of or rows.index_of in topology.tables:
            request.add_pages(topology.tables[rows.index_of].table if rows.index_of else rows, pages)
    for table, get, item in (each for call, reply in replies for each in _gets(call, reply)):
        request.add_get(table, get, item)
    writes = {(each.table.id, each.write.key): each for call, reply in replies for each in _writes(call, reply)}
    is_cancelled = has_failed and operation.spec.group == "transaction"
    for each in writes.values():
        request.add_write(each._replace(has_failed=each.has_failed or is_cancelled))
    return list(request.found.values())


def _gets(call: Call, reply: storage_pb2.Reply) -> Iterator[tuple[Table, storage_pb2.Get, storage_pb2.ItemReply]]:
    """Yield a call's reads of single items. A transaction's second round, which only checks versions, has none."""
    if isinstance(get := call.operation, storage_pb2.Get) and reply.HasField("item"):
        yield call.table, get, reply.item
    elif isinstance(get, storage_pb2.TransactGet) and not get.versions_only:
        pairs = zip(get.gets, reply.transact_get.reads, strict=False)
        yield from ((call.table, each, read.item) for each, read in pairs)


def _writes(call: Call, reply: storage_pb2.Reply) -> Iterator[_AnsweredWrite]:
    """Yield each write of a call that has succeeded or failed its condition."""
    writes: list[ItemWrite] = []
    results: Sequence[storage_pb2.Reply | storage_pb2.ActionResult] = reply.transact.results
    match operation := call.operation:
        case PlainPut() | storage_pb2.Put() | storage_pb2.Update() | storage_pb2.Delete():
            writes, results = [operation], [reply]
        case storage_pb2.Writes() | storage_pb2.Prepare() if operation.actions:
            writes = list(map(operation_of, operation.actions))
        case storage_pb2.Writes():
            members = zip(operation.keys, operation.items, operation.sizes, strict=True)
            writes = [PlainPut(key, item, size) if item else storage_pb2.Delete(key=key) for key, item, size in members]
    # A node answers either with sizes alone, if all writes succeeded, or with results. So only one loop yields.
    new_sizes = reply.transact.new_sizes or [getattr(each, "size", 0) for each in writes]
    for write, old, new in zip(writes, reply.transact.old_sizes, new_sizes, strict=False):
        yield _AnsweredWrite(call.table, write, storage_pb2.WriteReply(old_size=old, new_size=new), has_failed=False)
    for write, result in zip(writes, results, strict=False):
        if result.HasField("write"):
            yield _AnsweredWrite(call.table, write, result.write, has_failed=False)
        elif result.failure.type == "ConditionalCheckFailedException":  # it costs as much, but not in the indexes
            sizes = storage_pb2.WriteReply(old_size=result.failure.size, new_size=getattr(write, "size", 0))
            yield _AnsweredWrite(call.table, write, sizes, has_failed=True)


class _Accesses:
    """The accesses of one request, which are collected in `found` by table id."""

    def __init__(self, operation: Operation, body: dict[str, Any], *, with_keys: bool) -> None:
        assert operation.spec.members is not None
        self._name, self._body = operation.name, body
        self._is_transaction = operation.spec.group == "transaction"
        self._members_of, self._with_keys = operation.spec.members, with_keys
        self._keys: dict[int, dict[bytes, Item]] = {}
        self.found: dict[int, tuple[Table, TableAccess]] = {}

    @cached_property
    def _members(self) -> list[RequestMember]:
        return self._members_of(self._name, self._body)

    def add_get(self, table: Table, get: storage_pb2.Get, item: storage_pb2.ItemReply) -> None:
        cost = item_cost(item.size, consistent=get.consistent, transactional=self._is_transaction)
        access = self._charged(table, "get", cost)
        access.read = access.returned = access.read + bool(item.size)
        if key := self._key_access(table, table.keys, get.key, cost.total):
            key.row = _digest(get.key)
            access.keys.append(key)

    def add_pages(self, table: Table, pages: Sequence[_Reply]) -> None:
        """Add the calls of one Query, Scan or SELECT. A SELECT is charged separately for each of its partition keys."""
        name, body = self._members[0].index_name, self._body
        index = next((each for each in table.local_indexes + table.global_indexes if each.name == name), None)
        shape = read_shape(self._name, body, keys := (index or table).keys)
        is_keyed = shape.key_condition is not None
        for part in [[each] for each in pages] if is_keyed and "Statement" in body else [pages]:
            size, fetched = (sum(getattr(each.query, field) for _, each in part) for field in ("size", "fetched_units"))
            cost = page_cost(size, fetched, table, index, consistent=body.get("ConsistentRead", False))
            access = self._charged(table, "query" if is_keyed else "scan", cost)
            if is_keyed and (key := self._key_access(table, keys, part[0][0].key, cost.total)):
                key.index = name if index in table.global_indexes else ""
                access.keys.append(key)
        access.index, access.condition = name, shortened(shape.text)
        access.read = sum(reply.query.scanned_count for _, reply in pages)
        access.returned = sum(reply.query.count for _, reply in pages)
        access.continues = any(body.get(each) for each in ("ExclusiveStartKey", "NextToken", "Segment"))
        access.is_whole = is_keyed and "Limit" not in body and not shape.has_range
        access.equalities = [] if is_keyed else list(map(shortened, shape.filter_equalities[:NAMES_MAX]))

    def add_write(self, done: _AnsweredWrite) -> None:
        """Add a write's units and, if it succeeded and its key is known, its effect on the item and the indexes."""
        table, write, reply = done.table, done.write, done.reply
        cost = write_cost(reply, table, transactional=self._is_transaction)
        cost = Cost(cost.table) if done.has_failed else cost
        access = self._charged(table, "write", cost)
        if key := self._key_access(table, table.keys, write.key, cost.table + sum(cost.local_indexes.values())):
            access.keys.append(key)
        if done.has_failed or key is None or isinstance(write, storage_pb2.Check):
            return
        is_new = bool(reply.new_size and not reply.old_size)
        access.created += is_new
        access.removed += bool(reply.old_size and not reply.new_size)
        access.grown += reply.new_size - reply.old_size
        key.row, key.added = _digest(write.key), reply.new_size * is_new
        # The attributes of the new item, as far as the request tells them.
        known: ItemView = {}
        if isinstance(write, PlainPut | storage_pb2.Put):
            known = view_of(write.item, write.size)
            ids = (name for name in known if name not in table.keys.attributes and _ID.fullmatch(name))
            key.ids = {name: crc32(dump(known[name])) for name in islice(ids, NAMES_MAX)}
            key.replaced = not is_new and (isinstance(write, PlainPut) or not write.HasField("condition"))
        elif isinstance(write, storage_pb2.Update):
            update = tree.decode_update(write.tree) if write.tree else ()
            access.appends = sorted({*access.appends, *map(shortened, appended(update))})[:NAMES_MAX]
            known = load(write.key_attributes) | _assigned(update, write.values)
        access.keys += _index_keys(done, known, cost)

    def _charged(self, table: Table, kind: AccessKind, cost: Cost) -> TableAccess:
        """Add the cost to the table's access, and return that access. The name "" stands for the table itself."""
        _, access = self.found.setdefault(table.id, (table, TableAccess(self._name, table.id, kind)))
        for name, units in {"": cost.table, **cost.local_indexes, **cost.global_indexes}.items():
            if units:
                access.units[name] = access.units.get(name, 0.0) + units
        return access

    def _key_access(self, table: Table, keys: KeySchema, row: bytes, units: float) -> KeyAccess | None:
        """Return the access to the row's partition key, or None if that is unknown or not wanted.

        A call has only the hash, so the key's values come from the request.
        """
        if not self._with_keys:
            return None
        if table.id not in self._keys:
            known = self._keys[table.id] = {}
            for member in (each for each in self._members if each.table == table.name):
                with suppress(KeyError, ApiError):  # a statement may name no key, or several
                    key = canonical_item({name: member.attributes[name] for name in keys.hash})
                    if all(table.attribute_types[name] in value for name, value in key.items()):
                        known[index_partition_hash(keys, key)] = _short(key, keys)
        found = self._keys[table.id].get(row[:HASH_SIZE])
        return KeyAccess("", row[:HASH_SIZE], found, units) if found else None


def _assigned(update: tree.Update, values: bytes) -> Item:
    """Return the top-level attributes that the update sets to values from the request."""
    slots: Any = load(values or b"[]")
    sets = (each for each in update if isinstance(each, tree.Set) and len(each.path.steps) == 1)
    return {str(each.path.steps[0]): slots[each.operand.slot] for each in sets if isinstance(each.operand, tree.Value)}


def _index_keys(done: _AnsweredWrite, known: ItemView, cost: Cost) -> Iterator[KeyAccess]:
    """Yield a write's accesses to the partition keys of global indexes.

    The router does not see the old item, so it knows only the keys that the request gives.
    """
    table, size = done.table, done.reply.new_size
    for index in table.global_indexes:
        if index.name in cost.global_indexes and all(
            table.attribute_types[name] in known.get(name, ()) for name in index.keys.hash
        ):
            entry = IndexProjection(table, index).entry(done.write.key, known, b"", size)
            units = min(cost.global_indexes[index.name], write_units(0, entry.size if entry else size))
            added = entry.size if entry and not done.reply.old_size else 0
            yield KeyAccess(
                index.name, index_partition_hash(index.keys, known), _short(known, index.keys), units, added
            )


def _short(item: ItemView, keys: KeySchema) -> Item:
    values = ((name, *kind_and_content(item[name])) for name in keys.hash)
    return {name: {kind: content[:VALUE_LENGTH_MAX]} for name, kind, content in values}


def _digest(row: bytes) -> bytes:
    return blake2b(row, digest_size=8).digest()
