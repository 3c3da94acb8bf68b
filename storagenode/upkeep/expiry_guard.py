"""Keeps a region that was restored from a copy from expiring items that the other regions have since renewed.

Such a delete would have the latest stamp, and so win everywhere. A global table's partition therefore expires nothing
until other regions have confirmed its history (`state/region_roll_call.py`), or have refilled it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final
from weakref import WeakKeyDictionary

from trizone.cluster.catalog.recoveries import force_order
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.features import Feature
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.link_states import went_back
from trizone.dynamo.regions import receiving_regions
from trizone.storagenode.replicas.hosted import HostedReplica

WAIT_FOR_ALL_S: Final = 30.0
"""After this long, one other region's confirmation is enough."""


class ExpiryGuard:
    """Decides for a node's partitions. After `retention_s` without any confirmation, expiry goes on regardless."""

    def __init__(self, clock: Clock, topology: Callable[[], Topology], retention_s: float) -> None:
        self._clock = clock
        self._topology = topology
        self._retention_s = retention_s
        self._waiting_since: WeakKeyDictionary[HostedReplica, float] = WeakKeyDictionary()

    def allows(self, hosted: HostedReplica) -> bool:
        """Return whether the partition's leader may delete expired items now."""
        topology = self._topology()
        table = topology.table(hosted.table_id)
        if table is None or topology.required_level < Feature.HEALING_LINKS:
            return True
        if went_back(table) or force_order(topology, hosted.partition_id):  # a child may have renewed its items
            return False
        others = [entry for entry in receiving_regions(table) if entry.state != "CREATING"]
        passed = [hosted.partition.roll_call.has_passed(entry.number) for entry in others]
        if all(passed):
            self._waiting_since.pop(hosted, None)
            return True
        now = self._clock.boottime()
        waited_s = now - self._waiting_since.setdefault(hosted, now)
        return waited_s >= self._retention_s or (any(passed) and waited_s >= WAIT_FOR_ALL_S)
