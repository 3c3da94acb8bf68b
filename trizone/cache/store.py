"""The item cache and the query cache, which share one limit in bytes and one order of eviction. Pure."""

import math
from collections import OrderedDict
from collections.abc import Callable, Iterable
from typing import NamedTuple

type Key = tuple[str, bytes]
"""A table's name, and a row key or the digest of a query."""

ENTRY_OVERHEAD = 500
"""Bytes of the objects around an entry's content."""


class CacheEntry(NamedTuple):
    """A reply that is ready to send. An item also has its JSON, for projections; a missing item has none."""

    table_id: str
    reply: bytes
    document: bytes = b""


class CacheStore:
    """Entries by key. An entry counts only for the table id that it was made for.

    A fill is a read on its way to the cache. It is discarded if anything happened to its key meanwhile. `generation`
    counts the flushes: the result of a write that began before one is not stored.
    """

    def __init__(self, now: Callable[[], float], bytes_max: int) -> None:
        self.bytes = self.evictions = self.generation = 0
        self._now, self._bytes_max = now, bytes_max
        # Each value is (time of expiry, entry). The least recently used comes first.
        self._entries: OrderedDict[Key, tuple[float, CacheEntry]] = OrderedDict()
        self._fills: dict[Key, object] = {}

    def __len__(self) -> int:
        return len(self._entries)

    def get(self, key: Key, table_id: str) -> CacheEntry | None:
        """The entry, unless it has expired or is of an earlier table."""
        found = self._entries.get(key)
        if found is None:
            return None
        if found[0] <= self._now() or found[1].table_id != table_id:
            self._remove(key)
            return None
        self._entries.move_to_end(key)
        return found[1]

    def put(self, key: Key, entry: CacheEntry | None, ttl_s: float) -> None:
        """Replace an entry, or with None remove it. A lifetime of zero has no end."""
        self._fills.pop(key, None)
        self._remove(key)
        if entry is None or _size(key, entry) > self._bytes_max:
            return
        self._entries[key] = (self._now() + ttl_s if ttl_s else math.inf, entry)
        self.bytes += _size(key, entry)
        while self.bytes > self._bytes_max:
            self._remove(next(iter(self._entries)))
            self.evictions += 1

    def begin_fill(self, key: Key) -> object:
        """Note that a read of the table begins, and return the ticket to pass to `end_fill`.

        Overlapping fills of a key share one ticket, so only the first to end counts.
        """
        return self._fills.setdefault(key, object())

    def end_fill(self, key: Key, ticket: object, entry: CacheEntry | None, ttl_s: float) -> None:
        """Store what was read if the ticket still holds. The entry is None if the read failed."""
        if self._fills.get(key) is ticket:
            del self._fills[key]
            if entry is not None:
                self.put(key, entry, ttl_s)

    def discard_fills(self, keys: Iterable[Key]) -> None:
        """Void the tickets of these keys, and keep their entries."""
        for key in keys:
            self._fills.pop(key, None)

    def flush(self) -> None:
        """Remove all entries and void all tickets."""
        self._entries.clear()
        self._fills.clear()
        self.bytes = 0
        self.generation += 1

    def _remove(self, key: Key) -> None:
        if (found := self._entries.pop(key, None)) is not None:
            self.bytes -= _size(key, found[1])


def _size(key: Key, entry: CacheEntry) -> int:
    return ENTRY_OVERHEAD + len(key[1]) + len(entry.reply) + len(entry.document)
