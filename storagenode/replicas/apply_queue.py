"""The committed entries of one replica that its store does not have yet.

`HostedReplica` appends to `entries` as they commit. `applier.py` later calls `apply_slice`, which applies a *slice*: a
part small enough not to block the event loop for long. A read calls `flush_for`, which applies them all, unless
the store is large and none of them can affect that read.
"""

import sys
from bisect import bisect
from collections.abc import Awaitable, Callable, Sequence
from enum import Enum, auto
from itertools import accumulate
from operator import attrgetter

from trizone.replication.messages import Entry
from trizone.storagenode.core.store_errors import DAMAGE, StoreFull
from trizone.storagenode.replicas.waiting_rows import Read, WaitingRows, is_confined
from trizone.storagenode.state.commands.blocks import is_block
from trizone.storagenode.storage.store import Store, WriteBatch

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


class RoomSearch(Enum):
    """How far `full_stores.make_room` has come."""

    TRYING = auto()
    """Its first remedies may still help, so nothing is refused yet."""
    WAITING = auto()


class ApplyQueue:
    """Gathers entries, so that many share one store transaction, and keeps those that the store refuses."""

    __slots__ = (
        "_applied",
        "_apply",
        "_failed",
        "_rows",
        "_store",
        "entries",
        "gatherers",
        "held",
        "mirrors",
        "paused",
        "refusal",
        "room_search",
    )

    def __init__(
        self,
        store: Store,
        apply: Callable[[Sequence[Entry]], None],
        applied: Callable[[int], None],
        failed: Callable[[Exception], None],
    ) -> None:
        """`apply` writes to `store`. Then `failed` gets its error, if any, and `applied` the position reached."""
        self._store = store
        self._apply = apply
        self._applied = applied
        self._failed = failed
        self.entries: list[Entry] = []
        self._rows: WaitingRows | None = None  # of `entries`, from the first read that asks
        self.held: list[Entry] = []
        """Later entries, which wait for their pages (`cold_commits.py`). Their writes have not been answered."""
        self.mirrors: list[Callable[[WriteBatch], Awaitable[None]]] = []
        """For each live copy of the store, a function that waits until the copy is ready for a held write."""
        self.gatherers = 0
        """How many of the mirrors want all entries held, even if their pages are in memory."""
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
        return sum(map(len, map(_payload, self.entries)))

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

    def flush_for(self, request: Read | None) -> bool:
        """Apply the entries before a read; None stands for one of the whole store. Return True if it needs none."""
        if request is not None and self._store.is_known_large and not self.paused:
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
            self._apply(entries)
        except Exception as error:
            applied = self._store.applied().position
            self.entries = [entry for entry in entries if entry.position > applied] + self.entries
            self._rows = None
            self.fail(error)
        if entries[0].position <= (position := self._store.applied().position):
            self._applied(position)

    def apply_slice(self) -> bool:
        """Apply as many entries as suit one turn of the event loop. Return whether more can be applied."""
        if self.size <= BLOCK_SLICE_BYTES:
            self.flush()
            return False
        payloads = list(map(_payload, self.entries))
        ends = list(accumulate(map(len, payloads)))
        size = BLOCK_SLICE_BYTES if is_block(max(payloads, key=len)) else SLICE_BYTES
        self.flush(bisect(ends, max(size, ends[-1] // SLICES_MAX)) + 1)
        return bool(self.entries) and not self.paused

    def fail(self, error: Exception) -> None:
        """Report that the store cannot be written, and pause if it is full or broken."""
        self.refusal = error.with_traceback(None) if isinstance(error, StoreFull) else None
        self.paused = self.is_refused or isinstance(error, DAMAGE)
        self._failed(error)

    def retry(self) -> None:
        """Apply the entries that a full store has refused, unless they were cleared since."""
        if self.is_refused:
            self.paused, self.refusal = False, None
            self.flush()

    def clear(self) -> None:
        """Discard the entries. They will be reloaded from the log."""
        self.entries, self.held, self._rows = [], [], None
        self.paused, self.refusal = False, None

    def detach(self) -> None:
        """Drop the callbacks, which would keep a dropped replica alive in a reference cycle."""
        self._apply = lambda _: None
        self._applied = lambda _: None
        self._failed = lambda _: None
