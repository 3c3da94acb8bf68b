"""Carries out the catalog's orders to make a replica its partition's only voter (`catalog/recoveries.py`)."""

import asyncio
import logging
from typing import Final

from trizone.cluster.catalog.recoveries import AHEAD, FORCE_ORDERS, ForceOrder
from trizone.replication.membership import Member
from trizone.storagenode.replicas.health import WHOLE, Damage
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.splits.coordinator import SplitCoordinator
from trizone.storagenode.state.changes.stream_jumps import RecoveredCommand, encode_recovered

CHECK_INTERVAL_S: Final = 0.2

_log = logging.getLogger(__name__)


class Forcing:
    """Runs one task while the catalog has orders, since a replica may have yet to open or to get its state."""

    def __init__(self, parts: NodeParts, coordinator: SplitCoordinator) -> None:
        self._parts = parts
        self._coordinator = coordinator
        self._is_running = False

    def consider(self) -> None:
        """Start the task if it has work. Call this when the catalog has changed."""
        if not self._is_running and FORCE_ORDERS.name in self._parts.topology().records:
            self._is_running = True
            self._parts.tasks.essential(self._run())

    async def _run(self) -> None:
        while orders := FORCE_ORDERS.all(self._parts.topology().records):
            for partition, order in orders.items():
                hosted = self._parts.replicas.get(int(partition))
                if hosted is not None and hosted.replica.replica == order.replica:
                    self._advance(hosted, order)
            await asyncio.sleep(CHECK_INTERVAL_S)
        self._is_running = False

    def _advance(self, hosted: HostedReplica, order: ForceOrder) -> None:
        replica = hosted.replica
        if replica.lacks_state:
            replica.snapshots.forget_leader()
        elif replica.membership.version < order.version:
            _log.warning("partition %d goes on alone from position %d", hosted.partition_id, replica.last_position)
            if hosted.health.faults == {Damage.DIVERGED}:
                hosted.lifecycle.set_health(WHOLE)  # the replicas from which it differed are gone
            member = Member(replica.replica, self._parts.identity.node)
            epoch, now = max(order.epoch, replica.epoch + AHEAD), self._parts.clock.boottime()
            recovered = encode_recovered(RecoveredCommand(replica.commit, order.round, order.wall_ms))
            hosted.raft.perform(replica.reconfiguration.force(member, order.version, epoch, [recovered], now))
        elif order.repeats is not None:
            self._coordinator.consider(hosted)
