"""The committed entries of one replica that its store does not have yet.

`RaftDriver` passes entries to `commit`, which answers their writes. `applier.py` later calls `apply_slice`, which
applies a *slice*: a part small enough not to block the event loop for long. A read calls `flush_for`, which applies
them all, unless the store is large or busy, and none of them can affect that read.
"""

import sys
from bisect import bisect
from collections.abc import Awaitable, Callable, Sequence
from enum import Enum, auto
from itertools import accumulate
from math import inf
from operator import attrgetter
from typing import Any, Protocol

from trizone.replication.messages import Entry
from trizone.replication.replica import Replica
from trizone.storagenode.core.store_errors import DAMAGE, MapFull, SpaceLent, StoreFull, StoreLocked
from trizone.storagenode.replicas.context import ReplicaContext, ReplicaEvents
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.pending_answers import PendingAnswers
from trizone.storagenode.replicas.small_commits import commit_bytes
from trizone.storagenode.replicas.waiting_rows import Read, WaitingRows, is_confined
from trizone.storagenode.state.commands.blocks import is_block
from trizone.storagenode.state.lineage import is_seal
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.store import WriteBatch

SMALL_ENTRIES, SMALL_BYTES = 128, 128 << 10
SLICE_BYTES = 768 << 10
"""A slice ends with the entry that exceeds this size. Smaller ones would cost clients' writes more commits."""
BLOCK_SLICE_BYTES = 48 << 10
"""The slice size for *blocks*, the entries of a bulk load, which takes about a millisecond.

Their rows are sorted, so two blocks share few pages, and gain little from sharing a transaction.
"""
SLICES_MAX = 8
"""Slices grow with a long queue, which thus stays bounded however fast entries arrive."""

_payload = attrgetter("payload")


def payload_bytes(entries: Sequence[Entry]) -> int:
    """Return the size of the entries' payloads."""
    return sum(map(len, map(_payload, entries)))


class RoomSearch(Enum):
    """How far `full_stores.make_room` has come."""

    TRYING = auto()
    """Its first remedies may still help, so nothing is refused yet."""
    WAITING = auto()


class QueueOwner(Protocol):
    """The part of `HostedReplica` that its queue needs."""

    partition_id: int
    replica: Replica
    store: LmdbStore
    partition: PartitionMachine
    dropped: bool

    @property
    def serving(self) -> bool:
        """Whether the replica leads and serves."""

    def applied_to(self, position: int) -> None:
        """Act on the entries up to `position`, which the store now has."""

    def contain(self, work: ReplicaWork, error: Exception, position: int = 0) -> None:
        """Record an unforeseen error of some work."""

    def require_lock(self) -> None:
        """Lock the replica, which lacks encryption keys. Raises StoreBroken if it cannot."""

    def forget_freshness(self) -> None:
        """Forget when the replica last had all of its leader's writes."""

    def seek_room(self) -> None:
        """Begin to make room in the full store."""


