"""A router's latest requests, for `trizone requests`. They are recorded only after a recent poll.

A watcher polls `PATH` followed by the cursors that it holds, joined by dots. Each router finds its own among them, so
that several routers can be watched through one address.
"""

from __future__ import annotations

import re
from collections import deque
from itertools import islice
from typing import Final

import msgspec

from trizone.cluster.runtime.clock import Clock

PATH: Final = "/trizone/requests/"
RECORDS_MAX: Final = 5_000
WATCH_SECONDS: Final = 10.0
"""Recording stops this long after the last poll."""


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


class FeedPage(msgspec.Struct, frozen=True):
    """The requests since a cursor. `skipped` were overwritten; after a `gap` an unknown number was never recorded."""

    feed: str
    next: int
    skipped: int
    gap: bool
    requests: list[RequestRecord]

    @property
    def cursor(self) -> str:
        """The cursor for the next poll."""
        return f"{self.feed}-{self.next}"


class RequestFeed:
    """A ring of records. `name` is alphanumeric and differs for each start of each router."""

    def __init__(self, name: str, clock: Clock) -> None:
        self.watched = False
        self._name = name
        self._cursor = re.compile(rf"{name}-([0-9]{{1,18}})".encode())
        self._clock = clock
        self._until = 0.0
        self._count = 0
        self._resumed_at = 0
        self._records: deque[RequestRecord] = deque(maxlen=RECORDS_MAX)

    def add(self, record: RequestRecord) -> None:
        """Record a request. Call it only while `watched`."""
        self._count += 1
        self._records.append(record)
        if self._clock.boottime() > self._until:
            self.watched, self._resumed_at = False, self._count
            self._records.clear()

    def poll(self, cursors: bytes) -> FeedPage:
        """The requests after this feed's cursor; none for a watcher that has no cursor yet."""
        self.watched, self._until = True, self._clock.boottime() + WATCH_SECONDS
        found = self._cursor.search(cursors)
        after = min(int(found[1]), self._count) if found else self._count
        records = list(islice(reversed(self._records), self._count - after))[::-1]
        return FeedPage(self._name, self._count, self._count - after - len(records), after < self._resumed_at, records)
