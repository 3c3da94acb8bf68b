"""Queues a journal voter's writes and flushes them to its region's copy of the journal, one batch at a time.

A journal is the Raft log of a strongly consistent global table. This is the write-ahead log between `JournalVoter`,
which must not wait, and `JournalStore`. Each flush also deletes entries that all regions have applied, and rewrites the
*head*: the copy's metadata, with its first and last position, epoch (Raft's term) and vote.

A full disk refuses writes unless they are marked `adds_no_items`. The log uses that mark for a limited amount of items
too, and counts their bytes in the head's *overdraft*. The first flush that finds room again resets it to 0.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from trizone.cluster.requests.call import DiskFullError
from trizone.cluster.wire import regions_pb2
from trizone.replication.effects import HardState
from trizone.replication.log import Log, LogSummary
from trizone.replication.messages import Entry
from trizone.replicator.strong.store import DELETES_MAX, JournalHead, JournalStore

FLUSH_BYTES: Final = 2 << 20
FLUSH_ENTRIES: Final = 100
OVERDRAFT_BYTES_MAX: Final = 32 << 20
"""How many bytes of items are still flushed to a full disk. Entries that were already under way would otherwise block
the entries of consistent reads and deletes behind them.
"""


class StartOverError(Exception):
    """Ends a generation that has not failed, so that the next one begins from the stored head."""


class JournalLog:
    """The write queue of one copy of a journal.

    Its users set three positions, which take effect with the next flush. The voter sets `commit`, and `trim_to`, up to
    which all regions have applied the journal. The applier sets `applied`. The roll call keeps `heard`,
    `went_back`, `old_copy`, `given_up` and at times `out`, which are saved in the same way.
    """

    def __init__(self, store: JournalStore) -> None:
        head = store.head
        self.store = store
        self.commit, self.applied, self.trim_to = head.commit, head.applied, 0
        self.heard, self.went_back = dict(head.heard), head.went_back
        self.out, self.old_copy, self.given_up = head.out, head.old_copy, head.given_up
        self.stopped = ""
        """The error for puts and updates while the table fills this region's disks. The applier sets it."""
        self._last_change: Callable[[JournalHead], JournalHead] | None = None
        self._hard_state = HardState(head.epoch, head.vote)
        # The positions and epochs in the stored copy, without payloads. They lag behind the consensus core's log, since
        # a long queue takes several flushes.
        self._shape = Log(self.summary())
        self._queued: deque[Entry] = deque()
        self._flush_callbacks: list[Callable[[], None]] = []
        self._flush_needed = asyncio.Event()
        self._is_flushing = False

    def summary(self) -> LogSummary:
        """Describe the stored entries in the form from which the consensus core starts."""
        head = self.store.head
        return LogSummary(head.last, head.spans, head.first)

    @property
    def is_full(self) -> bool:
        """Whether the region's disks refuse new items."""
        return self.store.head.overdraft > 0

    @property
    def is_ending(self) -> bool:
        """Whether `end_with` has been called."""
        return self._last_change is not None

    def end_with(self, change: Callable[[JournalHead], JournalHead]) -> None:
        """Have `run` change the stored head in place of its next flush, and then raise StartOverError."""
        self._last_change = change
        self._flush_needed.set()

    def save(self) -> None:
        """Request a flush, even without entries."""
        self._flush_needed.set()

    def record_out(self, out: frozenset[int]) -> None:
        """Request a flush of who is out, if that has changed."""
        if out != self.out:
            self.out = out
            self.save()

    def add(self, state: HardState | None, entries: Sequence[Entry]) -> None:
        """Queue a new epoch and vote, if any, and entries that replace those at their positions and all after."""
        self._hard_state = state or self._hard_state
        while entries and self._queued and self._queued[-1].position >= entries[0].position:
            self._queued.pop()
        self._queued += entries
        self._flush_needed.set()

    def after_flush(self, callback: Callable[[], None]) -> None:
        """Call `callback` once everything that is queued now is durable; at once if it already is."""
        if self._is_flushing or self._flush_needed.is_set():
            self._flush_callbacks.append(callback)
        else:
            callback()

    def tick(self) -> None:
        """Request a flush to delete entries, to save `applied` or `old_copy`, or to see whether full disks have room.

        A restore that undoes an applied entry is noticed only if it also undoes a flush.
        """
        head = self.store.head
        if self._trimmable or self.applied > head.applied or self.old_copy > head.old_copy or self.is_full:
            self._flush_needed.set()

    async def run(self, on_flushed: Callable[[int, int], None], on_trim: Callable[[int], None]) -> None:
        """Flush until cancelled. Raises ApiError, after which the copy must be claimed again.

        `on_flushed` gets the position and epoch of each flush's last entry. `on_trim` is called before entries are
        deleted, with the first position that will be left.
        """
        while True:
            await self._flush_needed.wait()
            if self._last_change is not None:
                await self.store.replace_head(self._last_change(self.store.head))
                raise StartOverError
            self._flush_needed.clear()
            callbacks, self._flush_callbacks, self._is_flushing = self._flush_callbacks, [], True
            # Flush as many entries as are queued now, then call the callbacks, which send acknowledgements. Meanwhile
            # `add` may replace some entries. That is safe: only a later epoch does so, which makes those replies stale.
            remaining = len(self._queued)
            while True:
                entries = self._next_entries()
                await self._flush(entries, on_trim)
                if entries:
                    on_flushed(entries[-1].position, entries[-1].epoch)
                if (remaining := remaining - len(entries)) <= 0 or not self._queued:
                    break
            self._is_flushing = False
            if not self._flush_needed.is_set():  # nothing was queued meanwhile, so later callbacks need not wait
                callbacks, self._flush_callbacks = callbacks + self._flush_callbacks, []
            for callback in callbacks:
                callback()
            if self._trimmable > DELETES_MAX:
                self._flush_needed.set()

    @property
    def _trimmable(self) -> int:
        """The number of stored entries that every region, including this one, has applied."""
        return max(0, min(self.trim_to, self.applied) + 1 - self.store.head.first)

    def _next_entries(self) -> list[Entry]:
        entries: list[Entry] = []
        size = 0
        while self._queued and size < FLUSH_BYTES and len(entries) < FLUSH_ENTRIES:
            entries.append(self._queued.popleft())
            size += len(entries[-1].payload)
        return entries

    async def _flush(self, entries: list[Entry], on_trim: Callable[[int], None]) -> None:
        """Write the entries with a new head, and trim. On a full disk, use the overdraft or raise DiskFullError."""
        shape, head = self._shape, self.store.head
        if entries:
            shape.cut(entries[0].position)
            shape.append(entries)
            shape.forget(shape.last_position)  # keep no payloads in memory
        # Delete a bounded number of entries, but more than are added, so that trimming catches up.
        first = head.first + min(self._trimmable, DELETES_MAX + len(entries))
        if first > head.first:
            on_trim(first)
            shape.trim(first)
        head = replace(
            head,
            epoch=self._hard_state.epoch,
            vote=self._hard_state.vote,
            first=first,
            last=shape.last_position,
            highest=max(head.highest, shape.last_position),
            spans=shape.spans,
            commit=self.commit,
            applied=self.applied,
            heard=dict(self.heard),
            out=self.out,
            given_up=self.given_up,
            old_copy=self.old_copy,
            went_back=self.went_back,
        )
        rows = (row for entry in entries for row in regions_pb2.JournalEntry.FromString(entry.payload).rows)
        size = sum(len(row.body) for row in rows)
        try:
            # While the disks count as full, even a flush without items asks for room, to notice when there is some.
            await self.store.flush(replace(head, overdraft=0), entries, adds_no_items=not (size or self.is_full))
        except DiskFullError:
            if head.overdraft + size > OVERDRAFT_BYTES_MAX:
                raise
            await self.store.flush(replace(head, overdraft=head.overdraft + size), entries, adds_no_items=True)