class ApplyQueue:
    """Gathers entries, so that many share one store transaction, and keeps those that the store refuses."""

    __slots__ = (
        "_context",
        "_events",
        "_hosted",
        "_replica",
        "_rows",
        "_store",
        "_unsent_bytes",
        "answers",
        "entries",
        "gatherers",
        "held",
        "mirrors",
        "paused",
        "refusal",
        "room_search",
        "waits_until",
        "watchers",
        "written_at",
        "written_since",
    )

    def __init__(self, hosted: Callable[[], QueueOwner], context: ReplicaContext, events: ReplicaEvents[Any]) -> None:
        self._hosted = hosted
        self._replica, self._store = hosted().replica, hosted().store
        self._context = context
        self._events = events
        self.answers = PendingAnswers()
        self.watchers: dict[object, Callable[[], object]] = {}
        """Callbacks that run once, when the applied state next changes or leadership is lost.

        While any waits, a leader applies its entries at once.
        """
        self.entries: list[Entry] = []
        self._rows: WaitingRows | None = None  # of `entries`, from the first read that asks
        self._unsent_bytes = 0  # of the entries that a large store has applied since it last asked for a write-back
        self.held: list[Entry] = []
        """Later entries, which wait for their pages (`cold_commits.py`). Their writes have not been answered."""
        self.mirrors: list[Callable[[WriteBatch], Awaitable[None]]] = []
        """For each live copy of the store, a function that waits until the copy is ready for a held write."""
        self.gatherers = 0
        """How many of the mirrors want all entries held, even if their pages are in memory."""
        self.written_since = self.written_at = -inf
        """When the present run of writes began, and when the applier last took some."""
        self.waits_until = 0.0
        """Until when the entries may wait if the store is small and busy (`applier.py`), and otherwise 0."""
        self.paused = False
        """Whether the store is full or broken."""
        self.refusal: StoreFull | None = None
        """Why it is paused, if the store is full."""
        self.room_search: RoomSearch | None = None

    @property
    def is_refused(self) -> bool:
        """Whether it is paused because the store is full."""
        return self.refusal is not None

    @property
    def size(self) -> int:
        """The bytes of all payloads."""
        return payload_bytes(self.entries)

    @property
    def is_small(self) -> bool:
        """Whether a store transaction's fixed cost would be a large part of applying these entries."""
        return len(self.entries) < SMALL_ENTRIES and self.size < SMALL_BYTES

    @property
    def is_confined(self) -> bool:
        """Whether the entries change only the items that they name, so that nothing but reads waits for them."""
        return all(map(is_confined, self.entries))

    @property
    def readable(self) -> int:
        """The position up to which a read sees the log after `flush_for`."""
        return self.entries[-1].position if self.entries and not self.paused else self._store.applied().position

    def commit(self, entries: tuple[Entry, ...]) -> None:
        """Queue committed entries for the store, and send their replies without waiting for it.

        A leader that is short of space or cannot apply tries to write the store first.
        """
        hosted = self._hosted()
        if hosted.dropped:  # a flush may end after the drop, which discarded the entries before these
            return
        self.entries += entries
        if self._replica.role == "leader" and (self._context.short_of_space or self.paused):
            self.flush()  # a long apply would block reads, so finish it before replying
        else:
            self.answers.release_up_to(entries[-1].position)
            is_awaited = hosted.partition.readers.are_urgent or bool(self.watchers)
            soon = self._replica.role == "leader" and (is_awaited or not hosted.serving)
            soon |= self._context.stale_reads.active  # an injected lag counts from the apply
            if self._store.is_known_large and not self.paused:
                soon |= self._is_small_commit_due(entries)
            if hosted.partition.observers and not soon:  # it is being copied, perhaps for a split that awaits its seal
                soon = any(is_seal(entry.payload) for entry in entries)
            self._events.apply_later(hosted, soon=soon)

    def _is_small_commit_due(self, added: Sequence[Entry]) -> bool:
        pace, now = self._context.small_commits, self._context.clock.boottime()
        return pace.is_due(self._replica.replica, self._store.applied(), payload_bytes(added), self.size, now)

    def flush_for(self, request: Read | None) -> bool:
        """Apply the entries before a read; None stands for one of the whole store. Return True if it needs none."""
        if request is not None and (self.waits_until or self._store.is_known_large) and not self.paused:
            rows = self._rows = self._rows or WaitingRows()
            rows.follow(self.entries, self._store.keys)
            if not rows.affect(request):
                return True
        self.flush()
        return False

    def hold(self, entries: Sequence[Entry]) -> None:
        """Keep committed entries that are not to be applied yet."""
        self.held += entries

    def take_held(self, count: int) -> tuple[Entry, ...]:
        """Remove and return the first held entries."""
        taken = tuple(self.held[:count])
        del self.held[:count]
        return taken

    def flush(self, count: int = sys.maxsize) -> None:
        """Apply the entries, or the first `count` of them, unless the queue is paused."""
        if not self.entries or self.paused:
            return
        entries, self.entries, self._rows = self.entries[:count], self.entries[count:], None
        try:
            self._write_to_store(entries)
        except Exception as error:
            applied = self._store.applied().position
            self.entries = [entry for entry in entries if entry.position > applied] + self.entries
            self._rows = None
            self.fail(error)
        if entries[0].position <= (position := self._store.applied().position):
            self.answers.release_up_to(position)
            self._hosted().applied_to(position)
            if self._store.is_known_large:
                self._note_unsent(payload_bytes(entries))

    def _note_unsent(self, size: int) -> None:
        """Ask for a write-back of a large store once it has applied half a small commit, in one piece or several."""
        self._unsent_bytes += size
        if 2 * self._unsent_bytes >= commit_bytes(self._store.applied()):
            self._unsent_bytes = 0
            self._context.small_commits.on_unsent(self._hosted().partition_id)

    def _write_to_store(self, entries: Sequence[Entry]) -> None:
        hosted, space = self._hosted(), self._context.space
        if space.is_lending and not space.shares_loan(leads=self._replica.role == "leader"):
            raise SpaceLent("the only free space is that of the ballast")
        try:
            hosted.partition.apply(entries)
        except StoreLocked:  # one of them has named keys that are not in memory
            hosted.require_lock()
            applied = self._store.applied().position
            hosted.partition.apply([entry for entry in entries if entry.position > applied])

    def apply_slice(self, slice_bytes: int = SLICE_BYTES) -> bool:
        """Apply as many entries as suit one turn of the event loop. Return whether more can be applied."""
        if self.size <= BLOCK_SLICE_BYTES:
            self.flush()
            return False
        payloads = list(map(_payload, self.entries))
        ends = list(accumulate(map(len, payloads)))
        size = BLOCK_SLICE_BYTES if is_block(max(payloads, key=len)) else slice_bytes
        self.flush(bisect(ends, max(size, ends[-1] // SLICES_MAX)) + 1)
        return bool(self.entries) and not self.paused

    def fail(self, error: Exception) -> None:
        """Handle a failed write to the store: pause until it is repaired or has room, or else halt the replica."""
        hosted = self._hosted()
        self.refusal = error.with_traceback(None) if isinstance(error, StoreFull) else None
        self.paused = self.is_refused or isinstance(error, DAMAGE)
        if (
            self.waits_until or self._store.is_known_large
        ):  # reads have counted on entries that may have waited for seconds
            hosted.forget_freshness()
        if isinstance(error, DAMAGE):
            self._events.damaged(hosted, Damage.STORE, f"its store cannot be written ({error})")
        elif isinstance(error, StoreFull):
            if not isinstance(error, MapFull | SpaceLent):
                self._context.space.write_failed(error)
            if self.room_search is None:
                self.room_search = RoomSearch.TRYING
                hosted.seek_room()
        else:
            hosted.contain(ReplicaWork.APPLYING, error, max(hosted.partition.applying_at, self._replica.applied + 1))

    def retry(self) -> None:
        """Apply the entries that a full store has refused, unless they were cleared since."""
        if self.is_refused:
            self.paused, self.refusal = False, None
            self.flush()

    def clear(self) -> None:
        """Discard the entries. They will be reloaded from the log."""
        self.entries, self.held, self._rows = [], [], None
        self.paused, self.refusal = False, None

    def notify_watchers(self) -> None:
        """Run the watchers, and forget them."""
        watchers, self.watchers = self.watchers, {}
        for watcher in watchers.values():
            watcher()
