"""A router's latest requests, for `trizone requests`. They are recorded only after a recent poll.

A watcher polls `PATH` followed by the cursors that it holds, joined by dots. Each router finds its own among them, so
that several routers can be watched through one address. A *cursor* is the name of one router's feed and the number of
requests that it had recorded. Memory is bounded by *weight*: an ordinary record weighs 1, and a large one more.
"""

import re
from collections import deque
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

import msgspec
from msgspec.structs import replace

from trizone.cluster.runtime.clock import Clock

PATH: Final = "/trizone/requests/"
WATCH_ACTION: Final = "trizone:WatchRequests"
RECORDS_MAX: Final = 5_000
RECORD_LENGTH: Final = 1_000
"""A record counts once more for every so many characters of its texts."""
PART_LENGTH: Final = 300
"""The memory of a part without its texts, in characters."""
ATTEMPTS_LENGTH: Final = 150
"""The same for one `NodeAttempts`."""
CURSORS_MAX: Final = 64
WATCH_SECONDS: Final = 10.0
"""Recording stops this long after the last poll."""
HIDDEN: Final = "Hidden: you may not read this whole table."


class RequestPart(msgspec.Struct):
    """What a request asks of one table. `members` counts its items or statements in a batch or transaction.

    `shape` has the expressions with ? for each value. `keys` and `expression` hold users' data, so they are filled only
    with the setting `capture_values`. `read` and `returned` count items.
    """

    table: str
    table_id: int = 0
    index: str = ""
    members: int = 1
    shape: str = ""
    keys: tuple[str, ...] = ()
    expression: str = ""
    read_units: float = 0.0
    write_units: float = 0.0
    read: int = 0
    returned: int = 0
    is_scan: bool = False
    is_hidden: bool = False

    @property
    def source(self) -> str:
        """The table, or "table/index"."""
        return f"{self.table}/{self.index}" if self.index else self.table

    def hidden(self) -> RequestPart:
        """Return the part for a watcher who may not read the table. Attribute names are data too."""
        return replace(self, shape="", keys=(), expression="", read=0, returned=0, is_hidden=True)


class NodeAttempts(msgspec.Struct, frozen=True):
    """A request's `count` attempts at one partition and node that had the same outcome, and their total time."""

    table: str
    partition: int
    node: str
    outcome: str
    count: int
    milliseconds: float

    def __str__(self) -> str:
        place = f"{self.table} partition {self.partition}" + (f" on {self.node}" if self.node else "")
        times = f" {self.count:,} times" if self.count > 1 else ""
        return f"{place.strip()}: {self.outcome}{times}, {self.milliseconds:,.1f} ms"


class RequestTiming(msgspec.Struct, frozen=True):
    """Where a request's time went. The members add up to its duration, except `node_work_ms`.

    `nodes_ms` and `backoff_ms` are those of its longest call: the waits for nodes, and the pauses between attempts.
    `node_work_ms` is the part of `nodes_ms` that the answering node reports. `held_ms` is a wait on purpose. `other_ms`
    has further calls, waits for auto-admin, indexes or other regions, and the router's own work.
    """

    queue_ms: float = 0.0
    nodes_ms: float = 0.0
    node_work_ms: float = 0.0
    backoff_ms: float = 0.0
    held_ms: float = 0.0
    other_ms: float = 0.0

    def __str__(self) -> str:
        work = f" ({self.node_work_ms:,.0f} ms inside the node)" if self.node_work_ms else ""
        shares = {
            "in the router's queue": self.queue_ms,
            f"waiting for nodes{work}": self.nodes_ms,
            "between retries": self.backoff_ms,
            "held on purpose": self.held_ms,
            "elsewhere": self.other_ms,
        }
        return ", ".join(f"{each:,.1f} ms {name}" for name, each in shares.items() if each) or "0 ms"


