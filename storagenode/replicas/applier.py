"""Schedules when replicas apply committed entries.

A write is acknowledged once a majority has logged it, and a read first applies the acknowledged writes that it needs.
Entries can therefore accumulate and share one store transaction.

A replica that calls `later` is *gathering*. Every `GATHER_SECONDS`, a *pass* moves some gathering replicas to those
*waiting*, which `run` applies. `soon` skips the gathering. A replica that `feeds_readers` is a leader whose applied
writes go on to indexes, other regions or the archive.
"""

import asyncio
from collections.abc import Callable, Iterator
from itertools import islice
from typing import TYPE_CHECKING, Final

from trizone.storagenode.core.store_errors import StoreError
from trizone.storagenode.replicas.apply_queue import SLICE_BYTES, SMALL_BYTES

if TYPE_CHECKING:
    from trizone.storagenode.replicas.hosted import HostedReplica

GATHER_SECONDS: Final = 0.05
SMALL_PER_PASS: Final = 3
PASSES_MAX: Final = 10
"""A replica with few entries is taken only if it is among a pass's first `SMALL_PER_PASS`, or after so many passes."""
TURN_PASSES: Final = 4
TURN_BYTES_MAX: Final = 512 << 10
"""A partition has its turn in every fourth pass, or at this size.

Larger batches share more pages, and a transaction's lock that is set and removed within one batch never reaches the
store. Turns keep the pause of each pass short. A leader that feeds readers applies in every pass, which bounds the lag
of its indexes.
"""
LATE_PASSES: Final = 50
"""How much longer than `PASSES_MAX` the few entries of a large store may wait, which makes 3 s.

Under a checkpoint, each transaction sends about 11 pages to the disk besides those of its items.
"""
LATE_BYTES_MAX, LATE_ENTRY_BYTES = 4 << 20, 1 << 10
"""Bounds those entries on the whole node. Each counts with the second size besides its payload."""
BUSY_AFTER_S, BUSY_GAP_S = 2.0, 2.0
"""A small store is *busy* once it has been written for the first time, without a pause as long as the second."""
BUSY_WAIT_MAX_S: Final = 5.0
"""A busy store's entries wait for half as long as it has been written, up to this."""
DENSE_STORE_BYTES: Final = 12 << 20
DENSE_BATCH_BYTES_MAX: Final = 3 << 20
"""Up to the first size, a busy store gathers half its own size, so that its writes share pages. Each of those pages
reaches the disk. The second size bounds the pause of the event loop."""
BUSY_BYTES_MAX: Final = 24 << 20
"""Bounds the entries of all busy stores, counted as for `LATE_BYTES_MAX`."""
BACKLOG: Final = 32
"""While more replicas than this wait, each step of `run` also applies this many urgent ones, such as new leaders."""


