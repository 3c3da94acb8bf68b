"""The reading operations. Eventual reads use the caches; strong ones and transactions pass by them.

`DaxCache` passes the calls of DAX clients here. The arguments of a single read are the table's name, then the key
(GetItem) or key condition (Query), and last the options by number. `paths` is a projection, which is empty for whole
items. A `row` is an item's key in the cache. `session.told` lets `KnownTables` refuse a client that may have an
outdated key schema.

A miss takes a *ticket* (`begin_fill`) before it reads the table. `end_fill` stores the result only if no write has
voided the ticket meanwhile. Replies refer to lists of attribute names by id, so `lists.keep` must store those first.
"""

import asyncio
from collections import Counter
from contextlib import nullcontext
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Any, NamedTuple

import orjson

from trizone.cache.name_lists import NameLists
from trizone.cache.ports import Backend
from trizone.cache.session import DaxSession
from trizone.cache.store import CacheEntry, CacheStore, Key
from trizone.cache.tables import KnownTable, KnownTables
from trizone.cache.wire import cbor, requests, results
from trizone.cache.wire.calls import DaxCall
from trizone.cache.wire.cbor import expect, text_of
from trizone.cache.wire.expressions import Paths, path_tree
from trizone.cache.wire.keys import read_key, wire_key
from trizone.cache.wire.pace import Pace
from trizone.cache.wire.requests import Decoder
from trizone.cache.wire.results import ITEM, DaxError, Encoder, success
from trizone.cluster.runtime.step_runner import StepRunner
from trizone.cluster.runtime.steps import Steps, in_one_step
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.values import Item, load

BATCH_BYTES_MAX = 16 << 20
"""DynamoDB's limit for the items of one BatchGetItem. Hits beyond it are unprocessed."""

DOCUMENT_VALUE_BYTES = 64
"""Parsing this much of an item's JSON takes about as long as encoding one value."""

_NO_ITEM = success(None)
_PLAIN_OPTIONS: tuple[object, ...] = (None, {}, {2: False})  # of an eventually consistent read of a whole item


@dataclass
class Parts:
    """What reads and writes share."""

    backend: Backend
    store: CacheStore
    lists: NameLists
    tables: KnownTables
    steps: StepRunner
    record_ttl_s: float
    query_ttl_s: float
    counts: Counter[str] = field(default_factory=Counter)
    pace: Pace = field(default_factory=Pace)
    """It counts across entries, so that a batch of small ones takes steps too."""

    async def entry(self, table: KnownTable, item: Item | None) -> CacheEntry:
        """The item cache's entry for a canonical item, or for a missing one."""
        if item is None:
            return CacheEntry(table.id, _NO_ITEM)
        encoder = Encoder(self.pace)
        reply = success({ITEM: await self.steps.run_eagerly(encoder.values(table.schema, item))})
        await self.lists.keep(encoder.lists)
        return CacheEntry(table.id, reply, bytes(memoryview(orjson.dumps(item))))  # orjson's own bytes have spare room

    async def transact(self, operation: str, request: dict[str, Any], tables: list[KnownTable]) -> dict[str, Any]:
        """Run a transaction whose actions are on these tables. A cancellation gets its reasons encoded."""
        try:
            return await self.backend.call(operation, request)
        except ApiError as error:
            encoder = Encoder()
            reasons = await self.steps.run_eagerly(encoder.reasons([table.schema for table in tables], error))
            await self.lists.keep(encoder.lists)
            raise DaxError(error, encoded_reasons=reasons) from None


class _CachedRead(NamedTuple):
    """A GetItem, Query or Scan. `key` is None if it passes by the caches."""

    request: dict[str, Any]
    paths: Paths
    key: Key | None


@dataclass
class _TableRead:
    """One table's part of a BatchGetItem."""

    table: KnownTable
    is_strong: bool
    paths: Paths
    copies: Counter[Key] = field(default_factory=Counter)
    """How often each item was asked for. As on DynamoDB, `1` and `1.0` are two keys, and each gets the item."""
    found: list[tuple[Item, CacheEntry]] = field(default_factory=list)
    missed: dict[Key, Item] = field(default_factory=dict)
    unprocessed: list[Item] = field(default_factory=list)

    def encoded(self, pace: Pace) -> Steps[list[Any]]:
        """Return the found items as the reply has them.

        This copies them, so it is called last: a batch that waits for its misses only refers to its hits.
        """
        items: list[Any] = []
        for key, entry in self.found:
            if result := (yield from _result(entry, self.paths, pace)):
                items += [result[ITEM]] if self.paths else [wire_key(self.table.schema, key), result[ITEM]]
        return items


