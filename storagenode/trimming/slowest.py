"""Has the leaders of large stores tell their followers which entries the slowest replica lacks.

Followers keep those entries too (`rules.py`), so whichever replica leads next can catch up one that was away. A small
store is rebuilt quickly, and costs nothing here.
"""

import asyncio
from typing import Final

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts

INTERVAL_S: Final = 2.0
"""How often the positions are renewed. They travel with the next write, or alone if a whole interval has none."""


class SlowestReplicas:
    """Runs a loop while the node leads any large store."""

    def __init__(self, parts: NodeParts) -> None:
        self._clock = parts.clock
        self._tasks = parts.tasks
        self._leaders: dict[int, HostedReplica] = parts.replicas.notes()
        self._is_running = False

    def watch(self, hosted: HostedReplica) -> None:
        """Begin if the replica leads a large store. Call it before a new leader's first Append, and as stores grow."""
        if hosted.replica.role != "leader" or hosted.dropped or not hosted.store.is_known_large:
            return
        hosted.replica.sending.begin_telling_lacked()
        self._leaders[hosted.partition_id] = hosted
        if not self._is_running:
            self._is_running = True
            self._tasks.essential(self._run())

    async def _run(self) -> None:
        while self._leaders:
            await asyncio.sleep(INTERVAL_S)
            for hosted in list(self._leaders.values()):
                if hosted.replica.role == "leader":
                    hosted.raft.perform(hosted.replica.sending.tell_lacked(self._clock.boottime()))
                else:
                    self._leaders.pop(hosted.partition_id, None)
        self._is_running = False
