"""Holds committed entries back until the pages that they will change are in memory.

To the rest of the replica it is as if they had committed a little later: a leader has not answered their writes yet,
so no read needs them. Whatever is in the apply queue can therefore be applied at any moment without a wait.
"""

import asyncio
from bisect import bisect
from collections import deque
from collections.abc import Callable, Sequence
from itertools import accumulate
from typing import Final, Protocol

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.replicas.apply_queue import ApplyQueue, payload_bytes
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.paging.fetcher import FetchPurpose, PageFetcher
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import WriteBatch

FETCH_ENTRIES, FETCH_BYTES = 32, 64 << 10
"""The entries whose pages are fetched together."""
LAG_MAX_S: Final = 0.5
BURST_S, BURST_BYTES = 0.05, 1 << 20
NODE_BYTES_MAX: Final = 32 << 20
"""A follower takes no more entries while its oldest held one has waited for `LAG_MAX_S`, or for `BURST_S` with so many
bytes behind it, or while the node holds this much. A leader's own writes in flight are bounded."""

type Release = Callable[[tuple[Entry, ...]], None]


class ApplyingReplica(Protocol):
    """The part of a hosted replica that applies its entries."""

    applying: ApplyQueue
    partition: PartitionMachine
    store: LmdbStore
    pages: PageFetcher
    dropped: bool


class ColdCommits:
    """The held entries of a node's replicas. Each replica's are in `applying.held`, where it can discard them."""

    def __init__(self, clock: Clock, tasks: Tasks) -> None:
        self._clock = clock
        self._tasks = tasks
        self._arrivals: dict[ApplyingReplica, deque[tuple[int, float]]] = {}
        """For each replica that has a task fetching its pages: up to which position entries came at which time."""
        self._sizes: dict[ApplyingReplica, int] = {}

    def hold(self, hosted: ApplyingReplica, entries: tuple[Entry, ...], release: Release) -> None:
        """Pass these entries to `release` once their pages are fetched, and after those held before them."""
        if not hosted.applying.held:
            if all(entry.kind != NORMAL for entry in entries):
                release(entries)  # as after an election, which thousands of replicas may have at once
                return
            if hosted not in self._arrivals:
                self._tasks.essential(self._fetch_all(hosted, release))
            self._arrivals[hosted], self._sizes[hosted] = deque(), 0
        hosted.applying.hold(entries)
        self._arrivals[hosted].append((entries[-1].position, self._clock.boottime()))
        self._sizes[hosted] += payload_bytes(entries)

    def is_behind(self, hosted: ApplyingReplica) -> bool:
        """Return whether a follower that holds entries must take no more for now.

        Its log then falls behind, so that it is not made the leader while it could not serve.
        """
        if hosted not in self._arrivals:
            return False
        waited_s = self._clock.boottime() - self._arrivals[hosted][0][1]
        limit_s = BURST_S if self._sizes[hosted] > BURST_BYTES else LAG_MAX_S
        return waited_s > limit_s or sum(self._sizes.values()) > NODE_BYTES_MAX

    async def _fetch_all(self, hosted: ApplyingReplica, release: Release) -> None:
        queue = hosted.applying
        while (held := queue.held) and not hosted.dropped:
            entries = held[:FETCH_ENTRIES]
            del entries[bisect(list(accumulate(len(entry.payload) for entry in entries)), FETCH_BYTES) + 1 :]
            await _fetch(hosted, entries)
            if queue.held is held:  # otherwise the replica has lost its state, and has discarded them
                self._sizes[hosted] -= payload_bytes(entries)
                arrivals = self._arrivals[hosted]
                while arrivals and arrivals[0][0] <= entries[-1].position:
                    arrivals.popleft()
                release(queue.take_held(len(entries)))
            if queue.held:
                await asyncio.sleep(0)
        del self._arrivals[hosted], self._sizes[hosted]


async def _fetch(hosted: ApplyingReplica, entries: Sequence[Entry]) -> None:
    """Fetch the pages that the entries will change, in the replica's store and in its live copies."""
    batch = WriteBatch()

    def forecast(probe: RowProbe) -> None:
        nonlocal batch
        batch = hosted.partition.rehearse(entries, probe)

    if hosted.store.pages.checks_due or hosted.applying.mirrors:
        await hosted.pages.fetch(hosted.store, forecast, FetchPurpose.APPLY)
    for fetch_mirrored in list(hosted.applying.mirrors):
        await fetch_mirrored(batch)