class Reads:
    """Answers reads.

    A hit consumes no capacity, and its reply names none, as the JavaScript client's source says of DAX.
    """

    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        self._run = parts.steps.run_eagerly
        self._copying = asyncio.Lock()  # so that only one batch at a time holds an unfinished reply

    def hit(self, session: DaxSession, call: DaxCall) -> bytes | None:
        """The reply to a GetItem, Query or Scan if it is at hand, and takes only one step."""
        table = self._parts.tables.at_hand(text_of(call.arguments[0]), session.told)
        if table is None:
            return None
        # The commonest call needs no decoded request.
        if call.operation == "GetItem" and call.arguments[2] in _PLAIN_OPTIONS:
            return in_one_step(self._cached(call, table, table.key_of_wire(expect(call.arguments[1], bytes)), ()))
        read = in_one_step(self._read(call, table))
        return None if read is None else in_one_step(self._cached(call, table, read.key, read.paths))

    async def single(self, session: DaxSession, call: DaxCall) -> bytes:
        """Answer a GetItem, Query or Scan from the cache, or else from the table."""
        parts, is_get = self._parts, call.operation == "GetItem"
        table = await parts.tables.get(text_of(call.arguments[0]), session.told)
        read = await self._run(self._read(call, table))
        if read.key is None:
            return (await self._fetch(call, table, read))[0]
        if reply := await self._run(self._cached(call, table, read.key, read.paths)):
            return reply
        parts.counts["item_misses" if is_get else "query_misses"] += 1
        ticket, entry = parts.store.begin_fill(read.key), None
        try:
            reply, entry = await self._fetch(call, table, read)
        finally:
            parts.store.end_fill(read.key, ticket, entry, parts.record_ttl_s if is_get else parts.query_ttl_s)
        return reply

    async def batch(self, session: DaxSession, call: DaxCall) -> bytes:
        """Answer a BatchGetItem. All keys start as `missed`; hits are taken out, and one request fetches the rest."""
        decoder, reads, room = Decoder(), dict[str, _TableRead](), BATCH_BYTES_MAX
        options, _ = await self._run(decoder.options(call.arguments[1]))
        for name, is_strong, projection, keys in requests.batch_reads(call.arguments[0]):
            table = await self._parts.tables.get(name, session.told)
            read = reads[name] = _TableRead(table, is_strong, await self._run(decoder.paths(projection)))
            for key in [read_key(table.schema, key) for key in keys]:
                read.missed[row := table.key_of(key)] = key
                read.copies[row] += 1
            if len(set(keys)) < len(keys):
                raise validation("Provided list of item keys contains duplicates")
        for read in reads.values():
            room = room if read.is_strong else self._take_hits(read, room)
        response = await self._fetch_missed(reads, options) if any(read.missed for read in reads.values()) else {}
        # Every table is listed, because version 1 of the client for Java fails on an empty map.
        unprocessed = {
            name: [wire_key(read.table.schema, key) for key in read.unprocessed] for name, read in reads.items()
        }
        async with self._copying if any(read.paths for read in reads.values()) else nullcontext():
            found = {name: await self._run(read.encoded(self._parts.pace)) for name, read in reads.items()}
        return success([found, unprocessed], results.batch_capacities(response))

    async def transaction(self, session: DaxSession, call: DaxCall) -> bytes:
        """Answer a TransactGetItems from the tables."""
        decoder, encoder, tables, projections, gets = Decoder(), Encoder(), [], [], []
        for name, key, projection in requests.transaction_reads(call.arguments):
            tables.append(await self._parts.tables.get(name, session.told))
            projections.append(await self._run(decoder.paths(projection)))
            gets.append({"Get": {"TableName": name, "Key": read_key(tables[-1].schema, key)}})
        options, _ = await self._run(decoder.options(call.arguments[-1]))
        response = await self._parts.transact(call.operation, options | {"TransactItems": gets}, tables)
        items = [
            await self._run(encoder.item(table.schema, found["Item"], paths)) if "Item" in found else None
            for table, paths, found in zip(tables, projections, response["Responses"], strict=True)
        ]
        await self._parts.lists.keep(encoder.lists)
        return success([items, results.transaction_capacities(response)])

    def _read(self, call: DaxCall, table: KnownTable) -> Steps[_CachedRead]:
        """Decode a call into DynamoDB's request, its projection, and its key in the cache."""
        name, *_, options = call.arguments
        if call.operation == "GetItem":
            request, paths = ({}, ()) if options is None else (yield from Decoder().options(options))
            request["TableName"] = text_of(name)
            key = request["Key"] = read_key(table.schema, expect(call.arguments[1], bytes))
            return _CachedRead(request, paths, None if request.get("ConsistentRead") else table.key_of(key))
        if call.operation == "Query":
            options = ({} if options is None else expect(options, dict)) | {requests.KEY_CONDITION: call.arguments[1]}
        request, paths = yield from Decoder().options(options, table.schema, projects=True)
        request["TableName"] = text_of(name)
        if request.pop("ConsistentRead", False):
            return _CachedRead(request | {"ConsistentRead": True}, paths, None)
        # A query's key is a digest of all that affects its results. A lifetime of 0 turns the query cache off.
        parameters = orjson.dumps(
            [call.operation, request | {"ReturnConsumedCapacity": None}], option=orjson.OPT_SORT_KEYS
        )
        digest = blake2b(parameters + repr(paths).encode(), digest_size=32).digest()
        return _CachedRead(request, paths, (table.name, b"q" + digest) if self._parts.query_ttl_s else None)

    def _cached(self, call: DaxCall, table: KnownTable, key: Key | None, paths: Paths) -> Steps[bytes | None]:
        entry = self._parts.store.get(key, table.id) if key else None
        if entry is None:
            return None
        reply = success((yield from _result(entry, paths, Pace()))) if paths and entry.document else entry.reply
        self._parts.counts["item_hits" if call.operation == "GetItem" else "query_hits"] += 1
        return reply

    async def _fetch(self, call: DaxCall, table: KnownTable, read: _CachedRead) -> tuple[bytes, CacheEntry]:
        """Read from the table. Return the reply for this call, and the entry to cache, which names no capacity."""
        response = await self._parts.backend.call(call.operation, read.request)
        if call.operation == "GetItem":
            entry = await self._parts.entry(table, response.get("Item"))
            result = await self._run(_result(entry, read.paths, Pace()))
            return success(results.with_capacity(result, response)), entry
        encoder = Encoder()
        encoding = encoder.page(table.schema, response, read.paths, of_index="IndexName" in read.request)
        page = await self._run(encoding)
        await self._parts.lists.keep(encoder.lists)
        entry = CacheEntry(table.id, success(page))
        return success(results.with_capacity(page, response)) if "ConsumedCapacity" in response else entry.reply, entry

    def _take_hits(self, read: _TableRead, room: int) -> int:
        """Move cached keys out of `read.missed`, and return how many of the reply's `room` bytes remain."""
        for row, key in list(read.missed.items()):
            entry = self._parts.store.get(row, read.table.id)
            if entry is None:
                self._parts.counts["item_misses"] += 1
                continue
            del read.missed[row]
            if (size := len(entry.reply) * read.copies[row]) > room:
                read.unprocessed.append(key)
            else:
                room -= size
                self._parts.counts["item_hits"] += 1
                read.found += [(key, entry)] * read.copies[row]
        return room

    async def _fetch_missed(self, reads: dict[str, _TableRead], options: dict[str, Any]) -> dict[str, Any]:
        """Read the missed keys in one batch, add the items to `reads` and the cache, and return the response."""
        parts, entries = self._parts, dict[Key, CacheEntry]()
        wanted = {
            name: {"Keys": list(read.missed.values()), "ConsistentRead": read.is_strong}
            for name, read in reads.items()
            if read.missed
        }
        rows = [row for read in reads.values() if not read.is_strong for row in read.missed]
        tickets = {row: parts.store.begin_fill(row) for row in rows}
        try:
            response = await parts.backend.call("BatchGetItem", options | {"RequestItems": wanted})
            for name, read in reads.items():
                for key in response.get("UnprocessedKeys", {}).get(name, {}).get("Keys", ()):
                    read.unprocessed.append(read.missed.pop(read.table.key_of(key)))
                items = {read.table.key_of(item): item for item in response["Responses"].get(name, ())}
                for row, key in read.missed.items():
                    entries[row] = await parts.entry(read.table, items.get(row))
                    read.found += [(key, entries[row])] * read.copies[row]
        finally:
            for row, ticket in tickets.items():
                parts.store.end_fill(row, ticket, entries.get(row), parts.record_ttl_s)
        return response


def _result(entry: CacheEntry, paths: Paths, pace: Pace) -> Steps[dict[int, Any]]:
    """Return the result of a GetItem from a cache entry. Its `document` is the item's JSON, or empty for no item."""
    if not entry.document:
        return {}
    if paths:
        if pace.is_due(len(entry.document) // DOCUMENT_VALUE_BYTES):
            yield
        return {ITEM: (yield from results.projected(load(entry.document), path_tree(paths), pace))}
    # The stored reply is an empty list of error codes, followed by the result.
    reader = cbor.CborReader(size_max=len(entry.reply), count_max=4, depth_max=1)
    reader.feed(entry.reply)
    reader.take()
    return dict(reader.take())
