"""Holds committed entries back until the pages that they will change are in memory.

To the rest of the replica it is as if they had committed a little later: a leader has not answered their writes yet,
so no read needs them. Whatever is in the apply queue can therefore be applied at any moment without a wait.
"""

from __future__ import annotations

import asyncio
from bisect import bisect
from collections.abc import Callable, Sequence
from itertools import accumulate
from typing import TYPE_CHECKING, Final

from trizone.cluster.runtime.tasks import Tasks
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.storage.paging.fetcher import FetchPurpose
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import WriteBatch

if TYPE_CHECKING:
    from trizone.storagenode.replicas.hosted import HostedReplica

FETCH_ENTRIES, FETCH_BYTES = 128, 96 << 10
"""The entries whose pages are fetched together."""
REPLICA_BYTES_MAX: Final = 4 << 20
NODE_BYTES_MAX: Final = 32 << 20
"""While more is held back, the node takes no more entries from leaders. A leader's own writes in flight are bounded."""

Release = Callable[[tuple[Entry, ...]], None]


class ColdCommits:
    """The held entries of a node's replicas. Each replica's are in `applying.held`, where it can discard them."""

    def __init__(self, tasks: Tasks) -> None:
        self.sizes: dict[HostedReplica, int] = {}
        """The bytes held for each replica that has a task fetching its pages."""
        self._tasks = tasks
        self._progress = asyncio.Event()

    def hold(self, hosted: HostedReplica, entries: tuple[Entry, ...], release: Release) -> None:
        """Pass these entries to `release` once their pages are fetched, and after those held before them."""
        if not hosted.applying.held and all(entry.kind != NORMAL for entry in entries):
            release(entries)  # as after an election, which thousands of replicas may have at once
            return
        hosted.applying.hold(entries)
        if hosted not in self.sizes:
            self._tasks.essential(self._fetch_all(hosted, release))
        self.sizes[hosted] = self.sizes.get(hosted, 0) + _size_of(entries)

    async def wait_for_room(self, replicas: Sequence[HostedReplica | None]) -> None:
        """Wait until these followers may take more entries."""
        while (size := max((self.sizes.get(each, 0) for each in replicas if each is not None), default=0)) and (
            size > REPLICA_BYTES_MAX or sum(self.sizes.values()) > NODE_BYTES_MAX
        ):
            self._progress.clear()
            await self._progress.wait()

    async def _fetch_all(self, hosted: HostedReplica, release: Release) -> None:
        queue = hosted.applying
        while (held := queue.held) and not hosted.dropped:
            entries = held[:FETCH_ENTRIES]
            del entries[bisect(list(accumulate(len(entry.payload) for entry in entries)), FETCH_BYTES) + 1 :]
            await _fetch(hosted, entries)
            if queue.held is held:
                self.sizes[hosted] -= _size_of(entries)
                release(queue.take_held(len(entries)))
            else:  # the replica has lost its state, and has discarded them
                self.sizes[hosted] = _size_of(queue.held)
            self._progress.set()
            if queue.held:
                await asyncio.sleep(0)
        del self.sizes[hosted]
        self._progress.set()


async def _fetch(hosted: HostedReplica, entries: Sequence[Entry]) -> None:
    """Fetch the pages that the entries will change, in the replica's store and in its live copies."""
    batch = WriteBatch()

    def forecast(probe: RowProbe) -> None:
        nonlocal batch
        batch = hosted.partition.rehearse(entries, probe)

    await hosted.pages.fetch(hosted.store, forecast, FetchPurpose.APPLY)
    for fetch_mirrored in list(hosted.applying.mirrors):
        await fetch_mirrored(batch)


def _size_of(entries: Sequence[Entry]) -> int:
    return sum(len(entry.payload) for entry in entries)
