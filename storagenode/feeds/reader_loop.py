"""Drives every reader of change rows on the partitions that this node leads.

On the leader, each reader has a `Feed` that delivers its changes. A *checkpoint* is a log entry that advances the
readers' positions.

The loop reads, backfills, sends, checkpoints and enforces retention. An applied entry, a reply or a role change wakes a
partition. Delivery is at least once: a new leader resumes at the last checkpoint, and destinations ignore duplicates.

After a split, a reader finishes the sealed parent before it starts on a child, which keeps each item's changes in
order. `readers.span` gives the positions at which a partition began as a child and was sealed, or 0.

An unforeseen error closes only its feed. After a pause, a new one resumes at the checkpoint, as on a new leader.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from math import inf
from typing import Final

from trizone.cluster.requests.executor import Executor
from trizone.cluster.runtime.clock import Clock, may_delete_by_age
from trizone.cluster.runtime.pace import TimeShare
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.feeds.feed import Consumer, Feed
from trizone.storagenode.feeds.parent_wait import ParentWait
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.state.changes.readers import (
    ARCHIVE,
    INDEX,
    NO_READERS,
    REGION,
    STREAM,
    ChangeReaders,
    Fill,
    Reader,
)
from trizone.storagenode.state.changes.slices import has_change, read_changes
from trizone.storagenode.state.commands.indexes import encode_read
from trizone.storagenode.storage.paging.fetcher import PageLatch
from trizone.storagenode.storage.paging.probe import Forecast, RowProbe

TICK_INTERVAL_S: Final = 5.0
"""How often every partition's progress is checkpointed, however little there is."""
CROWDED_CHECKPOINT_S: Final = 0.1
TURN_MAX_S, TURN_PARTITIONS = 0.002, 16
"""A turn advances partitions up to these limits without yielding, so their requests share a message and a flush."""
RETRY_INTERVAL_S: Final = 0.1
"""Delay before retrying a failed request or rereading damaged rows."""
TOUCH_COST: Final = 20
"""Reading, sending and applying the items of a backfill entry takes about this many times as long as listing them."""
CHECKS_PER_RETENTION: Final = 10
EXPIRY_INTERVAL_MAX_S: Final = 60.0
"""Old changes are expired `CHECKS_PER_RETENTION` times in the shortest retention, and at least this often."""
EXPIRY_PAUSE_RATIO, EXPIRY_PAUSE_MIN_S = 2, 0.001
"""After a step of an unfinished expiry, clients get the event loop for so many times as long, and at least so long."""
_WORK: Final = {
    INDEX: ReplicaWork.INDEX_FEED,
    REGION: ReplicaWork.REGION_FEED,
    ARCHIVE: ReplicaWork.ARCHIVE_FEED,
    STREAM: ReplicaWork.STREAM,
}


@dataclass(slots=True, eq=False)
class _OpenReader:
    """A reader on the leader: its feed, and the loop's record of its checkpoints and backfill."""

    feed: Feed
    consumer: Consumer
    checkpointed_at: float = -inf
    items: int = 0
    """Items read since the last checkpoint."""
    fill_entry: int = 0
    """The position of the last backfill entry proposed."""
    resting: asyncio.TimerHandle | None = None
    """Set while the backfill yields to clients."""
    filled: bool = False
    """Whether the loop has noticed `feed.filled`, so that it reports the end of the backfill only once."""
    parent: ParentWait | None = None
    """Set until the reader has finished the parent partition."""
    read_latch: PageLatch = field(default_factory=PageLatch)
    fill_latch: PageLatch = field(default_factory=PageLatch)
    awaits_pages: bool = False


@dataclass(slots=True, eq=False)
class _LedPartition:
    """A partition in one term of this node's leadership. `readers` has the running readers of the applied `state`."""

    epoch: int
    """The Raft term."""
    state: ChangeReaders = field(default_factory=lambda: NO_READERS)
    readers: dict[bytes, _OpenReader] = field(default_factory=dict)
    checkpoint_entry: int = 0
    """The position of the last checkpoint entry proposed."""
    stopped: set[bytes] = field(default_factory=set)
    """The readers that have no feed for now, after an unforeseen error."""


