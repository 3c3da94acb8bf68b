"""Shares a node's disk between all work that waits for pages, and reads them on threads.

A *fetch* takes one or more rounds, since a branch page must be read before its child is known. Fetches wait in a queue
for each store and purpose, and the queues take turns. So a cold table delays another by only a few reads. A few *lanes*
each pass one small batch of reads to a thread at a time, which bounds the queue that the log's syncs find at the disk.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from enum import Enum
from functools import cached_property, partial
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.tasks import Tasks
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.paging.lookups import Extent, StorePages
from trizone.storagenode.storage.paging.probe import Forecast, RowProbe

LANES: Final = 3
LANE_READS: Final = 16
LANE_READS_BESIDE_LOG: Final = 8
"""The size of a batch while the log is being written. At 3,000 IOPS, all lanes then delay a write by 8 ms."""
PAGES_PER_READ: Final = 16
"""A large read counts as one more for so many pages."""
TURN_READS: Final = 4
TURN_S: Final = 0.004
"""How long all searches together may occupy one turn of the event loop. A round that has begun is finished."""
OPEN_STORES_MAX: Final = 64
"""So many stores keep a file descriptor for their checks."""
COLD_S: Final = 10.0
COLD_AFTER_FAULTS_S: Final = 0.5
"""Faults alone may be those of the program's own code."""
FAULTS_MIN: Final = 4
"""Fewer page faults between two calls of `watch` cost less than checking the stores would."""


class FetchPurpose(Enum):
    """What waits for pages. The values are a metric's labels."""

    REQUEST = "request"
    APPLY = "apply"
    JOB = "job"


class PageFetch:
    """The fetching of the pages of one forecast."""

    __slots__ = ("began_at", "extents", "is_done", "on_done", "pages", "probe", "purpose", "reading", "reads")

    def __init__(
        self, pages: StorePages, probe: RowProbe, purpose: FetchPurpose, on_done: Callable[[], object], now: float
    ) -> None:
        self.pages, self.probe, self.purpose, self.on_done, self.began_at = pages, probe, purpose, on_done, now
        self.extents: list[Extent] = []
        """Those of this round that no lane has taken yet."""
        self.reading = 0
        """The parts of this round that lanes have taken and not finished."""
        self.reads = 0
        self.is_done = False

    def take(self, reads: int) -> list[Extent]:
        """Remove the next extents for a lane."""
        taken, self.extents = self.extents[:reads], self.extents[reads:]
        self.reading += 1
        self.reads += len(taken)
        return taken

    def cancel(self) -> None:
        """Read no more, and let go of the work that waited."""
        if not self.is_done:
            self.is_done, self.extents = True, []
            del self.probe, self.on_done


