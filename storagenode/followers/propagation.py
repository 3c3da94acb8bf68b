"""Propagates changes from the partitions that this node leads to their global indexes.

This module reads, sends and checkpoints. `index_feed` decides the order and explains why a leader change loses and
duplicates nothing. An applied entry, a reply or a role change wakes a partition. Changes that arrive during a request
are batched into the next one.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import Any, NamedTuple, Protocol

from trizone.cluster.clock import Clock
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import Executor as RequestExecutor
from trizone.cluster.topology import Topology
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.change import ChangeRow, Touch, decode_change
from trizone.dynamo.codec import CorruptItem
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import next_key
from trizone.dynamo.table import Table
from trizone.storagenode.followers.index_feed import FedBatch, FedRow, IndexFeed, images_of
from trizone.storagenode.followers.index_waits import IndexWaits
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.requests import Responder
from trizone.storagenode.state.change_readers import ChangeReaders, index_reader
from trizone.storagenode.state.index_commands import encode_read, encode_touch
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import Store

SLICE_ITEMS = 128
"""Changed or backfilled items processed in one slice: about 5 ms."""
TOUCHED_ROWS = 128
"""Items covered by one backfill entry."""
FILL_WAITING_ROWS_MAX = 1_000
"""The backfill pauses while more rows than this are queued, to leave room for writes."""
NOTE_ROWS = 2_000
NOTE_SECONDS = 5.0
"""Progress is checkpointed after this many rows or seconds, which bounds what a new leader resends."""
REFRESH_SECONDS = 0.05
PAUSE_SECONDS = 0.1
"""Delay before retrying a failed request or rereading damaged rows."""

_log = logging.getLogger(__name__)


class PropagationHost(Protocol):
    """What propagation needs of its node."""

    clock: Clock

    @property
    def topology(self) -> Topology:
        """The newest view of catalog and map."""
        ...

    def hosted_all(self) -> Iterator[HostedReplica]:
        """Every replica on this node."""
        ...

    def start_work(self, work: Coroutine[Any, Any, None]) -> object:
        """Run `work` in the background; its failure stops the node."""
        ...

    def report_soon(self) -> None:
        """Report to auto-admin without waiting for the next interval."""
        ...

    async def breathe(self) -> None:
        """Yield to the event loop."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Sleep for the given number of seconds."""
        ...


class NodeCatalog:
    """The node's view of the catalog, for the executor of its requests."""

    def __init__(self, host: PropagationHost) -> None:
        self._host = host

    @property
    def topology(self) -> Topology:
        """The newest view."""
        return self._host.topology

    async def refresh(self) -> None:
        """Wait briefly for the next change that auto-admin pushes."""
        await self._host.sleep(REFRESH_SECONDS)


class IndexLag(NamedTuple):
    """How far an index is behind one partition of its table."""

    partition: int
    table_name: str
    index_name: str
    seconds: float
    rows: int


@dataclass(slots=True, eq=False)
class _Source:
    """A partition in one term of this node's leadership."""

    epoch: int
    schema: Table
    began_at: int
    """The applied position when the term's feeds began."""
    waits: IndexWaits = field(default_factory=IndexWaits)
    feeds: dict[int, IndexFeed] = field(default_factory=dict)
    noted_at: int = 0
    """Position of the last checkpoint entry."""
    noted_rows: int = 0
    """Rows acknowledged as of that checkpoint."""
    touched_at: dict[int, int] = field(default_factory=dict)
    """Position of the last touch, by index."""
    filled: frozenset[int] = frozenset()

    @property
    def taken_rows(self) -> int:
        """Rows that the indexes have acknowledged."""
        return sum(feed.taken_rows for feed in self.feeds.values())


