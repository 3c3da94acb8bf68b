"""Makes a read of a global or vector index wait for the writes that this router has answered.

Indexes are updated asynchronously, so without this a client could miss its own write. An index is stored as a table of
its own, whose `index_of` is the id of the base table.

A write only records its partition. The first index read after it starts a *round*: it asks the leaders of those
partitions to reply once the index has everything they have committed. Concurrent reads share that round. The read then
goes to the leader of the index partition, because a follower may not have applied the rows yet. After
`index_wait_seconds` the read goes ahead regardless, and any replica answers.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from trizone.cluster.net.transport import Transport
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import CatalogView, Done, Executor
from trizone.cluster.requests.kinds import BY_TYPE
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.cpu import CpuUse
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table
from trizone.router.reads.journal_calls import JournalCalls

WRITES_KEPT_S: Final = 60.0
"""A table's writes are forgotten this long after the last one, so that a stuck index does not delay reads for ever."""
RETRY_INTERVAL_S: Final = 0.02
DEADLINES_MAX: Final = 10_000
"""The size of each of the two generations of requests that are remembered as having waited."""


@dataclass(slots=True, eq=False)
class _WaitingRead:
    """A read that waits until the index has the table's first `writes` writes."""

    call: Call
    done: Done
    writes: int
    deadline: float


@dataclass(slots=True, eq=False)
class _IndexProgress:
    """How far one index is known to have caught up: it has the table's first `confirmed` writes."""

    confirmed: int = 0
    reads: dict[_WaitingRead, asyncio.TimerHandle] = field(default_factory=dict)
    """The waiting reads, each with the timer that ends its wait."""


@dataclass(slots=True)
class _AnsweredWrites:
    """The writes to one table, numbered in the order of their answers."""

    count: int = 0
    expires_at: float = 0.0
    last: dict[bytes, int] = field(default_factory=dict)
    """The number of each partition's last write, by the partition's lowest key. After a split that key leads to the
    left child, which waits for all of its parent's writes."""
    indexes: dict[int, _IndexProgress] = field(default_factory=dict)
    """By the id of the index's own table."""


class IndexWaitingExecutor(Executor):
    """The router's executor, which adds index waits and the journals of strong tables to `Executor`.

    Every operation's writes and index reads pass through `submit`.
    """

    def __init__(
        self,
        transport: Transport,
        catalog: CatalogView,
        clock: Clock,
        settings: RouterSettings,
        cpu: Callable[[], CpuUse] = CpuUse,
    ) -> None:
        # A node is silent only while it owes a reply, so it must be noticed before its requests time out.
        silence = min(settings.silent_node_seconds * settings.timer_scale, settings.retry_seconds)
        super().__init__(
            transport,
            catalog,
            clock,
            settings.cluster_id,
            request_time=settings.retry_seconds,
            silence=silence,
            name=settings.name,
            zone=settings.zone,
            cpu=cpu,
        )
        self.index_waits = IndexReadGate(self, clock, settings)
        self._journals = JournalCalls(
            transport, clock, settings, partial(Executor.submit, self), lambda: self.topology, self.clients
        )

    def submit(self, call: Call, done: Done) -> None:
        """Start a call as `Executor.submit` does, with three additions.

        A write to a table with indexes is recorded when it is answered. A read of an index may be held back. The writes
        and consistent reads of a strong table go through its journal, which orders them across regions.
        """
        table = call.table
        if table.global_indexes or table.vector_indexes:
            if self.index_waits.wait_seconds and BY_TYPE[type(call.operation)].writes_items:
                done = partial(self.index_waits.record_write, call, done)
        elif table.index_of and not self._closed and self.index_waits.holds_back(call, done):
            return
        if table.journal is not None and not self._closed and self._journals.takes(call, done):
            return
        Executor.submit(self, call, done)

    def abandon(self) -> None:
        """Abandon all calls as `Executor.abandon` does, including those that wait for an index or a journal."""
        super().abandon()
        self.index_waits.release_all()
        self._journals.close()


