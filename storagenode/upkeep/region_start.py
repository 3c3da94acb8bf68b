"""Tells whether a node has started together with its whole region, which may then have been restored from a copy.

A node that restarts with replicas of global tables assumes so. Once it knows a partition's leader, it asks the nodes
that share those tables. If one of them is past its own start, the region has been running, and this was an ordinary
restart. Otherwise the start lasts `START_S` longer.
"""

import asyncio
from typing import Final

from trizone.cluster.clients.survey import node_reports
from trizone.dynamo.regions import is_global
from trizone.storagenode.replicas.node_parts import NodeParts

START_S: Final = 5.0
"""The time in which the replicators usually reach another region. It is below the timeouts of all SDKs."""
POLL_INTERVAL_S: Final = 0.1
PEERS_MAX: Final = 8


class RegionStart:
    """`is_under_way` is true from the node's start until the region's start is over."""

    def __init__(self, parts: NodeParts) -> None:
        self._parts = parts
        may_be_a_copy = parts.identity.incarnation > 1 and not parts.settings.ephemeral
        self.is_under_way = may_be_a_copy and bool(self._peers())

    async def run(self) -> None:
        """End the start, which is under way, when it is over."""
        replicas = self._parts.replicas
        while not any(hosted.replica.leader for hosted in replicas):  # noqa: ASYNC110 - once for each start
            await asyncio.sleep(POLL_INTERVAL_S)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._end_later())
            for peer in self._peers()[:PEERS_MAX]:
                group.create_task(self._ask(peer))

    async def _end_later(self) -> None:
        await asyncio.sleep(START_S)
        self.is_under_way = False

    async def _ask(self, node: int) -> None:
        """End the start if this node is past its own."""
        parts = self._parts
        if (place := parts.topology().node(node)) is None:
            return
        for report in await node_reports(parts.transport, parts.settings.cluster_id, [place.address]):
            if report.node.node == node and not report.is_region_starting:  # a node with a new disk knows nothing
                self.is_under_way = False

    def _peers(self) -> list[int]:
        """Return the other nodes with replicas of this node's partitions of global tables."""
        topology, own = self._parts.topology(), self._parts.identity.node
        nodes = {
            replica.node
            for record in topology.tables.values()
            if is_global(record.table)
            for partition in topology.partitions_of(record.table.id)
            if partition.replica_on(own)
            for replica in partition.replicas
        }
        return sorted(nodes - {own})
