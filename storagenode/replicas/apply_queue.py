"""The committed entries of one replica that its store does not have yet."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence

from trizone.replication.messages import Entry
from trizone.storagenode.storage.errors import DAMAGE, StoreFull
from trizone.storagenode.storage.store import Store

SMALL_ENTRIES, SMALL_BYTES = 128, 128 << 10


class ApplyQueue:
    """Gathers entries, so that many share one store transaction, and keeps those that the store refuses."""

    __slots__ = ("_applied", "_apply", "_failed", "_store", "entries", "paused")

    def __init__(
        self,
        store: Store,
        apply: Callable[[Sequence[Entry]], None],
        applied: Callable[[int], None],
        failed: Callable[[BaseException], None],
    ) -> None:
        """`apply` writes to `store`. Then `failed` gets its error, if any, and `applied` the position reached."""
        self._store = store
        self._apply = apply
        self._applied = applied
        self._failed = failed
        self.entries: list[Entry] = []
        self.paused = False
        """Whether the store is full or broken."""

    @property
    def size(self) -> int:
        """The bytes of all payloads."""
        return sum([len(entry.payload) for entry in self.entries])

    @property
    def is_small(self) -> bool:
        """Whether a store transaction's fixed cost would be a large part of applying these entries."""
        return len(self.entries) < SMALL_ENTRIES and self.size < SMALL_BYTES

    def flush(self) -> None:
        """Apply the entries, unless the queue is paused."""
        if not self.entries or self.paused:
            return
        entries, self.entries = self.entries, []
        try:
            self._apply(entries)
        except BaseException as error:
            applied = self._store.applied().position
            self.entries = [entry for entry in entries if entry.position > applied] + self.entries
            self.paused = expected = isinstance(error, (StoreFull, *DAMAGE))
            self._failed(error)
            if not expected:
                raise
        if entries[0].position <= (position := self._store.applied().position):
            self._applied(position)

    async def resume_after(self, seconds: float) -> None:
        """Try again after a pause, unless the queue was cleared by then."""
        entries = self.entries
        await asyncio.sleep(seconds)
        if self.paused and self.entries is entries:
            self.paused = False
            self.flush()

    def clear(self) -> None:
        """Discard the entries. They will be reloaded from the log."""
        self.entries, self.paused = [], False

    def detach(self) -> None:
        """Let go of a dropped replica."""
        self._apply = lambda _: None
        self._applied = lambda _: None
        self._failed = lambda _: None
