"""Puts injected faults into effect on a storage node: stale reads, stale indexes and a full disk."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from itertools import starmap
from typing import Final

from trizone.cluster.faults.messages import FaultState
from trizone.cluster.faults.model import Fault
from trizone.dynamo.table import Table
from trizone.storagenode.node import StorageNode
from trizone.storagenode.replicas.hosted import HostedReplica

SETTLE_SECONDS: Final = 2.0
POLL_SECONDS: Final = 0.01


class NodeFaults:
    """`apply` returns once the next request would see the change."""

    def __init__(self, node: StorageNode) -> None:
        self._node = node
        self._lagging: list[Fault] = []
        self._full: set[int] = set()

    async def apply(self, state: FaultState) -> None:
        """Follow the active faults."""
        await self._set_lag(state.of_kind("stale-reads", "stale-index"))
        await self._set_full_disks({fault.node for fault in state.of_kind("disk-full")})

    async def _set_lag(self, faults: list[Fault]) -> None:
        if faults == self._lagging:
            return
        await self._apply_earlier_writes()
        self._lagging = faults
        if faults:
            self._node.stale_reads.begin(self._window)
        else:
            self._node.stale_reads.end()

    async def _apply_earlier_writes(self) -> None:
        """A new lag must not hide the writes from before it, which followers learn of with the next heartbeat."""
        for hosted in list(self._node.replicas):
            hosted.applying.flush()  # starts their way to the indexes
        await asyncio.sleep(self._node.settings.beat_interval)
        ends = [(hosted, hosted.replica.last_position) for hosted in self._node.replicas if hosted.partition.schema]
        await self._settle(lambda: all(starmap(_applies_up_to, ends)))

    def _window(self, rows: Table) -> tuple[float, float] | None:
        table = self._node.topology.table(rows.index_of) if rows.index_of else rows
        if table is None or table.internal:
            return None
        kind = "stale-index" if rows.index_of else "stale-reads"
        lags = [
            fault.lag or 0.0
            for fault in self._lagging
            if fault.kind == kind and fault.table in (None, table.name) and fault.index in (None, rows.index_name)
        ]
        now = self._node.clock.boottime()
        return (now - max(lags), now) if lags else None

    async def _set_full_disks(self, names: set[str | None]) -> None:
        """None among the `names` stands for all nodes."""
        node = self._node
        full = {place.id for place in node.topology.nodes.values() if names & {None, place.name}}
        changed, self._full = (full ^ self._full) & node.peers.leads.keys(), full
        if node.space.treat_as_full != bool(names & {None, node.settings.name}):
            node.space.treat_as_full = not node.space.treat_as_full
            node.space.measure(log_is_short=node.flusher.short_of_space)
        await self._settle(lambda: all((peer in node.peers.short_nodes) == (peer in full) for peer in changed))

    async def _settle(self, holds: Callable[[], bool]) -> None:
        """Wait until `holds`, but not for a peer that is down."""
        deadline = self._node.clock.boottime() + SETTLE_SECONDS
        while not holds() and self._node.clock.boottime() < deadline:  # noqa: ASYNC110 (no event announces it)
            await asyncio.sleep(POLL_SECONDS)


def _applies_up_to(hosted: HostedReplica, position: int) -> bool:
    hosted.applying.flush()
    return hosted.dropped or hosted.partition.applied.position >= position
