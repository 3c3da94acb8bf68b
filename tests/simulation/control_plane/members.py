"""A cluster with three members of auto-admin."""

import asyncio
from collections.abc import Iterator
from typing import Any

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import AutoAdminMember, NodeMember, SimulatedCluster
from tests.simulation.harness.shape import Shape
from tests.support.waiting import until
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.table import Table

PAUSE = 0.2


class AutoAdmins:
    """A cluster with three members of auto-admin, and a client that makes tables."""

    def __init__(self, seed: int) -> None:
        self.cluster = SimulatedCluster(seed, small_stores=True, routers=1, shape=Shape(partitions=1), auto_admins=3)
        self.client = SimulatedClient(self.cluster, "client")
        self.random = self.cluster.random("auto-admins")
        self.made: list[str] = []
        self.stop = False
        self._number = 0

    async def start(self) -> None:
        self.cluster.start()
        assert await until(lambda: all(router.ready for router in self.cluster.routers), 60)
        await self.settled()

    def leader(self) -> AutoAdminMember | None:
        member = self.cluster.auto_admin
        return member if member.up and member.service is not None and member.service.serving else None

    async def settled(self) -> None:
        """One leads, all nodes report to it, and all members that are up have applied the same."""

        def done() -> bool:
            leader = self.leader()
            if leader is None or leader.service is None or leader.service.live_nodes < 3:
                return False
            ups = [member.service for member in self.cluster.auto_admins if member.up and member.service is not None]
            return all(
                service.topology.at == leader.service.topology.at and service.member.role in ("leader", "follower")
                for service in ups
            )

        assert await until(done, 60)

    async def create(self) -> str | None:
        """Ask for a new table; its name if that was acknowledged."""
        self._number += 1
        name = f"table-{self._number:04}"
        reply = await self.client.call(
            "CreateTable",
            {
                "TableName": name,
                "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
                "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
                "BillingMode": "PAY_PER_REQUEST",
            },
        )
        if reply is None or reply.error in ("ServiceUnavailable", "InternalServerError"):
            return None
        # The client asks again when an answer was lost, and may then hear that its own table is there.
        assert not reply.error or (reply.error == "ResourceInUseException" and reply.doubtful), reply
        self.made.append(name)
        return name

    async def create_on(self) -> None:
        """Make tables until told to stop."""
        while not self.stop:
            await self.create()
            await asyncio.sleep(PAUSE)

    def tables(self) -> list[Table]:
        return list(_tables(self.topology))

    @property
    def topology(self) -> Topology:
        leader = self.leader()
        assert leader is not None
        assert leader.service is not None
        return leader.service.topology

    def check(self) -> None:
        """Every acknowledged table is there once, and every node has a catalog that the leader's goes on from."""
        names = [table.name for table in self.tables()]
        assert len(set(names)) == len(names)
        assert set(self.made) <= set(names), sorted(set(self.made) - set(names))
        for partition in self.topology.partitions.values():
            assert partition.table in self.topology.tables

    async def same_everywhere(self) -> None:
        """All nodes, and all members, come to hold what the leader holds."""
        for node in self.cluster.nodes:

            def same(node: NodeMember = node) -> bool:
                return node.node is not None and _contents(node.node.topology) == _contents(self.topology)

            assert await until(same, 60)
        for member in self.cluster.auto_admins:
            assert member.service is not None
            assert _contents(member.service.topology) == _contents(self.topology)


def _tables(topology: Topology) -> Iterator[Table]:
    return (record.table for record in topology.tables.values())


def _contents(topology: Topology) -> tuple[Any, ...]:
    return topology.at, dict(topology.tables), dict(topology.partitions), dict(topology.nodes)
