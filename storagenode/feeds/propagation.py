"""Propagates changes from the partitions that this node leads to their global indexes.

A global index is stored as a table of its own. `reader_loop` reads a partition's change rows (each an item before and
after a write) and hands them to one `IndexSender` per index, which sends the resulting rows to the index's partitions.
A new index is backfilled by *touches*: log entries that name existing items, to be sent like changes. A large partition
sends sorted blocks instead (`block_fill`).

`index_feed` decides the order and explains why a leader change loses and duplicates nothing. Changes that arrive during
a request are batched into the next one.
"""

import asyncio
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from typing import NamedTuple

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import Executor as RequestExecutor
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.change import Touch
from trizone.dynamo.codec import verify
from trizone.dynamo.errors import ApiError
from trizone.dynamo.indexes import projection_of
from trizone.dynamo.keys import next_key
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.feeds.block_fill import BlockFill, BlockFills
from trizone.storagenode.feeds.feed import Consumer, Feed
from trizone.storagenode.feeds.index_feed import FedBatch, Images, IndexFeed, images_of
from trizone.storagenode.feeds.index_waits import IndexWaits
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.changes.readers import INDEX, Fill, Reader, index_reader
from trizone.storagenode.state.changes.slices import ChangeSlice
from trizone.storagenode.state.commands.indexes import encode_touch
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.paging.probe import RowProbe

TOUCHED_ROWS, TOUCHED_BYTES = 128, 1 << 20
"""Limits on the items covered by one backfill entry."""
FILL_WAITING_ROWS_MAX = 1_000
"""The backfill pauses while more rows than this are queued, to leave room for writes."""
CHECKPOINT_ITEMS = 32
"""Checkpoints are this frequent because a follower need not store a change that it applies with its checkpoint."""
DEFERRED_BYTES_MAX = 64 << 10
"""A lazy partition of up to this size feeds only the indexes that are read. So little is quick to send on demand.

Lazy partitions exist only in single-process test clusters, and have no followers yet.
"""


class IndexLag(NamedTuple):
    """How far an index is behind one partition of its table: the age and the number of the waiting rows."""

    partition: int
    table_name: str
    index_name: str
    seconds: float
    rows: int


class _SharedImages:
    """Keeps a decoded slice of change rows for one turn, so that several indexes decode its items only once."""

    def __init__(self) -> None:
        self._slice: ChangeSlice | None = None
        self._rows: list[tuple[int, Images | Touch]] = []

    def of(self, changes: ChangeSlice) -> list[tuple[int, Images | Touch]]:
        """Return the slice's rows, decoded, each with its log position. Raises CorruptItem."""
        if changes is not self._slice:
            self._rows = [(at, row if isinstance(row, Touch) else images_of(row)) for at, row in changes.rows]
            if self._slice is None:
                asyncio.get_running_loop().call_soon(self._forget)
            self._slice = changes
        return self._rows

    def _forget(self) -> None:
        self._slice, self._rows = None, []


