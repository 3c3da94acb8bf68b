"""Adds the followers of lazy partitions as a single process does, and counts what becomes of those partitions."""

import asyncio
from collections.abc import Iterator
from typing import Final

from tests.simulation.harness.cluster import SimulatedCluster
from trizone.cluster.catalog.topology import Partition
from trizone.storagenode.node import StorageNode
from trizone.testing.embedded.followers import add_all_followers

WATCH_INTERVAL_S: Final = 0.005
BEGAN_LAZY: Final = "lazy partitions"
DELETED: Final = "deleted while lazy"
ON_DEMAND: Final = "followers on demand"
BEFORE_FAULT: Final = "followers before a fault"
BY_GROWTH: Final = "followers by growth"
FOR_SPLIT: Final = "followers for a split"


class Followers:
    """Its counts go into the cluster's totals."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._lazy: set[int] = set()
        self._demand = ""

    async def add(self, *, for_good: bool) -> None:
        """Do what `Services.add_followers` does for an operator, or with `for_good` before a fault. Raises ApiError."""
        admin = self._cluster.auto_admin
        self._count_changes()
        self._demand = BEFORE_FAULT if for_good else ON_DEMAND
        self._cluster.trace.note(f"order: {self._demand}")
        await admin.process.start(add_all_followers(lambda: admin.service, self._nodes, for_good=for_good))
        self._count_changes()
        self._demand = ""
        self._cluster.is_lazy = not for_good

    async def watch(self) -> None:
        """Follow the catalog for as long as partitions can be lazy."""
        while self._cluster.is_lazy and not self._cluster.closed:
            self._count_changes()
            await asyncio.sleep(WATCH_INTERVAL_S)

    def _nodes(self) -> Iterator[StorageNode]:
        """Yield each node within its process, so that the timers which the caller starts on it end with it."""
        for member in self._cluster.nodes:
            with member.process.entered():
                yield member.node

    def _count_changes(self) -> None:
        topology = self._cluster.auto_admin.service.topology
        lazy = {partition.id for partition in topology.partitions.values() if partition.is_lazy()}
        self._cluster.totals[BEGAN_LAZY] += len(lazy - self._lazy)
        self._cluster.totals.update(self._why_not_lazy(topology.partition(each)) for each in self._lazy - lazy)
        self._lazy = lazy

    def _why_not_lazy(self, partition: Partition | None) -> str:
        if partition is None or len(partition.replicas) < 3:
            return DELETED
        return self._demand or (FOR_SPLIT if partition.split else BY_GROWTH)
