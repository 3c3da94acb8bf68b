"""Puts injected faults into effect on a storage node: stale reads and indexes, a full or slow disk, and stalls.

Users inject faults to test their applications (docs/using/faults.md). Auto-admin sends the active ones to the fault
agent in each process, and a storage node's agent passes them to `NodeFaults.apply`.
"""

import asyncio
import math
from collections.abc import Callable
from itertools import starmap
from typing import Final

from trizone.cluster.faults.messages import FaultState
from trizone.cluster.faults.model import Fault
from trizone.cluster.faults.slow_disk import SyncDelay
from trizone.cluster.faults.slow_loop import LoopStalls
from trizone.dynamo.table import Table
from trizone.storagenode.node import StorageNode
from trizone.storagenode.replicas.hosted import HostedReplica

WAIT_TIMEOUT_S: Final = 2.0
POLL_INTERVAL_S: Final = 0.01


class NodeFaults:
    """The injected faults that are in effect on one node. Its disk or its log's executor comes from `sync_delay`."""

    def __init__(self, node: StorageNode, sync_delay: SyncDelay) -> None:
        self._node = node
        self._sync_delay = sync_delay
        self._stalls = LoopStalls()
        self._lag_faults: list[Fault] = []
        self._full_nodes: set[int] = set()

    async def apply(self, state: FaultState) -> None:
        """Start and end faults to match `state`, and return once the next request would see the change."""
        self._set_slowness(state)
        await self._set_lag(state.of_kind("stale-reads", "stale-index"))
        await self._set_full_disks({fault.node for fault in state.of_kind("disk-full")})

    def end_slowness(self) -> None:
        """Let the disk and the event loop run at full speed for good. A stop waits for both."""
        self._sync_delay.close()
        self._stalls.close()

    def _set_slowness(self, state: FaultState) -> None:
        """Slow down the disk and the event loop as this node's newest faults of these kinds ask."""
        own = [fault for fault in state.faults.values() if fault.node == self._node.settings.name]
        # Without a delay, the disk hangs for as long as the fault lasts.
        delays_s = [fault.delay or math.inf for fault in own if fault.kind == "slow-disk"]
        self._sync_delay.seconds = delays_s[-1] if delays_s else 0.0
        self._stalls.follow([fault for fault in own if fault.kind == "slow-node"])

    async def _set_lag(self, faults: list[Fault]) -> None:
        """Make eventually consistent reads lag as these faults ask, or end the lag if there are none."""
        if faults == self._lag_faults:
            return
        await self._apply_earlier_writes()
        self._lag_faults = faults
        if faults:
            self._node.stale_reads.begin(self._read_window)
        else:
            self._node.stale_reads.end()

    async def _apply_earlier_writes(self) -> None:
        """Apply every write that is logged so far, so that a new lag does not hide it.

        Followers learn that a write is committed with the next heartbeat, so this waits for one.
        """
        for hosted in list(self._node.replicas):
            hosted.applying.flush()  # starts their way to the indexes
        await asyncio.sleep(self._node.settings.beat_interval)
        log_ends = [(hosted, hosted.replica.last_position) for hosted in self._node.replicas if hosted.partition.schema]
        await self._wait_until(lambda: all(starmap(_flush_reaches, log_ends)))

    def _read_window(self, schema: Table) -> tuple[float, float] | None:
        """Return the past time that reads of a table or global index see, and the present; None without a lag.

        A global index is stored as a table of its own, whose `index_of` is the base table. The longest lag wins.
        """
        table = self._node.topology.table(schema.index_of) if schema.index_of else schema
        if table is None or table.internal:
            return None
        kind = "stale-index" if schema.index_of else "stale-reads"
        lags = [
            fault.lag or 0.0
            for fault in self._lag_faults
            if fault.kind == kind and fault.table in (None, table.name) and fault.index in (None, schema.index_name)
        ]
        now = self._node.clock.boottime()
        return (now - max(lags), now) if lags else None

    async def _set_full_disks(self, names: set[str | None]) -> None:
        """Treat the disks of the named nodes as full, and no others. None among the `names` stands for all nodes."""
        node = self._node
        full = {place.id for place in node.topology.nodes.values() if names & {None, place.name}}
        # `peers.leads` has the nodes that this one has had a link to. No other would tell it about its disk.
        changed, self._full_nodes = (full ^ self._full_nodes) & node.peers.leads.keys(), full
        # Switch this node's own disk, and then wait for the news from the peers whose disks have changed.
        if node.space.treat_as_full != bool(names & {None, node.settings.name}):
            node.space.treat_as_full = not node.space.treat_as_full
            node.space.measure(log_is_short=node.flusher.short_of_space)
        await self._wait_until(lambda: all((peer in node.peers.short_nodes) == (peer in full) for peer in changed))

    async def _wait_until(self, condition: Callable[[], bool]) -> None:
        """Wait until `condition` holds. Give up silently after `WAIT_TIMEOUT_S`, since a peer may be down."""
        deadline = self._node.clock.boottime() + WAIT_TIMEOUT_S
        while not condition() and self._node.clock.boottime() < deadline:  # noqa: ASYNC110 (no event announces it)
            await asyncio.sleep(POLL_INTERVAL_S)


def _flush_reaches(hosted: HostedReplica, position: int) -> bool:
    """Apply the replica's committed entries, and return whether it has reached `position` or is dropped."""
    hosted.applying.flush()
    return hosted.dropped or hosted.partition.applied.position >= position
