"""Linked regions in virtual time, for tests that script each step."""

from collections.abc import Awaitable, Callable
from random import Random
from typing import Any

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.region_cluster import RegionCluster, RegionsNetwork
from tests.simulation.harness.shape import Shape
from tests.simulation.harness.trace import Trace
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.catalog.topology import Topology

EAST, WEST, SOUTH = "us-east-1", "eu-west-1", "sa-east-1"
TABLE = "songs"
TIMEOUT_S = 25.0
"""Virtual seconds. Less than the time after which a region gives up on another."""


class LinkedRegions:
    """One cluster and one client for each region."""

    def __init__(
        self,
        *names: str,
        auto_admins: int = 1,
        seed: int = 1,
        settings: Any = (),
        replicator: Any = (),
        skew: float = 10.0,
    ) -> None:
        self.network = RegionsNetwork(Random(seed), Trace())
        shape = Shape(partitions=1, auto_admins=auto_admins, settings={**Shape().settings, **dict(settings)})
        self.clusters = {
            name: RegionCluster(
                seed,
                name,
                names,
                self.network,
                shape=shape,
                silence=0.5,
                replicators=1,
                settings=dict(replicator),
                skew=skew,
            )
            for name in names
        }
        self.clients = {name: SimulatedClient(cluster, f"{name}.client") for name, cluster in self.clusters.items()}

    async def start(self) -> None:
        """Start every process that is down, and wait until all nodes report."""

        def ready(cluster: RegionCluster) -> bool:
            service = cluster.auto_admin.service
            return (
                service is not None
                and service.live_nodes == len(service.topology.nodes) == 3
                and cluster.routers[0].ready
            )

        for cluster in self.clusters.values():
            cluster.start()
        assert await until(lambda: all(map(ready, self.clusters.values())), step=0.05)

    def topology(self, region: str) -> Topology:
        service = self.clusters[region].auto_admin.service
        assert service is not None
        return service.topology

    def states(self, region: str) -> dict[str, str] | None:
        """The state of each replica in this region's catalog; None if it has no such table."""
        table = self.topology(region).table_named(TABLE)
        return None if table is None else {replica.region: replica.state for replica in table.replicas}

    async def call(self, region: str, operation: str, **body: Any) -> Any:
        reply = await self.clients[region].call(operation, {"TableName": TABLE, **body})
        assert reply is not None
        assert not reply.error or reply.doubtful, reply
        return reply.body

    async def create(self, region: str, **definition: Any) -> None:
        plain = {
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
            "BillingMode": "PAY_PER_REQUEST",
        }
        await self.call(region, "CreateTable", **plain | definition)
        assert await until(
            lambda: (table := self.topology(region).table_named(TABLE)) and table.status == "ACTIVE", step=0.05
        )

    async def update_replica(self, region: str, action: str, other: str) -> None:
        await self.call(region, "UpdateTable", ReplicaUpdates=[{action: {"RegionName": other}}])

    async def replicate(self) -> None:
        """Give the first region's table an active replica in each of the others."""
        for other in list(self.clusters)[1:]:
            await self.update_replica(EAST, "Create", other)
        active = dict.fromkeys(self.clusters, "ACTIVE")
        assert await until(lambda: all(self.states(region) == active for region in self.clusters), step=0.05)


def run(story: Callable[[LinkedRegions], Awaitable[None]], *names: str, **options: Any) -> None:
    """Run `story` on regions that are not started yet."""

    async def whole() -> None:
        regions = LinkedRegions(*names, **options)
        try:
            await story(regions)
        finally:
            for cluster in regions.clusters.values():
                await cluster.close()
        assert [failure for cluster in regions.clusters.values() for failure in cluster.failures] == []

    run_virtual(whole())
