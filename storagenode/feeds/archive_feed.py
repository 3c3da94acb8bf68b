"""The archive as a reader of change rows. The archiver pulls them and confirms what is durable.

The *archiver* is the process that writes backups. The archiver's requests come to `ArchiveFeeds.handle`, and
`reader_loop.py` calls `ArchiveFeed.send` and logs `confirmed` as the reader's position.

A leader gives up its *backlog*, the unconfirmed rows, if its own table fills a disk (`space/growth.py`), and the
archiver then finds a gap. `readers.span.end` is the position at which a split *sealed* (closed) the partition, or 0.
"""

import logging
from collections import Counter, deque
from contextlib import closing
from typing import Final

from trizone.cluster.archive.periods import FOREVER
from trizone.cluster.catalog.recoveries import AHEAD
from trizone.cluster.requests.sources import CHECKED
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.feeds.feed import TINY_BYTES, Consumer, Feed
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.impairment.blame import Blame
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.state.changes import archive_reads
from trizone.storagenode.state.changes.archive_reads import SLICE_BYTES, change_slice, continues, item_slice
from trizone.storagenode.state.changes.readers import ARCHIVE, ARCHIVE_READER, Reader
from trizone.storagenode.state.changes.slices import expect_changes, has_change
from trizone.storagenode.state.commands.indexes import encode_read
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe

STALLED_S: Final = 30.0
"""Changes that have waited this long count as a backlog."""
MEASURED_ROWS: Final = 1_000
MEASURED_BYTES: Final = 1 << 20
CHECKPOINT_S: Final = 1.0

_log = logging.getLogger(__name__)


