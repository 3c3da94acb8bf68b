"""Resolves the transactions that their coordinators have abandoned, and deletes expired ledger rows.

In a two-phase commit, a router locks items with *marks*, records the outcome of its *attempt* in the *ledger*, an
internal table, and then notifies the partitions. If it dies in between, the marks stay.

A leader scans its partition's marks. Those old enough to suggest a dead coordinator are resolved through the ledger
(`cluster.settlement`). This is safe even if the coordinator is alive, because only one decision wins. The age limits
affect latency, not safety. The same pass advances `ledger_sweep`.
"""

import asyncio
import logging
from collections.abc import Coroutine
from dataclasses import dataclass
from typing import Any

from trizone.cluster import ledger
from trizone.cluster.ledger import ItemLocation, Row
from trizone.cluster.requests.executor import Executor as RequestExecutor
from trizone.cluster.runtime.running_time import RunningTime
from trizone.cluster.settlement import finish, settle
from trizone.dynamo.errors import ApiError
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.upkeep.ledger_sweep import LedgerSweep

SWEEP_INTERVAL_S = 0.25
MARK_TIMEOUT_S = 2.0
"""A leader resolves a mark after observing it for this long, or this long after its coordinator's last sign of life.

This exceeds a typical failover, which a coordinator may be waiting for. Wall clocks are not used, since they may differ
between leaders. Followers count too, or frequent changes of the leader would keep a mark forever.
"""
RUNNING_MAX = 64
"""The most attempts and ledger deletions that a node works on at the same time."""

_log = logging.getLogger(__name__)


@dataclass(slots=True)
class _Watch:
    """The time of an attempt's last sign of life, and the version that its ledger row had then."""

    since: float
    version: int = 0


class TransactionResolver:
    """Resolves abandoned transactions for all partitions that this node leads."""

    def __init__(self, parts: NodeParts, requests: RequestExecutor) -> None:
        self._clock = parts.clock
        self._tasks = parts.tasks
        self._watchlist = parts.replicas.watchlist(lambda hosted: hosted.partition.marks or _is_ledger(hosted))
        self._topology = parts.topology
        self._requests = requests
        self._running: set[tuple[int, bytes]] = set()  # (partition, attempt); b"" stands for deleting ledger rows
        self._watches: dict[int, dict[bytes, _Watch]] = {}  # by partition and attempt
        self._time = RunningTime(parts.clock, 2 * SWEEP_INTERVAL_S)  # does not count this process's stalls
        self._ledger = LedgerSweep(parts.clock, parts.replicas.get, requests)

    async def run(self) -> None:
        """Sweep periodically, until cancelled."""
        while True:
            await asyncio.sleep(SWEEP_INTERVAL_S)
            self.sweep()

    def sweep(self) -> None:
        """Check every partition that has marks or holds the ledger once, and start the work that is due."""
        previous, self._watches = self._watches, {}
        for hosted in self._watchlist():
            partition = hosted.partition_id
            with containing(hosted, ReplicaWork.TRANSACTIONS):
                if hosted.partition.marks and hosted.partition.split is None:
                    self._sweep_marks(hosted, previous.get(partition, {}))
                if not hosted.owns_keys:  # it is no serving leader, or a split is closing or has closed it
                    self._ledger.walks.pop(partition, None)
                elif _is_ledger(hosted):
                    self._sweep_ledger(hosted)

    def _start(self, hosted: HostedReplica, attempt: bytes, work: Coroutine[Any, Any, None]) -> None:
        """Start this work in the background, unless it is already running or the concurrency limit is reached."""
        key = (hosted.partition_id, attempt)
        if key in self._running or len(self._running) >= RUNNING_MAX:
            work.close()
            return
        self._running.add(key)
        self._tasks.essential(self._run_work(hosted, key, work))

    async def _run_work(self, hosted: HostedReplica, key: tuple[int, bytes], work: Coroutine[Any, Any, None]) -> None:
        """Run what `_start` has admitted, and free its place afterwards."""
        try:
            await work
        except ApiError as error:  # the next sweep tries again
            _log.debug("a transaction in partition %d is not settled yet: %s", key[0], error)
        except Exception as error:
            hosted.contain(ReplicaWork.TRANSACTIONS, error)
        finally:
            self._running.discard(key)

    def _sweep_ledger(self, hosted: HostedReplica) -> None:
        """Start deleting the next expired rows of a ledger partition, unless a deletion is running."""
        if (hosted.partition_id, b"") not in self._running and (rows := self._ledger.next_expired(hosted)):
            self._start(hosted, b"", self._ledger.delete(hosted, rows))

    def _sweep_marks(self, hosted: HostedReplica, previous: dict[bytes, _Watch]) -> None:
        """Time each attempt that has marks here and, on the leader, start resolving those that have timed out.

        `previous` holds the last sweep's watches. Those of attempts without marks are dropped.
        """
        attempts: dict[bytes, tuple[bytes, list[ItemLocation]]] = {}
        for key, mark in hosted.partition.marks.items():
            _, items = attempts.setdefault(mark.attempt, (mark.transaction, []))
            items.append(ItemLocation(hosted.table_id, key))
        now = self._time.now()
        watches = {attempt: previous.get(attempt) or _Watch(now) for attempt in attempts}
        self._watches[hosted.partition_id] = watches
        for attempt, watch in watches.items():
            if now - watch.since >= MARK_TIMEOUT_S and hosted.owns_keys:
                transaction, items = attempts[attempt]
                self._start(hosted, attempt, self._resolve(transaction, attempt, items, watch))

    async def _resolve(self, transaction: bytes, attempt: bytes, items: list[ItemLocation], watch: _Watch) -> None:
        """Commit or cancel an attempt's marks as the ledger says, unless its coordinator shows a new sign of life.

        An attempt that the ledger has not decided is recorded there as refused, and cancelled.
        """

        def is_news(row: Row) -> bool:
            """Remember the ledger row's version, and return whether it has changed, which is a sign of life."""
            before, watch.version = watch.version, row.version
            return before != row.version

        committed = await settle(self._requests, self._topology(), transaction, attempt, self._now_ms(), is_news)
        if committed is None:  # the coordinator is alive, so the timeout starts again
            watch.since = self._time.now()
            return
        await finish(self._requests, attempt, items, commit=committed)
        _log.info("marks of a transaction that was left are %s", "committed" if committed else "cancelled")

    def _now_ms(self) -> int:
        return int(self._clock.wall() * 1000)


def _is_ledger(hosted: HostedReplica) -> bool:
    return hosted.partition.schema is not None and hosted.partition.schema.internal == ledger.PURPOSE
