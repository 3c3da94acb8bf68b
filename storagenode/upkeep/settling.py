"""Resolves the item marks and ledger rows that transaction coordinators leave behind.

A leader scans its partition's marks. Those old enough to suggest a dead coordinator are resolved through the ledger
(`cluster.settlement`). This is safe even if the coordinator is alive, because only one decision wins. The age limits
affect latency, not safety. The same pass advances `ledger_sweep`.
"""

from __future__ import annotations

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
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.upkeep.ledger_sweep import LedgerSweep

SWEEP_SECONDS = 0.25
MARK_SECONDS = 2.0
"""A leader resolves a mark after observing it for this long, or this long after its coordinator's last sign of life.

This exceeds a typical failover, which a coordinator may be waiting for. Wall clocks are not used, since they may differ
between leaders. Followers count too, or frequent changes of the leader would keep a mark forever.
"""
UNDER_WAY_MAX = 64
"""Attempts that are settled at the same time."""

_log = logging.getLogger(__name__)


@dataclass(slots=True)
class _Watch:
    """Since when an attempt has shown no sign of life, and the version of its ledger row at the last one."""

    since: float
    version: int = 0


class Settling:
    """Resolves abandoned transactions for all partitions that this node leads."""

    def __init__(self, parts: NodeParts, requests: RequestExecutor) -> None:
        self._clock = parts.clock
        self._tasks = parts.tasks
        self._watchlist = parts.replicas.watchlist(lambda hosted: hosted.partition.marks or _is_ledger(hosted))
        self._topology = parts.topology
        self._requests = requests
        self._under_way: set[tuple[int, bytes]] = set()  # (partition, attempt); no attempt: its expired rows
        self._seen: dict[int, dict[bytes, _Watch]] = {}  # by partition and attempt
        self._time = RunningTime(parts.clock, 2 * SWEEP_SECONDS)
        self._ledger = LedgerSweep(parts.clock, parts.replicas.get, requests)
        self.settled = 0

    async def run(self) -> None:
        """Sweep periodically, until cancelled."""
        while True:
            await asyncio.sleep(SWEEP_SECONDS)
            self.sweep()

    def sweep(self) -> None:
        """Check the ledger and every partition with marks once."""
        seen, self._seen = self._seen, {}
        for hosted in self._watchlist():
            partition = hosted.partition_id
            if hosted.partition.marks and hosted.partition.split is None:
                self._sweep_marks(hosted, seen.get(partition, {}))
            if not hosted.owns_keys:
                self._ledger.walks.pop(partition, None)
            elif _is_ledger(hosted):
                self._sweep_rows(hosted)

    def _start(self, hosted: HostedReplica, what: bytes, work: Coroutine[Any, Any, None]) -> None:
        """Start this work in the background, unless it is already running or the concurrency limit is reached."""
        key = (hosted.partition_id, what)
        if key in self._under_way or len(self._under_way) >= UNDER_WAY_MAX:
            work.close()
            return
        self._under_way.add(key)
        self._tasks.essential(self._guarded(key, work))

    async def _guarded(self, key: tuple[int, bytes], work: Coroutine[Any, Any, None]) -> None:
        try:
            await work
            self.settled += 1
        except ApiError as error:  # the next sweep tries again
            _log.debug("a transaction in partition %d is not settled yet: %s", key[0], error)
        finally:
            self._under_way.discard(key)

    def _sweep_rows(self, hosted: HostedReplica) -> None:
        if (hosted.partition_id, b"") not in self._under_way and (rows := self._ledger.next_expired(hosted)):
            self._start(hosted, b"", self._ledger.delete(hosted, rows))

    def _sweep_marks(self, hosted: HostedReplica, before: dict[bytes, _Watch]) -> None:
        attempts: dict[bytes, tuple[bytes, list[ItemLocation]]] = {}
        for key, mark in hosted.partition.marks.items():
            _, items = attempts.setdefault(mark.attempt, (mark.transaction, []))
            items.append(ItemLocation(hosted.table_id, key))
        now = self._time.now()
        seen = self._seen[hosted.partition_id] = {attempt: before.get(attempt) or _Watch(now) for attempt in attempts}
        for attempt, watch in seen.items():
            if now - watch.since >= MARK_SECONDS and hosted.owns_keys:
                transaction, items = attempts[attempt]
                self._start(hosted, attempt, self._settle(transaction, attempt, items, watch))

    async def _settle(self, transaction: bytes, attempt: bytes, items: list[ItemLocation], watch: _Watch) -> None:
        def is_news(row: Row) -> bool:
            before, watch.version = watch.version, row.version
            return before != row.version

        committed = await settle(self._requests, self._topology(), transaction, attempt, self._now_ms(), is_news)
        if committed is None:
            watch.since = self._time.now()
            return
        await finish(self._requests, attempt, items, commit=committed)
        _log.info("marks of a transaction that was left are %s", "committed" if committed else "cancelled")

    def _now_ms(self) -> int:
        return int(self._clock.wall() * 1000)


def _is_ledger(hosted: HostedReplica) -> bool:
    return hosted.partition.schema is not None and hosted.partition.schema.internal == ledger.PURPOSE