class IndexSender(Feed):
    """Sends the changes of one partition to one global index, for one term of leadership. See `Feed`."""

    def __init__(
        self,
        loop: ReaderLoop,
        requests: RequestExecutor,
        images: _SharedImages,
        block_fills: BlockFills | None,
        hosted: HostedReplica,
        reader: Reader,
    ) -> None:
        super().__init__(hosted, reader)
        self._loop = loop
        self._requests = requests
        self._images = images
        self.index_table = int(reader.id)
        schema = hosted.partition.applied_schema
        assert schema is not None, "only a schema adds readers"
        self._table_name = schema.name
        index = next(each for each in schema.derived_indexes if each.table == self.index_table)
        self._queue = IndexFeed(schema, index, reader.position)
        self._partitions: Sequence[Partition] = ()  # the index's partitions, for which the queue is routed
        self._waits = IndexWaits()
        self._began_at = hosted.partition.applied.position  # the log position at which this sender took over
        self.is_deferred = hosted.is_lazy and index.status == "ACTIVE"
        self.blocks: BlockFill | None = None
        if block_fills is not None and reader.fill is not None and not reader.fill.done:
            self.blocks = BlockFill(block_fills, self, projection_of(schema, index), partial(loop.wake, hosted))

    @property
    def confirmed(self) -> int:
        """The position from which the next leader can safely resume."""
        return self._queue.cursor

    def wants(self) -> int | None:
        """Return the position after which to read, or None if the queue is full or the index has no partitions."""
        if self.is_deferred and self.hosted.is_lazy and self.hosted.store.space().live <= DEFERRED_BYTES_MAX:
            return None
        if self.blocks is not None and self.blocks.holds_changes:
            return None
        if self._queue.is_full or not self._requests.topology.partitions_of(self.index_table):
            return None
        return self._queue.read_to

    def take(self, changes: ChangeSlice) -> None:
        """Queue the index rows that follow from the changes. Raises CorruptItem, and then queues none."""
        self._follow_splits()
        rows = self._images.of(changes)
        # Read every item first, so that a damaged one raises before anything is queued.
        touched = {position: self._touched_items(row) for position, row in rows if isinstance(row, Touch)}
        for position, row in rows:
            if isinstance(row, Touch):
                for key, stored in touched[position]:
                    self._queue.touch(key, stored, position, self._route)
            else:
                self._queue.change(row, position, self._route)
        self._queue.read_to = changes.through

    def fills_itself(self) -> bool:
        """Return whether blocks are being sent instead of touches."""
        return self.blocks is not None and self.blocks.takes_over()

    def close(self) -> None:
        """Stop sending blocks."""
        if self.blocks is not None:
            self.blocks.close()
            self.blocks = None  # it refers to this feed

    def fill_step(self, fill: Fill) -> bytes | None:
        """Return the next backfill entry, or None until the previous one is read and the queue is short."""
        if self._queue.read_to < fill.position or self._queue.waiting_rows > FILL_WAITING_ROWS_MAX:
            return None
        return _next_touch(self.hosted.store, self.index_table, fill.through)

    def expect_fill(self, through: bytes, probe: RowProbe) -> None:
        """Expect the items of the next backfill entry."""
        probe.expect_items(through, TOUCHED_ROWS, TOUCHED_BYTES)

    def send(self) -> None:
        """Send the next batch to each idle index partition, and answer the waits that are over."""
        self._follow_splits()
        for batch in self._queue.batches():
            self._send(batch)
        self._waits.check(self._queue)

    def wait(self, wait: storage_pb2.IndexWait, responder: Responder) -> None:
        """Reply once the index has the partition's writes up to `wait.position`, or after `wait.wait_ms`.

        Position 0 stands for all applied writes. Routers ask for this before they read the index.
        """
        # The previous leader's cursor may have passed a change whose replacement only this leader delivers.
        position = max(wait.position or self.hosted.partition.applied.position, self._began_at)
        self.is_deferred = False
        self._waits.add(position, wait.wait_ms / 1000, responder)
        self._loop.wake(self.hosted)

    def lag(self, now_ms: float) -> IndexLag:
        """Return how far the index is behind."""
        queue = self._queue
        seconds = max(0.0, now_ms - queue.waiting_since_ms) / 1000 if queue.waiting_since_ms else 0.0
        return IndexLag(self.hosted.partition_id, self._table_name, queue.index.name, seconds, queue.waiting_rows)

    def _touched_items(self, touch: Touch) -> list[tuple[bytes, bytes]]:
        """Return the row keys and stored bytes of a touch's items; none for another index's. Raises CorruptItem."""
        keys = touch.keys if touch.index_table == self.index_table else ()
        items = [(key, stored) for key in keys if (stored := self.hosted.store.get(key)) is not None]
        for key, stored in items:
            verify(key, stored)
        return items

    def _follow_splits(self) -> None:
        """Route the queued rows again if the index's partitions have changed."""
        partitions = self._requests.topology.partitions_of(self.index_table)
        if partitions and partitions is not self._partitions:
            self._partitions = partitions
            self._queue.reroute({each.id for each in partitions}, self._route)

    def _route(self, key: bytes) -> int:
        """Return the id of the index partition that owns this row key."""
        return self._requests.topology.partition_for(self.index_table, key).id

    def _send(self, batch: FedBatch) -> None:
        table = self._requests.topology.table(self.index_table)
        if table is None:  # dropped, or not known here yet
            self._failed(batch)
            return
        write = storage_pb2.IndexWrite(source=self.hosted.partition_id, position=batch.position)
        add = write.rows.add
        for row in batch.rows:
            wire_row = add()  # filled in place: the constructor would copy the row twice more
            wire_row.key, wire_row.stored, wire_row.position = row.key, row.stored, row.position
        call = Call(table, batch.rows[0].key, write, partition=batch.destination)
        self._requests.submit(call, partial(self._on_reply, batch))

    def _on_reply(self, batch: FedBatch, result: storage_pb2.Reply | ApiError) -> None:
        try:
            self._follow_splits()
            if not self._queue.awaits(batch):  # a split has queued its rows again
                self._loop.wake(self.hosted)
            elif isinstance(result, ApiError) or not result.HasField("write"):
                self._failed(batch)
            else:
                self._queue.taken(batch)
                self._loop.wake(self.hosted)
        except Exception as error:  # it would break a connection that other tables share
            self._loop.failed(self.hosted, [self.reader], error)

    def _failed(self, batch: FedBatch) -> None:
        """Have the batch sent again after a pause."""
        self._queue.failed(batch)
        self._loop.wake_later(self.hosted)


