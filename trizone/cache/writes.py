"""The writing operations: first the table, then the item cache, then the reply. None touches the query cache.

`DaxCache` passes the calls of DAX clients here; a call's last argument is its options. Every write runs within
`_writing`, which locks its items and updates their entries afterwards. A transaction does not return the new items, so
a delayed *refresh* reads them. `store.generation` counts flushes: nothing that began before a flush may be cached after
it.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any, NamedTuple

from trizone.api.large_values import sized_item_in_steps
from trizone.cache.clock import CacheClock
from trizone.cache.locks import Locks
from trizone.cache.reads import Parts
from trizone.cache.session import DaxSession
from trizone.cache.store import CacheEntry, Key
from trizone.cache.tables import KnownTable
from trizone.cache.wire import requests, results
from trizone.cache.wire.calls import DaxCall
from trizone.cache.wire.cbor import expect, text_of
from trizone.cache.wire.keys import read_key, wire_key
from trizone.cache.wire.requests import Action, Decoder
from trizone.cache.wire.results import FINAL, DaxError, Encoder, success
from trizone.cluster.runtime.steps import Steps
from trizone.cluster.runtime.tasks import start, stop
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.values import Item

REFRESHES_MAX = 256
"""Transactions whose items wait for their refresh. The items of further ones are evicted instead."""


class _Target(NamedTuple):
    """The item that a write changes. `key` has its key attributes, and `row` is its key in the cache."""

    table: KnownTable
    key: Item
    row: Key


class Writes:
    """The writes of one item take turns, so the cache sees them in the order in which the table does."""

    def __init__(self, parts: Parts, clock: CacheClock, refresh_delay_s: float) -> None:
        self._parts, self._clock, self._refresh_delay_s = parts, clock, refresh_delay_s
        self._run = parts.steps.run_eagerly
        self._locks: Locks[Key] = Locks()
        self._refreshes: set[asyncio.Task[Any]] = set()

    async def single(self, session: DaxSession, call: DaxCall) -> bytes:
        """Run a PutItem, UpdateItem or DeleteItem, and cache the item that results."""
        name, key, *values, options = call.arguments
        kind = call.operation.removesuffix("Item")
        action = Action(kind, text_of(name), expect(key, bytes), values[0] if values else None, options)
        ((target, request),) = await self._decoded(session, [action])
        returns = request.get("ReturnValues", "NONE")
        # The cache needs the new item even if the client does not.
        if kind == "Update" and returns == "NONE":
            request["ReturnValues"] = "ALL_NEW"
        async with self._writing([target], session) as entries:
            response = await self._parts.backend.call(call.operation, request)
            with suppress(ApiError):  # the write stands, and its item is evicted
                item = await (
                    self._updated(target, request, response) if kind == "Update" else self._run(_put(request))
                )
                entries[target.row] = await self._parts.entry(target.table, item)
        encoder = Encoder()
        return await self._reply(encoder, await self._run(encoder.written(target.table.schema, response, returns)))

    async def batch(self, session: DaxSession, call: DaxCall) -> bytes:
        """Run a BatchWriteItem. Processed items are cached, and unprocessed ones are evicted."""
        actions = requests.batch_writes(call.arguments[0])
        writes, tables = await self._decoded(session, actions), dict[str, KnownTable]()
        options, _ = await self._run(Decoder().options(call.arguments[1]))
        request: dict[str, Any] = options | {"RequestItems": {}}
        for action, (target, write) in zip(actions, writes, strict=True):
            tables[write.pop("TableName")] = target.table
            request["RequestItems"].setdefault(action.table, []).append({f"{action.kind}Request": write})
        encoder, unprocessed = Encoder(), dict[str, list[bytes | None]]()
        async with self._writing([target for target, _ in writes], session, is_atomic=False) as entries:
            response = await self._parts.backend.call(call.operation, request)
            left = {
                tables[name].key_of(await self._run(_canonical(write.get("Item") or write["Key"])))
                for name, wrapped in response.get("UnprocessedItems", {}).items()
                for (write,) in map(dict.values, wrapped)
            }
            for action, (target, write) in zip(actions, writes, strict=True):
                item = await self._run(_put(write))
                if target.row in left:
                    # The values include the key, because AWS's clients drop the key of an unprocessed put.
                    key = wire_key(target.table.schema, target.key)
                    values = await self._run(encoder.values((), item)) if item else None
                    unprocessed.setdefault(action.table, []).extend([key, values])
                else:
                    with suppress(ApiError):
                        entries[target.row] = await self._parts.entry(target.table, item)
        return await self._reply(
            encoder, unprocessed, results.batch_capacities(response), results.metrics_by_table(response)
        )

    async def transaction(self, session: DaxSession, call: DaxCall) -> bytes:
        """TransactWriteItems. As in DAX, the cache keeps the old items until a refresh after the reply."""
        actions, store = requests.transaction_writes(call.arguments), self._parts.store
        writes = await self._decoded(session, actions)
        members = [{action.kind: write} for action, (_, write) in zip(actions, writes, strict=True)]
        options, _ = await self._run(Decoder().options(call.arguments[-1]))
        request = options | {"TransactItems": members}
        changed = [each for action, (each, _) in zip(actions, writes, strict=True) if action.kind != "ConditionCheck"]
        generation = store.generation
        async with self._writing(changed, session) as entries:
            response = await self._parts.transact(call.operation, request, [target.table for target, _ in writes])
            if changed and len(self._refreshes) < REFRESHES_MAX:
                # Keep reads that are in flight from caching their results, and `_writing` from evicting the old
                # entries.
                store.discard_fills(entries)
                entries.clear()
                due = self._clock.time() + self._refresh_delay_s
                refresh = start(lambda: self._refresh(changed, generation, due))
                self._refreshes.add(refresh)
                refresh.add_done_callback(self._refreshes.discard)
        return success([[], results.transaction_capacities(response), results.metrics_by_table(response)])

    async def close(self) -> None:
        """Abandon the refreshes."""
        await stop(*self._refreshes)

    async def _decoded(self, session: DaxSession, actions: list[Action]) -> list[tuple[_Target, dict[str, Any]]]:
        """Return each action's target and its request in DynamoDB's JSON."""
        decoder, writes = Decoder(), []
        for action in actions:
            table = await self._parts.tables.get(action.table, session.told)
            key = read_key(table.schema, action.key)
            request, _ = await self._run(decoder.options(action.options))
            request["TableName"] = action.table
            if action.kind == "Put":
                list_id, values = await self._run(decoder.values(action.values))
                request["Item"] = await self._run(decoder.item(key, await self._parts.lists.names(list_id), values))
            else:
                request["Key"] = key
            if action.returns_old:
                request["ReturnValuesOnConditionCheckFailure"] = "ALL_OLD"
            writes.append((_Target(table, key, table.key_of(key)), request))
        return writes

    @asynccontextmanager
    async def _writing(
        self, targets: Sequence[_Target], session: DaxSession | None = None, *, is_atomic: bool = True
    ) -> AsyncIterator[dict[Key, CacheEntry | None]]:
        """Hold the items, and yield their new entries to fill in. Those left None are evicted.

        If an atomic write is refused, nothing has changed and the old entries stay. Raises ApiError if the client of
        `session` has gone before its turn, since its write could replace a newer one.
        """
        store = self._parts.store
        entries: dict[Key, CacheEntry | None] = {target.row: None for target in targets}
        async with self._locks.holding(entries):
            if session is not None and session.has_left:
                raise unavailable("The client has closed the connection")
            generation = store.generation
            try:
                yield entries
            except ApiError as error:
                if is_atomic and error.status < 500 and error.type != "TransactionInProgressException":
                    entries.clear()
                raise
            finally:
                for row, entry in entries.items():
                    store.put(row, entry if store.generation == generation else None, self._parts.record_ttl_s)

    async def _updated(self, target: _Target, request: dict[str, Any], response: dict[str, Any]) -> Item | None:
        """Return the item after an update: from the response if that has all of it, or else by a consistent read."""
        if request["ReturnValues"] == "ALL_NEW":
            return response.get("Attributes")
        read = {"TableName": request["TableName"], "Key": target.key, "ConsistentRead": True}
        return (await self._parts.backend.call("GetItem", read)).get("Item")

    async def _refresh(self, targets: list[_Target], generation: int, due: float) -> None:
        """At the time `due`, read a transaction's items into the cache. Evict them if that fails."""
        await self._clock.until(due)
        gets = [{"Get": {"TableName": target.table.name, "Key": target.key}} for target in targets]
        try:
            async with self._writing(targets, is_atomic=False) as entries:
                if self._parts.store.generation == generation:
                    response = await self._parts.backend.call("TransactGetItems", {"TransactItems": gets})
                    for target, found in zip(targets, response["Responses"], strict=True):
                        entries[target.row] = await self._parts.entry(target.table, found.get("Item"))
        except ApiError:  # also when it got no turn
            for target in targets:
                self._parts.store.put(target.row, None, 0)

    async def _reply(self, encoder: Encoder, *values: Any) -> bytes:
        """Store the lists of attribute names that the reply refers to by id, and return the reply.

        If that fails, the `FINAL` codes keep the client from repeating the write.
        """
        try:
            await self._parts.lists.keep(encoder.lists)
        except ApiError as error:
            lost = ApiError("ReplyLostException", f"The write ran, but its reply cannot be sent: {error.message}")
            raise DaxError(lost, codes=FINAL) from None
        return success(*values)


def _put(write: dict[str, Any]) -> Steps[Item | None]:
    """Return what a put or a delete leaves in the table."""
    return (yield from _canonical(write["Item"])) if "Item" in write else None


def _canonical(item: Item) -> Steps[Item]:
    canonical, _ = yield from sized_item_in_steps(item)
    return canonical
