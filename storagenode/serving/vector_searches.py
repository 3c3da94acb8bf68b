"""Runs vector searches on a storage node without blocking its event loop.

A search is a long read in the backlog. It alternates between two things: a step on the event loop, which collects the
next *round* of vectors from the replica's cache of *blocks* (`storagenode/vectors/`), and scoring that round in
threads. `VectorSearches` holds what all searches share, and `SearchRun` is one search. numpy is slow to import, so a
thread imports it when the first search arrives.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Final
from zlib import crc32

from trizone.cluster.failures import failure_of
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import internal, overloaded
from trizone.storagenode.connections.backlog import QueuedRequest
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.replicas.use import ReplicaUse
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.storage.paging.fetcher import FetchPurpose
from trizone.storagenode.storage.paging.probe import RowProbe

if TYPE_CHECKING:
    from trizone.storagenode.vectors.cache import ReplicaBlocks, VectorCache
    from trizone.storagenode.vectors.search import SearchRound, VectorSearch

SWEEP_INTERVAL_S: Final = 1.0
"""How often the cache frees the blocks of replicas that were dropped, split, locked or replaced."""
WAIT_SHARE_MIN, WAIT_SHARE_MAX = 0.25, 0.5
"""A search is not started once it has waited for a share of its deadline between these bounds."""
ADMITTED_IDS_MAX: Final = 256


class VectorSearches:
    """The cache and the threads of a node's searches. `threads()` says how many threads a search may use now."""

    def __init__(
        self, clock: Clock, tasks: Tasks, executor: BlockingExecutor, threads: Callable[[], int], cache_bytes: int
    ) -> None:
        self.threads = threads
        self.tasks = tasks
        self.cache: VectorCache | None = None
        self.clock = clock
        self._executor = executor
        self._cache_bytes = cache_bytes
        self._turn = asyncio.Lock()
        self._blocks: dict[PartitionMachine, tuple[ReplicaUse, ReplicaBlocks]] = {}
        self._admitted_ids: deque[str] = deque(maxlen=ADMITTED_IDS_MAX)

    def admits(self, responder: Responder) -> bool:
        """Return whether a search may start, or has already waited too long.

        Without this, under steady overload each search would start just before its deadline, and none would finish.
        A client's search needs all of its partitions. So once one of them is admitted here, the others are too, and the
        longest wait is derived from the client's request id, which makes all nodes prefer the same searches.
        """
        request = responder.request
        if request.request_id and request.request_id in self._admitted_ids:
            return True
        share = WAIT_SHARE_MAX - (WAIT_SHARE_MAX - WAIT_SHARE_MIN) * crc32(request.request_id.encode()) / 2**32
        if self.clock.boottime() - responder.received_at > share * request.deadline_ms / 1000:
            return False
        self._admitted_ids.append(request.request_id)
        return True

    async def in_threads[Result](
        self, parts: Sequence[Callable[[], Result]], is_wanted: Callable[[], bool] = lambda: True
    ) -> list[Result]:
        """Run `parts` in parallel, after those of earlier searches. Returns [] if they are not wanted by then."""
        async with self._turn:
            return await asyncio.gather(*map(self._executor.run, parts)) if is_wanted() else []

    async def load(self) -> None:
        """Import the search code with numpy, and create `cache`. Raises ImportError."""
        await self.in_threads([partial(import_module, "trizone.storagenode.vectors.search")])
        if self.cache is None:
            from trizone.storagenode.vectors.cache import VectorCache

            self.cache = VectorCache(self._cache_bytes, self.clock.boottime)
            self.tasks.essential(self._sweep())

    def begin(self, hosted: HostedReplica, query: storage_pb2.Query) -> VectorSearch:
        """Start a search of the replica, whose writes from now on update its cached blocks. Call `load` first."""
        from trizone.storagenode.vectors.cache import ReplicaBlocks
        from trizone.storagenode.vectors.search import VectorSearch

        machine = hosted.partition
        space = None if machine.schema is None else machine.schema.vector
        assert space is not None
        assert self.cache is not None
        if machine not in self._blocks:
            self._blocks[machine] = (
                hosted.begin_use(StorePurpose.READ),
                (blocks := ReplicaBlocks(self.cache, hosted.store)),
            )
            machine.before_write = blocks.before_write
        return VectorSearch(query, hosted.keys, space, self._blocks[machine][1])

    async def _sweep(self) -> None:
        while True:
            await asyncio.sleep(SWEEP_INTERVAL_S)
            for machine, (use, blocks) in list(self._blocks.items()):
                if not _serves(use):
                    blocks.clear()
                    del self._blocks[machine]