class Propagation:
    """Registers the senders of global indexes with the reader loop, and answers the node's questions about them."""

    def __init__(
        self, loop: ReaderLoop, clock: Clock, requests: RequestExecutor, block_fills: BlockFills | None = None
    ) -> None:
        self._loop = loop
        self._clock = clock
        sender = partial(IndexSender, loop, requests, _SharedImages(), block_fills)
        loop.register(INDEX, Consumer(sender, checkpoint_items=CHECKPOINT_ITEMS))

    def await_index(self, hosted: HostedReplica, wait: storage_pb2.IndexWait, responder: Responder) -> None:
        """Reply once the index has the partition's writes. The replica must have applied all that it answered."""
        name = index_reader(wait.index_table)
        if isinstance(sender := self._loop.feed(hosted, name), IndexSender):
            sender.wait(wait, responder)
        elif name in hosted.partition.readers.positions:  # the index exists, but this replica does not feed it
            responder.refuse(hosted.not_serving())
        else:  # the index was deleted
            responder.statistics(storage_pb2.StatisticsReply())

    def sent(self, hosted: HostedReplica) -> dict[bytes, bytes]:
        """Return the last key that each backfill with blocks has read, by reader name, for reports to auto-admin."""
        sent = {}
        for feed in self._loop.feeds(hosted):
            if isinstance(feed, IndexSender) and feed.blocks is not None and feed.blocks.through:
                sent[feed.reader.name] = feed.blocks.through
        return sent

    def filled(self, hosted: HostedReplica) -> frozenset[int]:
        """Return the table ids of the indexes whose backfill from this partition is complete; none on a follower."""
        feeds = self._loop.feeds(hosted) if hosted.feeds_readers else ()  # a former leader's feeds close a turn later
        return frozenset(feed.index_table for feed in feeds if isinstance(feed, IndexSender) and feed.filled)

    def lagging(self, hosted: HostedReplica, seconds: float) -> str:
        """Return the name of a complete index that is at least so far behind this partition, or ""."""
        now_ms = self._clock.wall() * 1000
        lags = (each.lag(now_ms) for each in self._loop.feeds(hosted) if isinstance(each, IndexSender) and each.filled)
        return next((lag.index_name for lag in lags if lag.seconds >= seconds), "")

    def lags(self) -> list[IndexLag]:
        """Return how far each index is behind, for every partition led here."""
        now_ms = self._clock.wall() * 1000
        return [feed.lag(now_ms) for feed in self._loop.feeds() if isinstance(feed, IndexSender)]


def _next_touch(store: LmdbStore, index_table: int, through: bytes) -> bytes:
    """Return the backfill entry for the next items after row key `through`, or from the start if that is empty."""
    start = next_key(through) if through else b""
    keys, size, done = [], 0, True
    with closing(store.scan(start, b"")) as rows:
        for key, stored in rows:
            keys.append(key)
            size += len(stored)
            if len(keys) >= TOUCHED_ROWS or size >= TOUCHED_BYTES:
                done = False
                break
    return encode_touch(index_table, keys, keys[-1] if keys else through, done=done)
