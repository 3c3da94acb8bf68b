"""The faults that delay a trigger's batches or deliver them twice.

A *trigger* sends batches of a table's stream records to a function. A fault may be limited to a number of batches, so
the cluster's fault controller counts each *hit*. A fault whose `table` is None applies to all tables.
"""

from typing import TYPE_CHECKING

from trizone.cluster.faults.agent import FaultAgent
from trizone.cluster.faults.messages import CountHit, FaultState
from trizone.cluster.faults.model import TRIGGER_KINDS, Fault, FaultError
from trizone.router.faults.injection import COUNT_TIMEOUT_S

if TYPE_CHECKING:
    from trizone.cluster.consumer.ports import InjectedFaults


class BatchFaults:
    """The active faults of these kinds, which a trigger asks before it delivers a batch."""

    def __init__(self, agent: FaultAgent) -> None:
        self._agent = agent
        self._faults: dict[int, Fault] = {}

    def apply(self, state: FaultState) -> None:
        """Follow the active faults."""
        self._faults = {id_: fault for id_, fault in state.faults.items() if fault.kind in TRIGGER_KINDS}

    def affects(self, table: str) -> bool:
        """Return whether a fault is set for this table's triggers."""
        return any(fault.table in (None, table) for fault in self._faults.values())

    async def take(self, table: str) -> InjectedFaults:
        """Count one batch as a hit, and return its delay and whether to deliver it twice."""
        from trizone.cluster.consumer.ports import InjectedFaults

        slow, twice = await self._hit("slow-trigger", table), await self._hit("duplicate-batch", table)
        return InjectedFaults(slow.delay or 0.0 if slow else 0.0, twice is not None)

    async def _hit(self, kind: str, table: str) -> Fault | None:
        """Count a hit on the oldest matching fault that has batches left, and return that fault, or None."""
        ids = [id_ for id_, fault in self._faults.items() if fault.kind == kind and fault.table in (None, table)]
        try:
            counted = await self._agent.command(CountHit(ids), COUNT_TIMEOUT_S) if ids else []
        except FaultError:
            return None  # the faults have ended with their controller
        return counted[0].fault if counted else None
