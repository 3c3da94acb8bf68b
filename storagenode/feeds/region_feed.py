"""Another region as a reader of change rows. A replicator pulls the changes with long polls and confirms them.

A new region gets a *backfill* of the existing items, and is then `filled`. A region that is *cut off* loses its
undelivered changes, and is refilled by a comparison when it returns.

`regions.py` passes each request to `poll`. Then `reader_loop.py` calls `wants`, `take`, `fill_step` and `send`, which
build the reply and send it.
"""

import asyncio
import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from trizone.cluster.runtime.clock import Clock, knows_time
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.regions import region_of
from trizone.dynamo.table import Table
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.feeds.feed import Feed
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.changes import regional_reads as reads
from trizone.storagenode.state.changes.readers import Fill, Reader
from trizone.storagenode.state.changes.slices import ChangeSlice, changes_reach
from trizone.storagenode.state.commands.regions import encode_cut_off
from trizone.storagenode.storage.paging.probe import RowProbe

HOLD_SECONDS: Final = 3.0
"""Another replicator may take over a region's reads once the current one has been silent this long."""
WAIT_MS_MAX: Final = 1_000
"""How long a request waits for a change. Replicators wait longer for silent nodes than routers do."""
STALLED_S: Final = 30.0

_log = logging.getLogger(__name__)


@dataclass(slots=True)
class _LongPoll:
    """A request that waits for a change, and the reply so far."""

    responder: Responder
    wait_ms: int
    expects_active: bool  # the replicator does not know of a split of this partition
    found: reads.Slice  # the `rows`, the position up to which they reach (`next`), and whether `more` follow
    timer: asyncio.TimerHandle | None = None