class ReaderLoop:
    """Schedules and runs the feeds of all partitions that a node leads.

    `report` asks for an early report to auto-admin, when a backfill ends. Backfills keep to their `share` of time, and
    wait while their table `is_stopped` for filling the disks. While this node's disk `is_crowded`, progress is
    checkpointed sooner, so that changes which are already delivered do not count as growth.
    """

    def __init__(
        self,
        clock: Clock,
        replicas: Callable[[], Iterable[HostedReplica]],
        requests: Executor,
        report: Callable[[], None],
        share: TimeShare,
        is_crowded: Callable[[], bool] = lambda: False,
        is_stopped: Callable[[HostedReplica], bool] = lambda _: False,
    ) -> None:
        self._is_crowded = is_crowded
        self._is_stopped = is_stopped
        self._share = share
        self._clock = clock
        self._replicas = replicas
        self._requests = requests
        self._report = report
        self._consumers: dict[str, Consumer] = {}
        self._led: dict[HostedReplica, _LedPartition] = {}
        self._woken: dict[HostedReplica, None] = {}  # an ordered set of the partitions to advance
        self._paused: dict[HostedReplica, None] = {}  # those to wake after `RETRY_INTERVAL_S`
        self._any_woken = asyncio.Event()
        self._any_paused = asyncio.Event()

    def register(self, kind: str, consumer: Consumer) -> None:
        """Set the consumer that opens feeds for readers of this kind. Call it before `run`."""
        self._consumers[kind] = consumer

    def feed(self, hosted: HostedReplica, name: bytes) -> Feed | None:
        """Return a reader's feed, or None if the reader does not exist or this replica does not lead."""
        led = self._open(hosted)
        return led.readers[name].feed if led is not None and name in led.readers else None

    def feeds(self, hosted: HostedReplica | None = None) -> list[Feed]:
        """Return the open feeds of one partition, or of all."""
        partitions = self._led.values() if hosted is None else [self._led.get(hosted)]
        return [each.feed for led in partitions if led is not None for each in led.readers.values()]

    # --- scheduling ---

    def wake(self, hosted: HostedReplica) -> None:
        """Schedule a call of `advance` for the partition."""
        self._woken[hosted] = None
        self._any_woken.set()

    def wake_later(self, hosted: HostedReplica) -> None:
        """Schedule the partition after a pause: once, however many of its requests have failed."""
        self._paused[hosted] = None
        self._any_paused.set()

    def wake_led(self, replicas: Iterable[HostedReplica]) -> None:
        """Wake those replicas that have open feeds, because their table's or indexes' partitions have changed."""
        for hosted in replicas:
            if hosted in self._led:
                self.wake(hosted)

    async def run(self) -> None:
        """Drive the readers until cancelled."""
        retention = min(consumer.retention for consumer in self._consumers.values())
        expiry_interval_s = min(EXPIRY_INTERVAL_MAX_S, retention / CHECKS_PER_RETENTION)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._run_woken())
            group.create_task(self._run_paused())
            group.create_task(self._run_ticks())
            group.create_task(self._run_expiry(expiry_interval_s))

    async def _run_woken(self) -> None:
        """Advance the woken partitions, and yield to the event loop after each turn."""
        while await self._any_woken.wait():
            self._any_woken.clear()
            woken, self._woken = deque(self._woken), {}
            while woken:
                turn_ends = self._clock.boottime() + TURN_MAX_S
                for _ in range(min(len(woken), TURN_PARTITIONS)):
                    self._visit(woken.popleft(), self.advance)
                    if self._clock.boottime() >= turn_ends:
                        break
                await asyncio.sleep(0)

    async def _run_paused(self) -> None:
        while await self._any_paused.wait():
            await asyncio.sleep(RETRY_INTERVAL_S)
            self._any_paused.clear()
            paused, self._paused = self._paused, {}
            for hosted in paused:
                self.wake(hosted)

    async def _run_ticks(self) -> None:
        while True:
            await asyncio.sleep(TICK_INTERVAL_S)
            for hosted in self._with_feeds():
                self._visit(hosted, self.tick)
                await asyncio.sleep(0)

    async def _run_expiry(self, interval_s: float) -> None:
        """Expire old changes at this interval. Partitions that need several steps take turns, with pauses."""
        while True:
            await asyncio.sleep(interval_s)
            waiting, next_round = deque(self._with_feeds()), self._clock.boottime() + interval_s
            while waiting:
                hosted = waiting.popleft()
                await hosted.pages.fetch(hosted.store, partial(self._expect_expiry, hosted))
                began = self._clock.boottime()
                self._visit(hosted, self.expire)
                if self.is_expiring(hosted) and began < next_round:  # otherwise it goes on in that round
                    waiting.append(hosted)
                    await asyncio.sleep(max(EXPIRY_PAUSE_MIN_S, EXPIRY_PAUSE_RATIO * (self._clock.boottime() - began)))
                await asyncio.sleep(0)

    def _with_feeds(self) -> list[HostedReplica]:
        """Return the partitions that have open feeds or should have them."""
        leaders = [hosted for hosted in self._replicas() if hosted.partition.readers and hosted.serving]
        return list(dict.fromkeys((*self._led, *leaders)))

    def _visit(self, hosted: HostedReplica, visit: Callable[[HostedReplica], object]) -> None:
        try:
            visit(hosted)
        except Exception as error:
            self.failed(hosted, hosted.partition.readers.all, error)

    # --- errors ---

    def failed(self, hosted: HostedReplica, readers: Iterable[Reader], error: Exception) -> None:
        """Have damage repaired, or else stop these readers for a while. They try again later, and never skip a row."""
        if isinstance(error, DAMAGE):
            hosted.found_damage(error)
            self.wake_later(hosted)
            return
        for reader in readers:
            hosted.contain(_WORK[reader.kind], error, reader.position)
            if (led := self._led.get(hosted)) is not None and reader.name not in led.stopped:
                self._stop(hosted, led, reader)

    def _stop(self, hosted: HostedReplica, led: _LedPartition, reader: Reader) -> None:
        led.stopped.add(reader.name)
        led.readers = dict(led.readers)  # a caller may be iterating over them
        if (running := led.readers.pop(reader.name, None)) is not None:
            _close(running)
        pause_s = hosted.errors.pause_s(_WORK[reader.kind])
        asyncio.get_running_loop().call_later(pause_s, self._resume, hosted, led, reader.name)

    def _resume(self, hosted: HostedReplica, led: _LedPartition, name: bytes) -> None:
        led.stopped.remove(name)
        led.state = NO_READERS  # so that `_open` looks for readers without a feed
        self.wake(hosted)

    # --- one partition ---

    def advance(self, hosted: HostedReplica) -> bool:
        """Read, backfill, send and checkpoint once for each of the partition's readers.

        Returns whether more can be read now; the partition is then scheduled again.
        """
        led = self._open(hosted)
        if led is None:
            return False
        more = self._read(hosted, led)
        for each in led.readers.values():
            if each.awaits_pages:  # it must not tell its destination that there is nothing to read
                continue
            try:
                if each.parent is None:
                    self._fill(hosted, each)
                else:  # keep polling the parent
                    self.wake_later(hosted)
                each.feed.send()
            except DAMAGE:  # the other feeds must not go on with this store
                raise
            except Exception as error:
                self.failed(hosted, [each.feed.reader], error)
        if any(map(self._is_checkpoint_due, led.readers.values())):
            self._checkpoint(hosted, led)
        if more:
            self.wake(hosted)
        return more

    def tick(self, hosted: HostedReplica) -> None:
        """Checkpoint all progress, and schedule the partition for feeds that send by time."""
        if (led := self._open(hosted)) is not None:
            for each in led.readers.values():
                each.feed.is_deferred = False
                if (entry := each.feed.give_up()) is not None:
                    hosted.propose(entry)
            self._checkpoint(hosted, led)
            self.wake(hosted)

    def expire(self, hosted: HostedReplica) -> None:
        """Propose to drop the changes that are older than their reader's retention."""
        if not may_delete_by_age(self._clock):
            return
        led = self._open(hosted)
        for each in led.readers.values() if led is not None else ():
            try:
                if (entry := each.feed.expire(self._retained_from_ms(each))) is not None:
                    hosted.propose(entry)
            except Exception as error:
                self.failed(hosted, [each.feed.reader], error)

    def is_expiring(self, hosted: HostedReplica) -> bool:
        """Return whether `expire` has more to do for this partition."""
        return may_delete_by_age(self._clock) and any(feed.is_expiring for feed in self.feeds(hosted))

    def _expect_expiry(self, hosted: HostedReplica, probe: RowProbe) -> None:
        for each in self._led[hosted].readers.values() if hosted in self._led else ():
            each.feed.expect_expiry(self._retained_from_ms(each), probe)

    def _retained_from_ms(self, reader: _OpenReader) -> int:
        return int(max(-1, (self._clock.wall() - reader.consumer.retention) * 1000))  # the retention may be inf

    def _open(self, hosted: HostedReplica) -> _LedPartition | None:
        """Open and close feeds to match the replica's role and applied state. Return None if it has none to run."""
        led, state = self._led.get(hosted), hosted.partition.readers
        should_run = hosted.serving and bool(state)
        if led is not None and (not should_run or led.epoch != hosted.replica.epoch):
            self._sync_readers(hosted, self._led.pop(hosted), NO_READERS)
            led = None
        if not should_run:
            return None
        if led is None:
            led = self._led[hosted] = _LedPartition(hosted.replica.epoch)
        if led.state is not state:  # a change replaces the state object
            self._sync_readers(hosted, led, state)
        return led

    def _sync_readers(self, hosted: HostedReplica, led: _LedPartition, state: ChangeReaders) -> None:
        """Give each reader in `state` a feed, keeping those that exist, and close the feeds of removed readers."""
        previous, led.readers, led.state = led.readers, {}, state
        for reader in state.all:
            if reader.name in led.stopped:
                continue
            consumer = self._consumers[reader.kind]
            try:
                each = previous.pop(reader.name, None) or _OpenReader(consumer.open(hosted, reader), consumer)
            except Exception as error:
                self.failed(hosted, [reader], error)
                continue
            each.feed.reader, led.readers[reader.name] = reader, each
            if reader.position >= state.span.start:  # there is no parent, or the reader has finished it
                each.parent = None
            elif each.parent is None:
                each.parent = ParentWait(each.feed, self._requests, self._clock, partial(self.wake, hosted))
        for each in previous.values():
            _close(each)

    def _read(self, hosted: HostedReplica, led: _LedPartition) -> bool:
        """Read the next slice, once for all feeds at the same position. Returns whether rows are left.

        `feed.wants()` is the position after which a feed needs changes, or None while it has no room for more.
        """
        applied, more = hosted.partition.applied.position, False
        by_position: dict[int, list[_OpenReader]] = {}
        for each in led.readers.values():
            if hosted.pages.is_cold or each.awaits_pages:
                each.awaits_pages = not self._has_pages(hosted, each.read_latch, each.feed.expect_step)
                if each.awaits_pages:
                    continue
            if each.parent is None and (after := each.feed.wants()) is not None and after < applied:
                by_position.setdefault(after, []).append(each)
        for after, readers in by_position.items():
            try:
                changes = read_changes(hosted.store, after)
            except Exception as error:
                self.failed(hosted, [each.feed.reader for each in readers], error)
                continue
            for each in readers:
                try:
                    each.feed.take(changes)
                except Exception as error:
                    self.failed(hosted, [each.feed.reader], error)
                else:
                    each.items += changes.items
                    more = more or changes.more
        return more

    def _has_pages(self, hosted: HostedReplica, latch: PageLatch, forecast: Forecast) -> bool:
        """Return whether a step's pages are in memory. If not, the partition is woken once they are."""
        return latch.opens(hosted.pages, hosted.store, forecast, partial(self.wake, hosted))

    def _fill(self, hosted: HostedReplica, reader: _OpenReader) -> None:
        """Advance the reader's backfill by one step, once the previous one is applied, or report that it has ended.

        A backfill sends the items that predate the reader. It ends in three stages: the log records its last step
        (`fill.done`), the destination confirms that step (`feed.filled`), and this loop notices (`reader.filled`).
        """
        fill = reader.feed.reader.fill  # `feed.reader` is the reader's record in the replicated state
        if fill is None or reader.filled or hosted.partition.readers.span.end:  # a sealed partition has an end
            return
        if reader.feed.filled:
            reader.filled = True
            # Nobody waits for the backfill of an index that was created with its table.
            wanted = hosted.proposals.wanted_schema
            if wanted is None or wanted.schema_version > 1 or wanted.replicas:
                self._report()
        elif not fill.done and reader.fill_entry <= hosted.partition.applied.position:
            self._step_backfill(hosted, reader, fill)

    def _step_backfill(self, hosted: HostedReplica, reader: _OpenReader, fill: Fill) -> None:
        """Propose the backfill's next TOUCH entry once it has rested. That names some keys, whose items the feed sends.

        `fill` is the progress that the log records, so a new leader goes on after the same key.
        """
        if reader.resting is not None or reader.feed.fills_itself() or self._is_stopped(hosted):
            return  # the next tick tries again
        if not self._has_pages(hosted, reader.fill_latch, partial(reader.feed.expect_fill, fill.through)):
            return
        began = self._clock.boottime()
        if (entry := reader.feed.fill_step(fill)) is None:
            return  # a reply will wake the partition
        cost_s = TOUCH_COST * (self._clock.boottime() - began)
        reader.fill_entry = hosted.propose(entry)
        self._share.record(began - cost_s, began)
        if rest_s := self._share.rest_s(began):
            reader.resting = asyncio.get_running_loop().call_later(rest_s, self._end_rest, hosted, reader)

    def _end_rest(self, hosted: HostedReplica, reader: _OpenReader) -> None:
        reader.resting = None
        self.wake(hosted)

    def _is_checkpoint_due(self, reader: _OpenReader) -> bool:
        """Return whether the reader has progress that should be checkpointed before the next tick.

        Around a split any progress is due at once, because the child's reader waits for it.
        """
        if reader.parent is not None or reader.feed.hosted.partition.readers.span.end:
            return bool(_position_to_checkpoint(reader))
        waited = self._clock.boottime() - reader.checkpointed_at
        is_due = reader.items >= reader.consumer.checkpoint_items or waited > reader.consumer.checkpoint_seconds
        is_due |= waited > CROWDED_CHECKPOINT_S and self._is_crowded()
        return is_due and bool(_position_to_checkpoint(reader))

    def _checkpoint(self, hosted: HostedReplica, led: _LedPartition) -> None:
        """Propose a checkpoint, a READ entry, that records the confirmed positions in the partition's log."""
        if led.checkpoint_entry > hosted.partition.applied.position:  # the previous one is still in flight
            return
        positions = {}
        for name, each in led.readers.items():
            if position := _position_to_checkpoint(each):
                positions[name] = position
                each.checkpointed_at, each.items = self._clock.boottime(), 0
        if positions:
            led.checkpoint_entry = hosted.propose(encode_read(positions))


def _close(reader: _OpenReader) -> None:
    feed = reader.feed
    with containing(feed.hosted, _WORK[feed.reader.kind]):
        feed.close()


def _position_to_checkpoint(reader: _OpenReader) -> int:
    """Return the position to checkpoint for this reader, or 0 if that would gain nothing.

    A checkpoint must free a change row or pass a split. Otherwise each one would cause the next, and idle partitions
    would keep writing.
    """
    feed, span = reader.feed, reader.feed.hosted.partition.readers.span
    if reader.parent is not None:
        return span.start if reader.parent.is_over() else 0
    position, confirmed = feed.reader.position, feed.confirmed
    if confirmed > position and (
        position < span.end <= confirmed or has_change(feed.hosted.store, position, confirmed)
    ):
        return confirmed
    return 0