def _serves(use: ReplicaUse) -> bool:
    return use.is_valid and use.machine.split is None


class SearchRun:
    """One search of one replica. The backlog calls `step` whenever `may_run` is true, until it has answered."""

    def __init__(self, searches: VectorSearches, hosted: HostedReplica, responder: Responder) -> None:
        self._searches = searches
        self._hosted, self._use = hosted, hosted.begin_use(StorePurpose.READ)
        self._responder = responder
        self._query = responder.request.query
        self._search: VectorSearch | None = None
        self._reply: storage_pb2.QueryReply | None = None
        self._error: Exception | None = None
        self._is_waiting = False
        self.waiting: QueuedRequest | None = None
        """Its place in the backlog, which tells whether it has expired."""

    def may_run(self) -> bool:
        """Return False while the search waits for a thread."""
        return not self._is_waiting

    def step(self) -> bool:
        """Advance the search by one stage, and return whether it has answered. Raises CorruptItem and StoreError."""
        if isinstance(self._error, ImportError | MemoryError):
            self._responder.write(failure_of(internal(f"A storage node cannot search vectors: {self._error!r}")))
            return True
        if self._error is not None:
            raise self._error
        if self._searches.cache is None:
            self._wait_for(self._searches.load)
            return False
        if self._search is None and not self._searches.admits(self._responder):
            self._responder.write(failure_of(overloaded(may_have_written=False)))
            return True
        if (search := self._search) is None:
            search = self._search = self._searches.begin(self._hosted, self._query)
            if self._hosted.pages.is_cold:  # only now can its pages be fetched
                return False
        if not search.is_done:
            if (round_ := search.next_round(self._use.machine.eventual_rows())) is not None:
                self._wait_for(partial(self._score, search, round_))
            return False
        if self._reply is None and self._query.projection:
            self._wait_for(partial(self._render, search))
            return False
        reply = search.ranking.reply() if self._reply is None else self._reply
        self._hosted.meter.usage.returned_items += reply.count  # a search takes no read units
        self._responder.query(reply, b"")
        return True

    def expect_step(self, probe: RowProbe) -> None:
        """Tell the probe which rows the next step will load."""
        if self._search is not None:
            self._search.expect_round(probe)

    def _is_wanted(self) -> bool:
        return _serves(self._use) and not (self.waiting and self.waiting.is_removed)

    async def _score(self, search: VectorSearch, round_: SearchRound) -> None:
        try:
            parts = await self._searches.in_threads(round_.parts(self._searches.threads()), self._is_wanted)
            await self._hosted.pages.fetch(
                self._hosted.store, partial(search.expect_results, parts), FetchPurpose.REQUEST
            )
            if self._is_wanted():  # otherwise no step follows
                search.take(round_, parts)
        finally:
            search.end_round(round_)

    async def _render(self, search: VectorSearch) -> None:
        """Build the reply in a thread, because a projection decodes every item found."""
        self._reply = next(iter(await self._searches.in_threads([search.ranking.reply], self._is_wanted)), None)

    def _wait_for(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run `work` in a task, and keep the backlog from calling `step` until it has ended."""

        async def run() -> None:
            try:
                await work()
            except Exception as error:  # the next step deals with it
                self._error = error
            self._is_waiting = False
            self._responder.connection.backlog.wake()

        self._is_waiting = True
        self._searches.tasks.essential(run())
