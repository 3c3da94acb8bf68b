"""One DAX node without its sockets: it answers calls, and has the controls that tests use.

Each `DaxConnection` first tries `hit`, which needs no task, and otherwise awaits `answer`. There are two caches in one
store: one for items, and one for the results of queries and scans. DAX's protocol sends keys without names or types,
and replaces an item's attribute names with the id of their list. Clients look these up with the Define calls.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from typing import Protocol

import msgspec

from trizone.cache.clock import CacheClock
from trizone.cache.locks import taking_turn
from trizone.cache.name_lists import NameLists
from trizone.cache.ports import Announced, Backend
from trizone.cache.reads import Parts, Reads
from trizone.cache.session import DaxSession
from trizone.cache.store import CacheStore
from trizone.cache.tables import KnownTables
from trizone.cache.wire.calls import DaxCall
from trizone.cache.wire.cbor import expect, text_of
from trizone.cache.wire.requests import attribute_names
from trizone.cache.wire.results import success
from trizone.cache.wire.values import list_id
from trizone.cache.writes import Writes
from trizone.cluster.runtime.step_runner import StepRunner
from trizone.dynamo.errors import ApiError, validation

LARGE_CALL_BYTES = 16 << 10
LARGE_CALLS_MAX = 8
"""How many large calls run at once. Others wait undecoded, since decoding can turn one byte into about 200."""

_CACHED = frozenset(("GetItem", "Query", "Scan"))
_LEADER = 1


class Statistics(msgspec.Struct, frozen=True):
    """Counts since the start, and current sizes. A batch counts a hit or a miss for each key."""

    item_hits: int = 0
    item_misses: int = 0
    query_hits: int = 0
    query_misses: int = 0
    evictions: int = 0
    entries: int = 0
    bytes: int = 0
    connections: int = 0
    requests: dict[str, int] = {}
    errors: dict[str, int] = {}


class Connection(Protocol):
    """What the cache needs of a connection."""

    async def close(self) -> None:
        """End it, and the call that it is working on."""


class DaxCache:
    """Dispatches calls to the reads and writes, and counts them.

    `advance` moves the clock by which entries expire and are refreshed. Cached permissions and key schemas follow `now`
    alone.
    """

    def __init__(
        self,
        backend: Backend,
        now: Callable[[], float],
        steps: StepRunner,
        *,
        bytes_max: int,
        record_ttl_s: float,
        query_ttl_s: float,
        refresh_delay_s: float,
    ) -> None:
        self.backend, self.now = backend, now
        self.connections: set[Connection] = set()
        self.buffered = 0
        """Bytes of requests and replies that the connections hold."""
        self.errors: Counter[str] = Counter()
        self._requests: Counter[str] = Counter()
        self._large_calls = asyncio.Semaphore(LARGE_CALLS_MAX)
        self._clock = CacheClock(now)
        store = CacheStore(self._clock.time, bytes_max)
        lists, tables = NameLists(backend), KnownTables(backend, now)
        self._parts = Parts(backend, store, lists, tables, steps, record_ttl_s, query_ttl_s)
        self._reads, self._writes = Reads(self._parts), Writes(self._parts, self._clock, refresh_delay_s)
        self._methods: dict[str, Callable[[DaxSession, DaxCall], Awaitable[bytes]]] = {
            **dict.fromkeys(_CACHED, self._reads.single),
            **dict.fromkeys(("PutItem", "UpdateItem", "DeleteItem"), self._writes.single),
            "BatchGetItem": self._reads.batch,
            "BatchWriteItem": self._writes.batch,
            "TransactGetItems": self._reads.transaction,
            "TransactWriteItems": self._writes.transaction,
            "DefineKeySchema": self._key_schema,
            "DefineAttributeListId": self._id_of_list,
            "DefineAttributeList": self._list_of_id,
        }

    def flush(self) -> None:
        """Empty both caches. The lists of names stay, since clients keep their ids."""
        self._parts.store.flush()
        self._parts.tables.doubt()

    def advance(self, seconds: float) -> None:
        """Move the cache's clock forward."""
        self._clock.advance(seconds)

    def statistics(self) -> Statistics:
        """The counts as they are now."""
        store, counts = self._parts.store, self._parts.counts
        return Statistics(
            item_hits=counts["item_hits"],
            item_misses=counts["item_misses"],
            query_hits=counts["query_hits"],
            query_misses=counts["query_misses"],
            evictions=store.evictions,
            entries=len(store),
            bytes=store.bytes,
            connections=len(self.connections),
            requests=dict(self._requests),
            errors=dict(self.errors),
        )

    async def close(self) -> None:
        """End all connections and all work."""
        await asyncio.gather(*[connection.close() for connection in self.connections])
        await self._writes.close()

    def hit(self, session: DaxSession, call: DaxCall) -> bytes | None:
        """Return the cached reply, or None if the call must go through `answer`, which also reports any error."""
        if call.operation not in _CACHED or not session.may(call.operation):
            return None
        try:
            reply = self._reads.hit(session, call)
        except ApiError:
            return None
        if reply is not None:
            self._requests[call.operation] += 1
        return reply

    async def answer(self, session: DaxSession, call: DaxCall, node: Callable[[], Announced]) -> bytes:
        """Authorize and run a call, and return the reply. Raises ApiError or WireError.

        `node` returns the address to announce to a client that discovers the cluster's nodes.
        """
        self._requests[call.operation] += 1
        await session.authorize(call)
        if call.operation == "Endpoints":
            host, address, port, zone = node()
            # The reply lists this node alone, as the leader, in a map whose keys are the fields' numbers.
            return success([dict(enumerate([1, host, address, port, _LEADER, zone, 1]))])
        try:
            async with taking_turn(self._large_calls) if _size(call.arguments) > LARGE_CALL_BYTES else nullcontext():
                return await self._methods[call.operation](session, call)
        except ApiError as error:
            if error.type == "ResourceNotFoundException":
                # A table may have been deleted, so describe each one again before its next use.
                self._parts.tables.doubt()
            raise

    async def _key_schema(self, session: DaxSession, call: DaxCall) -> bytes:
        """Reply with a table's key schema. `session.told` notes that this connection knows the current one."""
        return success(dict(await self._parts.tables.tell(text_of(call.arguments[0]), session.told)))

    async def _id_of_list(self, _session: DaxSession, call: DaxCall) -> bytes:
        """Store a list of attribute names durably, and reply with its id."""
        names = attribute_names(call.arguments[0])
        if len(set(names)) < len(names) or "" in names:
            raise validation("One or more parameter values were invalid: An attribute name is empty or repeated")
        await self._parts.lists.keep({names: list_id(names)})
        return success(list_id(names))

    async def _list_of_id(self, _session: DaxSession, call: DaxCall) -> bytes:
        return success(await self._parts.lists.names(expect(call.arguments[0], int)))


def _size(value: object) -> int:
    """Return the total length of the byte strings within a value, which hold the items and expressions."""
    if isinstance(value, dict | list):
        return sum(map(_size, value.values() if isinstance(value, dict) else value))
    return len(value) if isinstance(value, bytes) else 0
