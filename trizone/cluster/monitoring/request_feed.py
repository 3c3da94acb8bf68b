"""A router's latest requests, for `trizone requests`. They are recorded only after a recent poll.

A watcher polls `PATH` followed by the cursors that it holds, joined by dots. Each router finds its own among them, so
that several routers can be watched through one address.
"""

from __future__ import annotations

import re
from collections import deque
from itertools import islice
from typing import Final, Generic, TypeVar

import msgspec

from trizone.cluster.runtime.clock import Clock

PATH: Final = "/trizone/requests/"
RECORDS_MAX: Final = 5_000
CURSORS_MAX: Final = 64
WATCH_SECONDS: Final = 10.0
"""Recording stops this long after the last poll."""
_Record = TypeVar("_Record")


class RequestRecord(msgspec.Struct, frozen=True):
    """One answered request. `time` is in seconds since the epoch."""

    time: float
    operation: str
    table: str
    status: int
    error: str
    message: str
    milliseconds: float
    request_id: str

    def matches(self, table: str | None, *, errors: bool) -> bool:
        """Return whether the request names this table, if one is given, and has failed, if only errors count."""
        names = [name.rpartition(":table/")[2] for name in self.table.split(",")]
        return bool(self.error or not errors) and table in (None, *names)


class FeedPosition(msgspec.Struct, frozen=True):
    """Of a page. `skipped` requests were overwritten; after a `gap` an unknown number was never recorded."""

    feed: str
    next: int
    skipped: int
    gap: bool

    @property
    def cursor(self) -> str:
        """The cursor for the next poll."""
        return f"{self.feed}-{self.next}"


class FeedCursors:
    """A watcher's cursors, by feed, for the routers that answered last. As text, they are the end of a poll's path."""

    def __init__(self) -> None:
        self.by_feed: dict[str, str] = {}

    def __str__(self) -> str:
        return ".".join(self.by_feed.values())

    def advance(self, page: FeedPosition) -> None:
        """Note where the next poll of the page's router begins."""
        self.by_feed.pop(page.feed, None)
        self.by_feed = dict([*self.by_feed.items(), (page.feed, page.cursor)][-CURSORS_MAX:])


class FeedPage(FeedPosition, frozen=True):
    """The requests since a cursor."""

    requests: list[RequestRecord]


class RecordRing(Generic[_Record]):
    """The latest records, up to a total weight. `name` is alphanumeric and differs for each start of each router."""

    def __init__(self, name: str, clock: Clock, weight_max: int = RECORDS_MAX) -> None:
        self.watched = False
        self._name = name
        self._cursor = re.compile(rf"{name}-([0-9]{{1,18}})".encode())
        self._clock = clock
        self._until = 0.0
        self._count = 0
        self._resumed_at = 0
        self._room = weight_max
        self._records: deque[tuple[_Record, int]] = deque()

    def add(self, record: _Record, weight: int = 1) -> None:
        """Record a request. Call it only while `watched`."""
        self._count += 1
        self._records.append((record, weight))
        self._room -= weight
        if self._clock.boottime() > self._until:
            self.watched, self._resumed_at = False, self._count
        while self._records and (self._room < 0 or not self.watched):
            self._room += self._records.popleft()[1]

    def _since(self, cursors: bytes) -> tuple[tuple[str, int, int, bool], list[_Record]]:
        """A `FeedPosition`'s members, and the records after this ring's cursor; none for a watcher without one."""
        self.watched, self._until = True, self._clock.boottime() + WATCH_SECONDS
        found = self._cursor.search(cursors)
        after = min(int(found[1]), self._count) if found else self._count
        records = [record for record, _ in islice(reversed(self._records), self._count - after)][::-1]
        return (self._name, self._count, self._count - after - len(records), after < self._resumed_at), records


class RequestFeed(RecordRing[RequestRecord]):
    """For `trizone requests` and the console."""

    def poll(self, cursors: bytes) -> FeedPage:
        """The requests after this feed's cursor."""
        position, records = self._since(cursors)
        return FeedPage(*position, records)