class ArchiveFeeds:
    """Serves the archiver on one node. Its rate limit is lower while the node is busy."""

    def __init__(self, parts: NodeParts, loop: ReaderLoop, blame: Blame) -> None:
        self.loop = loop
        self.clock = parts.clock
        self.backlogs: dict[Feed, int] = {}  # the bytes of each stalled feed
        self._settings = parts.settings
        self._blame = blame
        self._share = parts.level.shares[NodeJob.BACKGROUND_REQUESTS]
        self._level = parts.level
        loop.register(ARCHIVE, Consumer(lambda hosted, reader: ArchiveFeed(self, hosted, reader), CHECKPOINT_S))

    def handle(self, hosted: HostedReplica, request: storage_pb2.ArchiveRead, responder: Responder) -> None:
        """Answer as the leader, so that the reply covers every acknowledged write. Raises CorruptItem, StoreBroken.

        A request asks for a slice of items, a slice of changes, or just the applied position. One for a verification
        passes at once, since every read is checked (`trizone/cluster/requests/sources.py`).
        """
        feed = self.loop.feed(hosted, ARCHIVE_READER) if hosted.may_begin_read() else None
        if not isinstance(feed, ArchiveFeed):
            responder.refuse(hosted.not_serving())
            return
        applied = hosted.partition.applied
        if request.items_from:
            rows = item_slice(hosted.store, request.items_from, self._step(archive_reads.SLICE_ITEMS))
            rows.busy, rows.source = self._level.slows(NodeJob.BACKUPS), CHECKED
            rows.position = applied.position
        elif request.verify:
            rows = storage_pb2.ArchiveRows(source=CHECKED)
        else:
            rows = feed.read(request) if request.changes else storage_pb2.ArchiveRows(position=applied.position)
        rows.epoch, rows.sealed_at = applied.epoch, hosted.partition.readers.span.end
        responder.statistics(
            storage_pb2.StatisticsReply(
                items=applied.items, size=applied.size, reader_position=feed.reader.position, archive=rows
            )
        )

    def expect(self, hosted: HostedReplica, request: storage_pb2.ArchiveRead, probe: RowProbe) -> None:
        """Tell the probe which rows `handle` will read."""
        if request.items_from:
            items, reads_around = self._step(archive_reads.SLICE_ITEMS), self._may_read_around(hosted)
            probe.expect_items(request.items_from, items, SLICE_BYTES, reads_around=reads_around)
        elif request.changes:
            expect_changes(request.after, probe)

    def _step(self, rows: int) -> int:
        """Return the rows for one request. Beside clients they are only halved, since a request itself costs much."""
        return max(1, rows // 2) if self._share.has_clients() else rows

    def _may_read_around(self, hosted: HostedReplica) -> bool:
        """Return whether to read more pages than the slice needs. They must stay until used, and delay no client."""
        return hosted.store.space().file <= hosted.pages.memory_bytes and not self._level.slows(NodeJob.BACKUPS)

    def must_give_up(self, feed: Feed) -> bool:
        """Return whether this feed must give up its backlog.

        It must if its table fills a disk, unless that frees little. Over the node's limit, the table with most goes.
        """
        is_tiny = self.backlogs[feed] < (feed.tiny_bytes if self._blame.is_blamed(feed.hosted) else TINY_BYTES)
        if not (is_tiny or feed.is_streamed) and self._blame.must_yield(feed.hosted):
            return True
        if sum(self.backlogs.values()) <= self._settings.archive_backlog_bytes:
            return False
        by_table: Counter[int] = Counter()
        for each, size in self.backlogs.items():
            by_table[each.hosted.table_id] += size
        return by_table[feed.hosted.table_id] == max(by_table.values())


class ArchiveFeed(Feed):
    """One partition's changes for the archive. It measures them only once they are overdue."""

    def __init__(self, feeds: ArchiveFeeds, hosted: HostedReplica, reader: Reader) -> None:
        super().__init__(hosted, reader)
        self._feeds = feeds
        self._confirmed = reader.position
        self._served = -1  # the position of the last reply
        self._awaited = (0, 0.0)  # a position, and since when it is unconfirmed
        self._measured: deque[tuple[int, int]] = deque()  # the last position and the bytes of each slice

    @property
    def confirmed(self) -> int:
        """The highest position that the archiver has confirmed, or that was given up."""
        return max(self._confirmed, self.reader.position)

    def read(self, request: storage_pb2.ArchiveRead) -> storage_pb2.ArchiveRows:
        """Take the archiver's confirmation, and return its next changes."""
        applied = self.hosted.partition.applied
        # Recovery from a lost majority reuses log positions. It shows as a jump of the epoch (Raft term) by `AHEAD`.
        has_lost_entries = applied.epoch - request.epoch > AHEAD // 2
        is_gap = request.after < self.reader.position or has_lost_entries
        if not (is_gap or request.after == self._served or self._continues(request)):
            return storage_pb2.ArchiveRows(gap=True, diverged=True)
        if self.confirmed < (confirmed := self._confirmable(request.confirmed)):
            self._confirmed = confirmed
            self._feeds.loop.wake(self.hosted)
        if is_gap:
            return storage_pb2.ArchiveRows(gap=True)
        rows = change_slice(self.hosted.store, request.after)
        self._served = rows.position
        return rows

    def _confirmable(self, position: int) -> int:
        """Return how much of the archiver's confirmation of `position` counts.

        Confirming a seal lets the partition be dropped, but the archiver can reach the seal before it knows the child
        partitions. So only the special position FOREVER confirms it.
        """
        partition = self.hosted.partition
        if (seal := partition.readers.span.end) and position != FOREVER:
            return min(position, seal - 1)
        return min(position, partition.applied.position)

    def _continues(self, cursor: storage_pb2.ArchiveRead) -> bool:
        """Return whether the archiver's position belongs to this log, and not to another copy of the cluster."""
        is_ahead = cursor.after > self.hosted.partition.applied.position
        return not is_ahead and continues(self.hosted.store, cursor, self.reader.position)

    def expect_step(self, probe: RowProbe) -> None:
        """Expect the next slice of a backlog that is being measured."""
        if self._feeds.clock.boottime() - self._awaited[1] > STALLED_S:
            has_change(probe.rehearsal, self.confirmed, self._awaited[0])
            last = self._measured[-1][0] if self._measured else self.confirmed
            low, high = layout.change_key(last + 1), layout.prefix_end(layout.CHANGE)
            probe.expect_range(RowRange(low, high, MEASURED_ROWS + 1, MEASURED_BYTES))

    def send(self) -> None:
        """Give up the backlog if it has grown too large. This sends nothing, because the archiver pulls."""
        hosted, feeds = self.hosted, self._feeds
        applied, now = hosted.partition.applied.position, feeds.clock.boottime()
        position, since = self._awaited
        if position <= self.confirmed:
            self._awaited = (applied, now)
            self.close()
        elif now - since > STALLED_S:
            if not has_change(hosted.store, self.confirmed, position):
                self._awaited = (applied, now)
                return
            self._measure()
            if feeds.must_give_up(self):
                _log.warning("partition %d gives up the changes that the archive has not taken", hosted.partition_id)
                self._confirmed = applied
                self.close()
                hosted.propose(encode_read({ARCHIVE_READER: applied}))  # the loop would wait for a sealed parent

    def _measure(self) -> None:
        """Add the next slice to the backlog, and subtract the confirmed ones."""
        total, measured = self._feeds.backlogs.get(self, 0), self._measured
        while measured and measured[0][0] <= self.confirmed:
            total -= measured.popleft()[1]
        last, size = measured[-1][0] if measured else self.confirmed, 0
        with closing(self.hosted.store.rows(layout.change_key(last + 1), layout.prefix_end(layout.CHANGE))) as rows:
            for count, (key, row) in enumerate(rows):
                position, _ = layout.change_place(key)
                if position != last and (count >= MEASURED_ROWS or size >= MEASURED_BYTES):
                    self._feeds.loop.wake(self.hosted)
                    break
                last, size = position, size + len(row)
        self._feeds.backlogs[self] = total + size
        if measured and measured[-1][1] < MEASURED_BYTES:  # merge with a small last slice, to keep the list short
            size += measured.pop()[1]
        measured.append((last, size))

    def close(self) -> None:
        """Forget the backlog's size."""
        self._measured.clear()
        self._feeds.backlogs.pop(self, None)