class RegionFeed(Feed):
    """The changes of one partition for one region. One replicator reads at a time; the others stand by.

    A region that takes nothing is cut off early if the table `is_stopped` for filling the disks.
    """

    def __init__(
        self,
        clock: Clock,
        hosted: HostedReplica,
        reader: Reader,
        is_stopped: Callable[[HostedReplica], bool] = lambda _: False,
    ) -> None:
        super().__init__(hosted, reader)
        self._is_stopped = is_stopped
        self._advanced_at = clock.boottime()  # when the region last confirmed a change
        self._clock = clock
        self._number = int(reader.id)  # of the region
        self._confirmed = reader.position
        self._replicator, self._held_until = 0, 0.0  # whose turn it is (`request.reader`; 0: nobody's), until when
        self._poll: _LongPoll | None = None
        self._is_overdue = False
        self._retained_until = 0.0  # on the boot clock

    @property
    def confirmed(self) -> int:
        """The highest position that a replicator has confirmed."""
        return max(self._confirmed, self.reader.position)

    def poll(self, request: storage_pb2.ReadChanges, responder: Responder) -> None:
        """Accept a replicator's request. The loop's next step answers it or lets it wait."""
        now = self._clock.boottime()
        # A slow replicator that has lost its turn still knows what the region has.
        if self._confirmed < request.confirmed <= self.hosted.partition.applied.position:
            self._confirmed, self._advanced_at = request.confirmed, now
        if self._replicator not in (0, request.reader) and self._held_until > now:
            # Standby replicators need `filled` too: a backfill is complete only when all partitions have finished.
            responder.changes(storage_pb2.ChangesReply(busy=True, next=request.after, filled=self.filled))
            return
        self._replicator, self._held_until = request.reader, now + HOLD_SECONDS
        self._answer()  # ends the previous poll, if it still waits
        nothing = reads.Slice([], max(request.after, self.reader.position), False)
        self._poll = _LongPoll(responder, min(request.wait_ms, WAIT_MS_MAX), request.expect_active, nothing)

    def wants(self) -> int | None:
        """Return the position after which to read changes, or None while no replicator waits."""
        return None if self._poll is None else self._poll.found.next

    def take(self, changes: ChangeSlice) -> None:
        """Select the region's rows for the waiting request."""
        assert self._poll is not None
        self._poll.found = reads.rows_for(self.hosted.store, self._table, self._number, changes)

    def fill_step(self, fill: Fill) -> bytes | None:
        """Return the backfill's next log entry, or None until a waiting replicator has read all earlier changes."""
        poll = self._poll
        if poll is None or poll.found.rows or poll.found.more or poll.found.next < fill.position:
            return None
        return reads.next_fill(self.hosted.store, self._number, fill.through)

    def expect_fill(self, through: bytes, probe: RowProbe) -> None:
        """Rehearse the next backfill entry."""
        if self._poll is not None:
            reads.next_fill(probe.rehearsal, self._number, through)

    def expect_expiry(self, before_ms: int, probe: RowProbe) -> None:
        """Rehearse the search for the oldest change."""
        reads.oldest_change_ms(probe.rehearsal, self.reader.position, before_ms)

    def send(self) -> None:
        """Answer the request if there is a change, or let it wait."""
        poll = self._poll
        if poll is None:
            return
        end = self.hosted.partition.readers.span.end  # the position at which the partition split, or 0
        # The children wait until the replicator has learned of the split and confirmed the parent's end.
        announces_end = end and (poll.expects_active or self.confirmed < end <= poll.found.next)
        if poll.found.rows or poll.found.more or not poll.wait_ms or announces_end:
            self._answer()
        elif poll.timer is None:
            poll.timer = asyncio.get_running_loop().call_later(poll.wait_ms / 1000, self._answer)

    def expire(self, before_ms: int) -> bytes | None:
        """Return the entry that cuts the region off, if its backlog is older than the retention in two checks in a row.

        A jump of the calendar makes even the changes under way look old, and the region may refuse them. So the
        retention that an earlier check found left must also pass on the boot clock.
        """
        now_ms = int(self._clock.wall() * 1000)
        oldest_ms = reads.oldest_change_ms(self.hosted.store, self.reader.position, now_ms)
        was_overdue = self._is_overdue
        self._is_overdue = 0 < oldest_ms < before_ms  # 0: no change waits
        if not self._is_overdue:
            left_ms = min(oldest_ms or now_ms, now_ms) - before_ms
            self._retained_until = self._clock.boottime() + left_ms / 1000
            return None
        if not was_overdue or self._clock.boottime() < self._retained_until:
            return None
        return self._cut_off()

    def give_up(self) -> bytes | None:
        """Return the entry that cuts the region off, if it has stalled, the table is stopped, and that frees much."""
        hosted, now = self.hosted, self._clock.boottime()
        if now - self._advanced_at < STALLED_S or self.is_streamed or not self._is_stopped(hosted):
            return None
        now_ms = int(self._clock.wall() * 1000)
        oldest_ms = reads.oldest_change_ms(hosted.store, self.confirmed, now_ms)
        is_overdue = 0 < oldest_ms < now_ms - STALLED_S * 1000
        return self._cut_off() if is_overdue and changes_reach(hosted.store, self.confirmed, self.tiny_bytes) else None

    def _cut_off(self) -> bytes:
        region = region_of(self._table, self._number)
        _log.warning(
            "partition %d gives up its changes for region %s, which needs a refill", self.hosted.partition_id, region
        )
        return encode_cut_off(self._number)

    def close(self) -> None:
        """Refuse the waiting request, so that it is sent to the current leader."""
        if (poll := self._end_poll()) is not None:
            poll.responder.refuse(self.hosted.not_serving())

    @property
    def _table(self) -> Table:
        table = self.hosted.partition.applied_schema
        assert table is not None, "only a schema adds readers"
        return table

    def _answer(self) -> None:
        if (poll := self._end_poll()) is not None:
            rows, next_, more = poll.found
            read_ms = int(self._clock.wall() * 1000) if knows_time(self._clock) else 0
            reply = storage_pb2.ChangesReply(
                rows=rows, next=next_, more=more, cursor=self.reader.position, filled=self.filled, read_ms=read_ms
            )
            if rows:
                reply.attestations.extend(self.hosted.partition.roll_call.attestations(rows[-1].position))
            poll.responder.changes(reply)

    def _end_poll(self) -> _LongPoll | None:
        poll, self._poll = self._poll, None
        if poll is not None and poll.timer is not None:
            poll.timer.cancel()
            poll.responder.received_at = self._clock.boottime()  # a long poll does not count as latency
        return poll
