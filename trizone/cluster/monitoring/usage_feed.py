"""Records in a router what each request read and wrote, for `trizone design advise`.

It works like the feed of request_feed.py. A client polls `PATH` with cursors that say what it has seen, and the router
records into a bounded ring only while this feed is `watched`, that is, shortly after a poll.
Units are DynamoDB's capacity units.
"""

from collections.abc import Sequence
from typing import Final, Literal

import msgspec

from trizone.cluster.monitoring import request_feed
from trizone.cluster.monitoring.request_feed import FeedPosition, RecordRing
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item

PATH: Final = request_feed.PATH + "usage."
WEIGHT_MAX: Final = 40_000
"""The ring's capacity. A request weighs 1, and so does each of its tables and keys. Each takes about a kilobyte."""
type AccessKind = Literal["get", "query", "scan", "write"]


class KeyAccess(msgspec.Struct, omit_defaults=True):
    """The units that a request took from one partition key of a table, or of a global `index`."""

    index: str
    hash: bytes
    key: Item
    """The key attributes, with long values shortened."""
    units: float
    added: int = 0
    """The bytes of a new item."""
    row: bytes = b""
    """A digest of the item's whole key."""
    ids: dict[str, int] = {}
    """Of a put: checksums of the attributes that look like ids and are not part of the key."""
    replaced: bool = False
    """A put without a condition has replaced an item."""


class TableAccess(msgspec.Struct, omit_defaults=True):
    """One request's use of one table or index. `table` is an id. `units` are by index, and "" is the table."""

    operation: str
    table: int
    kind: AccessKind
    index: str = ""
    condition: str = ""
    """The key condition and the filter, without values."""
    equalities: list[str] = []
    """The attributes that a Scan's filter fixes."""
    continues: bool = False
    """It is a later page or segment of a read."""
    is_whole: bool = False
    """A Query has neither a limit nor a range."""
    read: int = 0
    returned: int = 0
    units: dict[str, float] = {}
    appends: list[str] = []
    """The attributes to which an update appends."""
    created: int = 0
    removed: int = 0
    grown: int = 0
    """The net growth of the items in bytes. `read`, `returned`, `created` and `removed` count items."""
    keys: list[KeyAccess] = []


class UsageRecord(msgspec.Struct, frozen=True):
    """A read or write of items. It has no `accesses` if it was refused. `time` is in seconds since the epoch."""

    time: float
    accesses: list[TableAccess]


class UsagePage(FeedPosition, frozen=True):
    """The requests since a cursor, with their tables as they were then."""

    time: float = 0.0
    usage: list[UsageRecord] = msgspec.field(default_factory=list)
    tables: Sequence[Table] = ()


class UsageFeed(RecordRing[tuple[UsageRecord, Sequence[Table]]]):
    """A router's latest usage records, each with the definitions of its tables."""

    def __init__(self, name: str, clock: Clock) -> None:
        super().__init__(name, clock, WEIGHT_MAX)

    def record(self, record: UsageRecord, tables: Sequence[Table]) -> None:
        """Record a request. Call it only while `watched`."""
        self.add((record, tables), 1 + sum(1 + len(each.keys) for each in record.accesses))

    def poll(self, cursors: bytes) -> UsagePage:
        """The requests after this feed's cursor."""
        position, records = self._since(cursors)
        tables = {table.id: table for _, named in records for table in named}
        usage = [record for record, _ in records]
        return UsagePage(*position, self._clock.wall(), usage, list(map(_schema, tables.values())))


def _schema(table: Table) -> Table:
    """Return the part of the definition that a watcher gets: no policies, tags or encryption keys."""
    return Table(
        *(table.id, table.name, 0, table.attribute_types, table.keys, table.created),
        billing=table.billing,
        throughput=table.throughput,
        local_indexes=table.local_indexes,
        global_indexes=table.global_indexes,
        ttl_attribute=table.ttl_attribute,
        table_class=table.table_class,
    )