class IndexReadGate:
    """Records answered writes, and holds back index reads until the index has them."""

    def __init__(self, executor: Executor, clock: Clock, settings: RouterSettings) -> None:
        self.outcomes = {"caught_up": 0, "timed_out": 0}
        self.wait_seconds = settings.index_wait_seconds
        self._executor = executor
        self._clock = clock
        # How long a leader may hold a poll.
        self._poll_ms = max(1, int(settings.silent_node_seconds * 1000 / 4))
        self._writes: dict[int, _AnsweredWrites] = {}  # by table id
        self._prune_at = 0.0
        self._rounds: dict[_IndexProgress, asyncio.Task[None]] = {}
        # The requests that have waited, by id: a Scan or SELECT makes several calls and waits only once.
        self._deadlines: dict[str, float] = {}
        self._older_deadlines: dict[str, float] = {}

    def release_all(self) -> None:
        """End all waits, as if they had timed out."""
        for index, task in list(self._rounds.items()):
            task.cancel()
            for read in list(index.reads):
                self._release(index, read, "timed_out")

    def record_write(self, call: Call, done: Done, result: storage_pb2.Reply | ApiError) -> None:
        """Record the partition of an answered write, then pass the result on."""
        if not isinstance(result, ApiError):
            now, table = self._clock.boottime(), call.table.id
            try:
                partition = self._executor.topology.partition_for(table, call.key)
            except LookupError:
                pass  # the table was deleted
            else:
                writes = self._writes.get(table) or self._track(table, now)
                writes.last[partition.low] = writes.count = writes.count + 1
                writes.expires_at = now + WRITES_KEPT_S
        done(result)

    def _track(self, table: int, now: float) -> _AnsweredWrites:
        """Start to record a table's writes, and now and then forget the tables whose writes have expired."""
        if now >= self._prune_at:
            self._prune_at = now + WRITES_KEPT_S
            self._writes = {id_: writes for id_, writes in self._writes.items() if writes.expires_at > now}
        return self._writes.setdefault(table, _AnsweredWrites())

    def holds_back(self, call: Call, done: Done) -> bool:
        """Take over a call to an index if it has to wait, and return whether it does. The gate submits it later."""
        table, now = call.table, self._clock.boottime()
        if type(call.operation) is not storage_pb2.Query or table.index_of not in self._writes:
            return False
        writes = self._writes[table.index_of]
        if writes.expires_at <= now:
            del self._writes[table.index_of]
            return False
        index = writes.indexes.get(table.id) or writes.indexes.setdefault(table.id, _IndexProgress())
        earlier_deadline = self._deadlines.get(call.request_id) or self._older_deadlines.get(call.request_id)
        deadline = earlier_deadline or now + self.wait_seconds
        if earlier_deadline or index.confirmed == writes.count:
            call.prefer_leader(deadline if deadline > now else 0)  # 0 lets any replica answer
            return False
        read = _WaitingRead(call, done, writes.count, deadline)
        loop = asyncio.get_running_loop()
        index.reads[read] = loop.call_later(self.wait_seconds, self._release, index, read, "timed_out")
        if index not in self._rounds:
            self._rounds[index] = loop.create_task(self._run_rounds(table, writes, index))
        return True

    def _release(self, index: _IndexProgress, read: _WaitingRead, outcome: str) -> None:
        """End a read's wait, count the outcome, and submit its call."""
        index.reads.pop(read).cancel()
        self.outcomes[outcome] += 1
        if len(self._deadlines) >= DEADLINES_MAX:
            self._older_deadlines, self._deadlines = self._deadlines, {}
        if read.call.request_id:
            self._deadlines[read.call.request_id] = read.deadline
        read.call.prefer_leader(read.deadline if outcome == "caught_up" else 0)
        Executor.submit(self._executor, read.call, read.done)  # past the gate

    async def _run_rounds(self, index_table: Table, writes: _AnsweredWrites, index: _IndexProgress) -> None:
        """Run rounds while reads wait. Each confirms the writes that were answered before it began."""
        try:
            while index.reads:
                count = writes.count
                # The partitions with unconfirmed writes, by lowest key, and the log position that each must reach.
                behind = {low: 0 for low, number in writes.last.items() if number > index.confirmed}
                while behind and index.reads:
                    behind = await self._poll(index_table, behind)
                if not behind:
                    index.confirmed = count
                    for read in [read for read in index.reads if read.writes <= count]:
                        self._release(index, read, "caught_up")
        finally:
            del self._rounds[index]

    async def _poll(self, index_table: Table, positions: dict[bytes, int]) -> dict[bytes, int]:
        """Ask each partition to wait until the index has its log up to a position (0: the current one).

        Return the partitions that are still ahead of the index, or did not answer, with the positions to ask for next.
        """
        table = self._executor.topology.live_table(index_table.index_of)
        if table is None:
            return {}
        wait = partial(storage_pb2.IndexWait, index_table=index_table.id, wait_ms=self._poll_ms)
        calls = [
            Call(table, low, storage_pb2.Statistics(index_wait=wait(position=at))) for low, at in positions.items()
        ]
        behind, has_failed = {}, False
        for low, result in zip(positions, await self._executor.call_all(calls), strict=True):
            if isinstance(result, ApiError):
                behind[low], has_failed = positions[low], True
            elif result.statistics.index_lacks:
                behind[low] = result.statistics.index_lacks
        if has_failed:
            await asyncio.sleep(RETRY_INTERVAL_S)
        return behind