class Propagation:
    """All feeds of a node."""

    def __init__(self, host: PropagationHost, requests: RequestExecutor) -> None:
        self._host = host
        self._requests = requests
        self._sources: dict[HostedReplica, _Source] = {}
        self._woken: dict[HostedReplica, None] = {}
        self._resting: dict[HostedReplica, None] = {}
        self._wake = asyncio.Event()

    def wake(self, hosted: HostedReplica) -> None:
        """Schedule the partition after an apply, a reply or a role change."""
        self._woken[hosted] = None
        self._wake.set()

    def wake_all(self) -> None:
        """Schedule all partitions, because an index's location may have become known."""
        for hosted in self._sources:
            self.wake(hosted)

    async def run(self) -> None:
        """Feed indexes until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            woken, self._woken = self._woken, {}
            for hosted in woken:
                try:
                    if self.advance(hosted):
                        self.wake(hosted)
                except CorruptItem as error:
                    _log.error("partition %d cannot feed its indexes: %s", hosted.partition_id, error)
                    self._wake_later(hosted)
                await self._host.breathe()

    def stop(self) -> None:
        """Ignore all further replies."""
        self._sources.clear()

    async def run_notes(self) -> None:
        """Checkpoint progress periodically, until cancelled."""
        while True:
            await self._host.sleep(NOTE_SECONDS)
            for hosted in list(self._sources):
                self.note(hosted)
                await self._host.breathe()

    def await_index(self, hosted: HostedReplica, wait: storage_pb2.IndexWait, responder: Responder) -> None:
        """Reply when the index has the partition's writes. The replica leads and has applied all that it answered."""
        source = self._source(hosted)
        if source is None:
            if hosted.partition.readers.fills:
                responder.refuse(hosted.not_serving())
            else:  # the index was deleted
                responder.statistics(storage_pb2.StatisticsReply())
            return
        # The previous leader's cursor may have passed a change whose replacement only this leader delivers.
        position = max(wait.position or hosted.partition.applied.position, source.began_at)
        source.waits.add(wait.index_table, position, wait.wait_ms / 1000, responder)
        self.wake(hosted)

    # --- for reports and metrics ---

    def filled(self, hosted: HostedReplica) -> frozenset[int]:
        """The global indexes, by their tables, that hold all of this partition, as far as its leader knows."""
        source = self._sources.get(hosted)
        return frozenset() if source is None else source.filled

    def lags(self) -> list[IndexLag]:
        """How far each index is behind, for every partition led here."""
        now_ms = self._host.clock.wall() * 1000
        return [
            IndexLag(
                hosted.partition_id,
                source.schema.name,
                feed.index.name,
                max(0.0, now_ms - feed.waiting_since_ms) / 1000 if feed.waiting_since_ms else 0.0,
                feed.waiting_rows,
            )
            for hosted, source in self._sources.items()
            for feed in source.feeds.values()
        ]

    # --- one partition ---

    def advance(self, hosted: HostedReplica) -> bool:
        """Read, send, backfill and checkpoint. Returns whether more can be read now. Raises CorruptItem."""
        source = self._source(hosted)
        if source is None:
            return False
        more = self._read(hosted, source)
        for feed in source.feeds.values():
            for batch in feed.batches():
                self._send(hosted, source, feed, batch)
        source.waits.check(source.feeds)
        self._fill(hosted, source)
        if source.taken_rows - source.noted_rows >= NOTE_ROWS:
            self._note(hosted, source)
        return more

    def _source(self, hosted: HostedReplica) -> _Source | None:
        """The partition's feeds, as its schema wants them; None where this node has none to run."""
        schema, readers = hosted.partition.applied_schema, hosted.partition.readers
        if not hosted.serving or hosted.dropped or schema is None or not readers.fills:
            self._sources.pop(hosted, None)
            return None
        source = self._sources.get(hosted)
        if source is None or source.epoch != hosted.replica.epoch:
            source = self._sources[hosted] = _Source(hosted.replica.epoch, schema, hosted.partition.applied.position)
        if source.schema is not schema or not source.feeds:
            source.schema = schema
            source.feeds = {
                index.table: source.feeds.get(index.table)
                or IndexFeed(schema, index, readers.positions[index_reader(index.table)])
                for index in schema.global_indexes
            }
        return source

    def _read(self, hosted: HostedReplica, source: _Source) -> bool:
        """Read the next change rows, once for all feeds at the same position."""
        applied, more = hosted.partition.applied.position, False
        places: dict[int, list[IndexFeed]] = {}
        for feed in source.feeds.values():
            if feed.read_to < applied and not feed.is_full and self._host.topology.partitions_of(feed.index.table):
                places.setdefault(feed.read_to, []).append(feed)
        for place, feeds in places.items():
            rows, finished = _changes(hosted.store, place)
            for position, row in rows:
                self._take(hosted.store, feeds, position, row)
            for feed in feeds:
                if rows:
                    feed.last_change = rows[-1][0]
                feed.read_to = applied if finished else rows[-1][0]
            more = more or not finished
        return more

    def _take(self, store: Store, feeds: list[IndexFeed], position: int, row: ChangeRow) -> None:
        if isinstance(row, Touch):
            for feed in feeds:
                if feed.index.table == row.index_table:
                    for key in row.keys:
                        stored = store.get(key)
                        if stored is not None:
                            feed.touch(key, stored, position, self._route(feed))
            return
        images = images_of(row)
        for feed in feeds:
            feed.change(images, position, self._route(feed))

    def _route(self, feed: IndexFeed) -> Callable[[bytes], int]:
        topology, table = self._host.topology, feed.index.table
        return lambda hash_: topology.partition_for(table, hash_).id

    # --- sending ---

    def _send(self, hosted: HostedReplica, source: _Source, feed: IndexFeed, batch: FedBatch) -> None:
        table = self._host.topology.table(feed.index.table)
        if table is None:  # dropped, or not known here yet
            feed.failed(batch)
            self._wake_later(hosted)
            return
        write = storage_pb2.IndexWrite(
            source=hosted.partition_id, position=batch.position, rows=[_wire_row(row) for row in batch.rows]
        )
        call = Call(table, batch.rows[0].key, write)
        self._requests.submit(call, partial(self._answered, hosted, source, feed, batch))

    def _answered(
        self,
        hosted: HostedReplica,
        source: _Source,
        feed: IndexFeed,
        batch: FedBatch,
        result: storage_pb2.Reply | ApiError,
    ) -> None:
        if self._sources.get(hosted) is not source:
            return  # another term of leadership
        if isinstance(result, ApiError) or not result.HasField("write"):
            feed.failed(batch)
            self._wake_later(hosted)
            return
        feed.taken(batch)
        self.wake(hosted)

    def _wake_later(self, hosted: HostedReplica) -> None:
        """Look at a partition again after a pause: once, however many of its batches have failed."""
        if hosted in self._resting:
            return
        self._resting[hosted] = None

        async def later() -> None:
            await self._host.sleep(PAUSE_SECONDS)
            self._resting.pop(hosted, None)
            self.wake(hosted)

        self._host.start_work(later())

    # --- filling a new index ---

    def _fill(self, hosted: HostedReplica, source: _Source) -> None:
        """Backfill the next items for new indexes, and detect completed backfills."""
        readers, applied = hosted.partition.readers, hosted.partition.applied.position
        for index, feed in source.feeds.items():
            fill = readers.fills[index]
            if fill.done or source.touched_at.get(index, 0) > applied:
                continue
            if feed.read_to >= fill.position and feed.waiting_rows <= FILL_WAITING_ROWS_MAX:
                source.touched_at[index] = hosted.propose(_next_touch(hosted.store, index, fill.through))
        self._notice_filled(source, readers)

    def _notice_filled(self, source: _Source, readers: ChangeReaders) -> None:
        filled = frozenset(
            index
            for index, feed in source.feeds.items()
            if readers.fills[index].done and feed.cursor >= readers.fills[index].position
        )
        if filled | source.filled != source.filled:
            source.filled = filled
            self._host.report_soon()

    # --- progress ---

    def note(self, hosted: HostedReplica) -> None:
        """Checkpoint the feeds' cursors in the partition's log, if they have advanced."""
        if hosted.serving and (source := self._sources.get(hosted)) is not None:
            self._note(hosted, source)

    def _note(self, hosted: HostedReplica, source: _Source) -> None:
        if source.noted_at > hosted.partition.applied.position or self._sources.get(hosted) is not source:
            return
        known = hosted.partition.readers.positions
        news = {
            name: feed.cursor
            for index, feed in source.feeds.items()
            if (name := index_reader(index)) in known and feed.last_change > known[name] and feed.cursor > known[name]
        }
        if news:
            source.noted_at, source.noted_rows = hosted.propose(encode_read(news)), source.taken_rows


def _changes(store: Store, after: int) -> tuple[list[tuple[int, ChangeRow]], bool]:
    """About `SLICE_ITEMS` items of change rows above a position, and whether they are the last.

    The rows of one position are never split.
    """
    found: list[tuple[int, ChangeRow]] = []
    items = 0
    with closing(store.rows(layout.change_key(after + 1), layout.prefix_end(layout.CHANGE))) as rows:
        for key, row in rows:
            position, _ = layout.change_place(key)
            if items >= SLICE_ITEMS and position != found[-1][0]:
                return found, False
            change = decode_change(row)
            found.append((position, change))
            items += len(change.keys) if isinstance(change, Touch) else 1
    return found, True


def _next_touch(store: Store, index: int, through: bytes) -> bytes:
    """The entry that touches the items that follow `through`."""
    start = next_key(through) if through else b""
    with closing(store.scan(start, b"")) as rows:
        keys = [key for key, _ in islice(rows, TOUCHED_ROWS)]
    return encode_touch(index, keys, keys[-1] if keys else through, done=len(keys) < TOUCHED_ROWS)


def _wire_row(row: FedRow) -> storage_pb2.IndexRow:
    return storage_pb2.IndexRow(key=row.key, stored=row.stored, position=row.position)