class PageFetcher:
    """Fetches pages for all stores of a node. Its public counters are for metrics.

    `executor` should have `LANES` threads. `on_wait` is called whenever clients wait for pages. `page_faults` counts
    how often any thread has waited for a page that was not fetched.
    """

    def __init__(
        self,
        clock: Clock,
        tasks: Tasks,
        executor: BlockingExecutor,
        stores: Callable[[], Iterable[LmdbStore]],
        on_wait: Callable[[], object],
        page_faults: Callable[[], int],
        memory_bytes: Callable[[], int] = lambda: 0,
    ) -> None:
        self.is_cold = False
        """Whether the node has lacked pages within the last `COLD_S`."""
        self.waits = dict.fromkeys(FetchPurpose, 0)
        self.waited_s = dict.fromkeys(FetchPurpose, 0.0)
        self.reads = self.pages_read = 0
        self.total_search_s = 0.0
        """How long searches for missing pages have occupied the event loop."""
        self._clock = clock
        self._tasks = tasks
        self._executor = executor
        self._stores = stores
        self._on_wait = on_wait
        self._page_faults = page_faults
        self._find_memory = memory_bytes
        self._queues: dict[tuple[StorePages, FetchPurpose], deque[PageFetch]] = {}  # in the order of their turns
        self._open: dict[StorePages, None] = {}
        self._lanes = 0
        self._searched_s = 0.0
        self._batches_begun: list[float] = []
        self._lane_reads = LANE_READS_BESIDE_LOG
        self._cold_until = 0.0
        self._seen_faults = self._seen_reads = 0

    def watch(self, *, is_logging: bool) -> None:
        """Have all stores checked if pages were missing since the last call."""
        faults = self._page_faults()
        if faults - self._seen_faults >= FAULTS_MIN or self.reads != self._seen_reads:
            self._lane_reads = LANE_READS_BESIDE_LOG if is_logging else LANE_READS
            seconds = COLD_AFTER_FAULTS_S if self.reads == self._seen_reads else COLD_S
            self.is_cold, self._cold_until = True, max(self._cold_until, self._clock.boottime() + seconds)
            self._seen_reads = self.reads
            for store in self._stores():
                store.pages.suspect()
        elif self.is_cold:
            self.is_cold = self._clock.boottime() < self._cold_until
        self._seen_faults = faults

    @property
    def client_waits(self) -> int:
        """How often requests and applies have waited for pages."""
        return self.waits[FetchPurpose.REQUEST] + self.waits[FetchPurpose.APPLY]

    @cached_property
    def memory_bytes(self) -> int:
        """The most memory that the node and the stores' pages may take."""
        return self._find_memory()

    def hanging_for(self) -> float:
        """Return for how many seconds the oldest batch of reads has been running."""
        return self._clock.boottime() - self._batches_begun[0] if self._batches_begun else 0.0

    def start(
        self, store: LmdbStore, forecast: Forecast, purpose: FetchPurpose, on_done: Callable[[], object]
    ) -> PageFetch | None:
        """Begin to fetch the pages of a forecast. Return None, and never call `on_done`, if none is missing.

        On a node that lacks pages, this always checks: requests for hot keys may have cleared the store of suspicion.
        """
        if self.is_cold:
            store.pages.suspect()
        return self.check(store, forecast, purpose, on_done) if store.pages.checks_due else None

    def check(
        self,
        store: LmdbStore,
        forecast: Forecast,
        purpose: FetchPurpose,
        on_done: Callable[[], object],
        *,
        at_once: bool = True,
    ) -> PageFetch | None:
        """As `start`, for frequent work on a store with `checks_due`. Unless `at_once`, a lane begins the search."""
        probe, extents = RowProbe(store, forecast), []
        if at_once and purpose is FetchPurpose.REQUEST:  # requests count against their own turn
            self._keep_open(store.pages)
            extents = probe.next_extents()
        elif at_once and self._searched_s < TURN_S:
            extents = self._search(store.pages, probe)
        if probe.is_done:
            return None
        fetch = PageFetch(store.pages, probe, purpose, on_done, self._clock.boottime())
        fetch.extents = extents
        self._queue_of(fetch).append(fetch)
        if not self._lanes or self._lanes == len(self._batches_begun):  # otherwise a lane is about to take it
            self._add_lane()
        return fetch

    async def fetch(self, store: LmdbStore, forecast: Forecast, purpose: FetchPurpose = FetchPurpose.JOB) -> int:
        """Wait for the pages of a forecast, and return the number of reads. It yields only if it must wait."""
        if not (self.is_cold or store.pages.checks_due):
            return 0
        done = asyncio.Event()
        # Applies are as frequent as requests, so they must be able to clear a store of suspicion.
        start = self.check if purpose is FetchPurpose.APPLY and store.pages.checks_due else self.start
        if (fetch := start(store, forecast, purpose, done.set)) is None:
            return 0
        try:
            await done.wait()
        finally:
            fetch.cancel()
        return fetch.reads

    def _search(self, pages: StorePages, probe: RowProbe) -> list[Extent]:
        """Run one round of a probe, and count its time against this turn of the event loop."""
        self._keep_open(pages)
        began = self._clock.boottime()
        extents = probe.next_extents()
        if (seconds := self._clock.boottime() - began) and not self._searched_s:
            asyncio.get_running_loop().call_soon(self._begin_turn)
        self._searched_s += seconds
        self.total_search_s += seconds
        return extents

    def _begin_turn(self) -> None:
        self._searched_s = 0.0

    def _keep_open(self, pages: StorePages) -> None:
        if pages not in self._open:
            self._open[pages] = None
            if len(self._open) > OPEN_STORES_MAX:
                del self._open[oldest := next(iter(self._open))]
                oldest.rest()

    def _queue_of(self, fetch: PageFetch) -> deque[PageFetch]:
        return self._queues.setdefault((fetch.pages, fetch.purpose), deque())

    def _add_lane(self) -> None:
        if self._lanes < LANES:
            self._lanes += 1
            self._tasks.essential(self._run_lane())

    async def _run_lane(self) -> None:
        try:
            while self._queues:
                fetches, extents = self._next_batch()
                if self._queues:
                    self._add_lane()
                await self._read(extents)
                for fetch in reversed(fetches):  # the oldest ends up first in its queue again
                    while self._searched_s >= TURN_S:  # noqa: ASYNC110  it waits for the next turn
                        await asyncio.sleep(0)
                    fetch.reading -= 1
                    if not (fetch.reading or fetch.extents or fetch.is_done):
                        self._next_round(fetch)
        finally:
            self._lanes -= 1

    def _next_batch(self) -> tuple[list[PageFetch], dict[StorePages, list[Extent]]]:
        """Take a lane's next reads from the queues in turn."""
        fetches: list[PageFetch] = []
        extents: dict[StorePages, list[Extent]] = {}
        room = self._lane_reads
        while self._queues and room > 0:
            queue = self._queues.pop(key := next(iter(self._queues)))
            room_after = max(0, room - TURN_READS)
            while queue and room > room_after:
                fetches.append(fetch := queue[0])
                if taken := fetch.take(room - room_after):
                    extents.setdefault(fetch.pages, []).extend(taken)
                if not fetch.extents:
                    queue.popleft()
                pages = sum(map(len, taken))
                self.reads += len(taken)
                self.pages_read += pages
                room -= max(len(taken) + pages // PAGES_PER_READ, not fetch.is_done)
            if queue:
                self._queues[key] = queue
        return fetches, extents

    async def _read(self, extents: dict[StorePages, list[Extent]]) -> None:
        self._batches_begun.append(began_at := self._clock.boottime())
        try:
            await (self._executor.run(partial(_read_all, extents)) if extents else asyncio.sleep(0))
        finally:
            self._batches_begun.remove(began_at)

    def _next_round(self, fetch: PageFetch) -> None:
        fetch.extents = self._search(fetch.pages, fetch.probe)
        if not fetch.probe.is_done:
            self._queue_of(fetch).appendleft(fetch)
            return
        if fetch.reads:
            self.waits[fetch.purpose] += 1
            self.waited_s[fetch.purpose] += self._clock.boottime() - fetch.began_at
            if fetch.purpose is not FetchPurpose.JOB:
                self._on_wait()
        fetch.on_done()
        fetch.cancel()


class PageLatch:
    """Lets work that runs in steps, and cannot await, skip its turns until the pages of its next step are fetched."""

    def __init__(self) -> None:
        self._fetch: PageFetch | None = None

    def opens(self, fetcher: PageFetcher, store: LmdbStore, forecast: Forecast, wake: Callable[[], object]) -> bool:
        """Return whether to take the step now. If not, `wake` is called when it can be taken."""
        if self._fetch is None:
            self._fetch = fetcher.start(store, forecast, FetchPurpose.JOB, wake)
        elif self._fetch.is_done:
            self._fetch = None
        return self._fetch is None


def _read_all(extents: dict[StorePages, list[Extent]]) -> None:
    for pages, wanted in extents.items():
        pages.read(wanted)