class RequestRecord(msgspec.Struct, frozen=True):
    """One answered request. `time` is in seconds since the epoch.

    `attempt` is the SDK's number, or 0 if it sent none. `faults` are the kinds of the injected faults that hit it.
    Only a slow or failed request has `timing` and `nodes`, whose limit leaves out `attempts_omitted`. Units are counted
    only while somebody watches (`has_units`). The client that collects kept requests fills in their `router`.
    """

    time: float
    operation: str
    table: str
    status: int
    error: str
    message: str
    milliseconds: float
    request_id: str
    attempt: int = 0
    faults: tuple[str, ...] = ()
    parts: tuple[RequestPart, ...] = ()
    has_units: bool = True
    user: str = ""
    is_slow: bool = False
    replans: int = 0
    timing: RequestTiming | None = None
    nodes: tuple[NodeAttempts, ...] = ()
    attempts_omitted: int = 0
    router: str = ""

    @property
    def weight(self) -> int:
        """The number of ordinary records that take as much memory."""
        texts = (text for each in self.parts for text in (each.source, each.shape, each.expression, *each.keys))
        fixed = PART_LENGTH * len(self.parts) + ATTEMPTS_LENGTH * len(self.nodes)
        return 1 + (fixed + len(self.table) + len(self.message) + sum(map(len, texts))) // RECORD_LENGTH

    def restricted(self, may_read: Callable[[int], bool]) -> RequestRecord:
        """Return the record for a watcher who may read only some tables, by id. A message may quote any value."""
        parts = tuple(each if may_read(each.table_id) else each.hidden() for each in self.parts)
        # Without parts the tables are unknown, so the message is hidden too.
        is_readable = parts and not any(each.is_hidden for each in parts)
        return self if is_readable else replace(self, parts=parts, message="")

    def without_data(self) -> RequestRecord:
        """Return the record without anything that may quote an item: keys, expressions and the error's message."""
        return self.restricted(lambda _: False)

    def details(self) -> list[str]:
        """Return lines for people: who sent it, the attempt and faults, what it asked of each table, and its time."""
        lines = [f"{name} {text}" for name, text in (("user", self.user), ("router", self.router)) if text]
        lines += [f"attempt {self.attempt}"] if self.attempt > 1 else []
        lines += [f"injected fault: {kind}" for kind in self.faults]
        for part in self.parts:
            counts = f", {part.returned:,} of {part.read:,} items returned" if part.read else ""
            units = units_text(part.read_units, part.write_units) or "no units"
            lines.append(f"{part.source}: {units}{counts}" if self.has_units else f"{part.source}:")
            lines += [f"  key {key}" for key in part.keys]
            lines += [f"  and {part.members - len(part.keys)} more"] if 0 < len(part.keys) < part.members else []
            lines += [f"  {text}"] if (text := HIDDEN if part.is_hidden else part.expression or part.shape) else []
        lines += [f"time: {self.timing}"] if self.timing else []
        lines += map(str, self.nodes)
        lines += [f"and {self.attempts_omitted:,} more attempts"] if self.attempts_omitted else []
        return lines

    def matches(self, table: str | None, *, errors: bool) -> bool:
        """Return whether the request names this table, if one is given, and has failed, if only errors count."""
        names = [name.rpartition(":table/")[2] for name in self.table.split(",")]
        names += (each.table for each in self.parts)  # `table` is cut short
        return bool(self.error or not errors) and table in (None, *names)


def units_text(read: float, write: float) -> str:
    """Format capacity units, such as "0.5 RCU". The text is empty for none."""
    pairs = ((read, "RCU"), (write, "WCU"))
    return ", ".join(f"{f'{units:,.1f}'.removesuffix('.0')} {name}" for units, name in pairs if units)


class FeedPosition(msgspec.Struct, frozen=True):
    """Where a page ends. `skipped` requests were overwritten; after a `gap` an unknown number was never recorded."""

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
    captures_values: bool = False


class BoundedRecords[Record]:
    """The latest records, up to a total weight. It iterates from the oldest."""

    def __init__(self, weight_max: int) -> None:
        self._weight_max, self._weight = weight_max, 0
        self._records: deque[tuple[Record, int]] = deque()

    def __iter__(self) -> Iterator[Record]:
        return (record for record, _ in self._records)

    def add(self, record: Record, weight: int = 1) -> None:
        """Append a record, and drop the oldest until the rest fit."""
        self._records.append((record, weight))
        self._weight += weight
        while self._weight > self._weight_max:
            self._weight -= self._records.popleft()[1]

    def newest(self, count: int) -> list[Record]:
        """Return the last `count` records, or all if there are fewer."""
        return [record for record, _ in islice(reversed(self._records), count)][::-1]

    def clear(self) -> None:
        """Drop all records."""
        self._records.clear()
        self._weight = 0


class RecordRing[Record]:
    """The latest records, up to a total weight. `name` is alphanumeric and differs for each start of each router."""

    def __init__(self, name: str, clock: Clock, weight_max: int = RECORDS_MAX) -> None:
        self.watched = False
        self._name = name
        self._cursor = re.compile(rf"{name}-([0-9]{{1,18}})".encode())
        self._clock = clock
        self._until = 0.0
        self._count = 0
        self._resumed_at = 0  # `_count` when recording last stopped; an earlier cursor has a gap
        self._records = BoundedRecords[Record](weight_max)

    def add(self, record: Record, weight: int = 1) -> None:
        """Record a request. Call it only while `watched`. If the last poll is too old, stop and drop all records."""
        self._count += 1
        self._records.add(record, weight)
        if self._clock.boottime() > self._until:
            self.watched, self._resumed_at = False, self._count
        if not self.watched:
            self._records.clear()

    def _since(self, cursors: bytes) -> tuple[tuple[str, int, int, bool], list[Record]]:
        """Serve a poll, which turns recording on for `WATCH_SECONDS`.

        Return a `FeedPosition`'s members (feed, next, skipped, gap), and the records after this ring's cursor. A
        watcher without one gets none.
        """
        self.watched, self._until = True, self._clock.boottime() + WATCH_SECONDS
        found = self._cursor.search(cursors)
        after = min(int(found[1]), self._count) if found else self._count
        records = self._records.newest(self._count - after)
        return (self._name, self._count, self._count - after - len(records), after < self._resumed_at), records


class RequestFeed(RecordRing[RequestRecord]):
    """A router's ring of answered requests, for `trizone requests` and the console."""

    def __init__(self, name: str, clock: Clock, *, captures_values: bool = False) -> None:
        super().__init__(name, clock)
        self.captures_values = captures_values

    def poll(self, cursors: bytes, may_read: Callable[[int], bool] | None = None) -> FeedPage:
        """Return the requests after this feed's cursor. `may_read` is None if the watcher may read every table."""
        position, records = self._since(cursors)
        shown = [each.restricted(may_read) for each in records] if may_read else records
        return FeedPage(*position, shown, self.captures_values)