class Applier:
    """Applies one slice of a replica's entries at a time, yielding to the event loop in between."""

    def __init__(self, has_ample_space: Callable[[], bool]) -> None:
        """Replicas await their turn only while `has_ample_space()`: on a full disk, unapplied entries block reads."""
        self._has_ample_space = has_ample_space
        self._gathering: dict[HostedReplica, int] = {}  # with the pass that must take each, oldest first
        self._passes = 0
        self._has_met_large = False  # until then, passes do not look for large stores
        self._busy: dict[HostedReplica, int] = {}  # those of them that wait beyond their turn, with their sizes
        self._busy_bytes = 0
        self._waiting: dict[HostedReplica, None] = {}
        self._urgent: dict[HostedReplica, None] = {}  # a subset of those
        self._wanted = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None

    def later(self, hosted: HostedReplica) -> None:
        """The replica has committed entries to apply, and more may come."""
        if hosted not in self._gathering:
            self._gathering[hosted] = self._passes + PASSES_MAX
            self._has_met_large |= hosted.store.is_known_large
            _note_writes(hosted)
            self._arm()

    def soon(self, hosted: HostedReplica) -> None:
        """The replica has committed entries that something waits for."""
        self._waiting[hosted] = self._urgent[hosted] = None
        self._wanted.set()

    async def run(self) -> None:
        """Apply until cancelled."""
        while True:
            await self._wanted.wait()
            self._wanted.clear()
            while self._waiting:
                await asyncio.sleep(0)
                self._apply(next(iter(self._waiting)))
                has_backlog = len(self._waiting) > BACKLOG
                for hosted in list(islice(self._urgent, BACKLOG)):
                    # A new leader serves only once it has applied. Those of a new table, still at position 0, are
                    # applied together, so that one report to auto-admin covers them all.
                    if has_backlog or not hosted.partition.applied.position:
                        self._apply(hosted)

    def _arm(self) -> None:
        if self._timer is None and self._gathering:
            # Nodes on one machine share this clock. Applying at the same moments, they stall writes once, not twice.
            loop = asyncio.get_running_loop()
            tick = round(loop.time() / GATHER_SECONDS) + 1
            self._timer = loop.call_at(tick * GATHER_SECONDS, self._take_due, tick)

    def _take_due(self, tick: int) -> None:
        """Run one pass. `tick` is its time, in units of `GATHER_SECONDS`."""
        self._timer = None
        self._passes += 1
        may_defer = self._has_ample_space()
        gathering = self._not_late() if self._has_met_large and may_defer else self._gathering.items()
        due = [
            (hosted, last_pass)
            for hosted, last_pass in gathering
            if not (may_defer and last_pass > self._passes and _awaits_turn(hosted, tick))
        ]
        for rank, (hosted, last_pass) in enumerate(due):
            is_due = rank < SMALL_PER_PASS or last_pass <= self._passes or hosted.feeds_readers
            if is_due or not hosted.applying.is_small:
                del self._gathering[hosted]
                if may_defer and hosted.applying.waits_until and self._gathers_more(hosted):
                    self._gathering[hosted] = self._passes + PASSES_MAX
                else:
                    self._waiting[hosted] = None
        self._wanted.set()
        self._arm()

    def _not_late(self) -> Iterator[tuple[HostedReplica, int]]:
        """Yield the gathering replicas and their last passes, except those of large stores that wait for longer."""
        room = LATE_BYTES_MAX
        for hosted, last_pass in self._gathering.items():
            queue = hosted.applying
            may_wait = hosted.store.is_known_large and self._passes < last_pass + LATE_PASSES
            if may_wait and hosted.may_apply_late and queue.entries and queue.is_small:
                size = queue.size + LATE_ENTRY_BYTES * len(queue.entries)
                if size <= room:
                    room -= size
                    continue
            yield hosted, last_pass

    def _gathers_more(self, hosted: HostedReplica) -> bool:
        """Return whether a busy store lets its turn pass."""
        queue = hosted.applying
        if asyncio.get_running_loop().time() >= queue.waits_until or not (queue.entries and hosted.may_apply_late):
            return False
        try:
            live = hosted.store.space().live
        except StoreError:  # the write reports it
            return False
        batch_bytes = min(max(live // 2, TURN_BYTES_MAX), DENSE_BATCH_BYTES_MAX)
        if (size := queue.size) >= (batch_bytes if live <= DENSE_STORE_BYTES else SMALL_BYTES):
            return False
        size += LATE_ENTRY_BYTES * len(queue.entries)
        self._busy_bytes += size - self._busy.get(hosted, 0)
        self._busy[hosted] = size
        return self._busy_bytes <= BUSY_BYTES_MAX

    def _apply(self, hosted: HostedReplica) -> None:
        del self._waiting[hosted]
        self._gathering.pop(hosted, None)
        self._urgent.pop(hosted, None)
        slice_bytes = DENSE_BATCH_BYTES_MAX + SLICE_BYTES if hosted in self._busy else SLICE_BYTES
        self._busy_bytes -= self._busy.pop(hosted, 0)
        hosted.applying.written_at = asyncio.get_running_loop().time()
        if hosted.applying.apply_slice(slice_bytes):
            self._waiting[hosted] = None


def _note_writes(hosted: HostedReplica) -> None:
    """Decide for how long the entries of a replica that begins to gather may wait, if its store is small and busy."""
    queue, now = hosted.applying, asyncio.get_running_loop().time()
    if now - queue.written_at > BUSY_GAP_S:
        queue.written_since = now
    written_s, store = now - queue.written_since, hosted.store
    is_busy = written_s >= BUSY_AFTER_S and store.checkpoints is not None and not store.is_known_large
    queue.waits_until = now + min(written_s / 2, BUSY_WAIT_MAX_S) if is_busy else 0.0


def _awaits_turn(hosted: HostedReplica, tick: int) -> bool:
    """Return whether the replica should skip this pass. Adding its id spreads the partitions over the passes."""
    is_early = (tick + hosted.partition_id) % TURN_PASSES != 0
    return is_early and not hosted.feeds_readers and hosted.applying.size < TURN_BYTES_MAX
