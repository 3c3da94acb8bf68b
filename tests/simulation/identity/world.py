"""A simulated cluster as an operator and a client see it, for the stories of identity."""

import asyncio
from unittest.mock import patch

from tests.simulation.checkers.replicas import converged, describe
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import CLUSTER_ID, NodeMember, SimulatedCluster
from tests.simulation.harness.copies import copy_of
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import make_table
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.clients.survey import take_survey
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.wire import admin_pb2
from trizone.storagenode.catch_up import waiting_for
from trizone.toolkit.client.status_model import status_of

TABLE = "items"
SAVED_SECONDS = 2.5
"""After this long, an idle cluster has saved its catalog and its flush counts."""


class Site:
    """One cluster. `a`, `b` and `c` are the first nodes of its zones."""

    def __init__(self, cluster):
        self.cluster, self.network = cluster, cluster.network
        self.client = SimulatedClient(cluster, f"{cluster.place.prefix}client")
        self.a, self.b, self.c = (node for node in cluster.nodes if node.name[-1] in "abc")
        self.admin, self.router = cluster.auto_admins[0], cluster.routers[0]
        self.copies = []

    def copy(self):
        self.copies.append(Site(copy_of(self.cluster)))
        return self.copies[-1]

    def add_node(self, machine, zone, **settings):
        node = NodeMember(self.cluster, machine, zone)
        node.configure(**settings)
        self.cluster.nodes.append(node)
        node.start()
        return node

    @property
    def topology(self):
        return self.cluster.auto_admin.service.topology

    async def start(self):
        cluster = self.cluster
        cluster.start()
        all_report = lambda: self.router.ready and cluster.auto_admin.service.live_nodes == len(cluster.nodes)  # noqa: E731
        assert await until(all_report, 20), "the cluster does not start"

    async def stop(self, *members):
        await asyncio.gather(*(member.crash() for member in members or self.cluster.members))

    async def create(self, table=TABLE):
        keys = [{"AttributeName": "id", "KeyType": "HASH"}]
        types = [{"AttributeName": "id", "AttributeType": "S"}]
        definition = {"KeySchema": keys, "AttributeDefinitions": types, "BillingMode": "PAY_PER_REQUEST"}
        await make_table(self.client, {"TableName": table, **definition})
        await asyncio.sleep(SAVED_SECONDS)

    async def tries(self, key, table=TABLE):
        reply = await self.client.call("PutItem", {"TableName": table, "Item": {"id": {"S": key}}})
        return reply is not None and not reply.error

    async def put(self, key, table=TABLE):
        assert await self.tries(key, table), f"a write fails:\n{describe(self.cluster)}"

    async def keys(self, table=TABLE):
        reply = await self.client.call("Scan", {"TableName": table, "ConsistentRead": True})
        assert reply, f"a read fails:\n{describe(self.cluster)}"
        assert not reply.error, f"a read fails: {reply.body}"
        return {item["id"]["S"] for item in reply.body["Items"]}

    async def syncs_within(self, seconds):
        def is_in_sync():
            nodes = [member.node for member in self.cluster.nodes]
            return all(node and node.address and not waiting_for(node) for node in nodes) and converged(self.cluster)

        assert await until(is_in_sync, seconds, 0.05), f"not in sync:\n{describe(self.cluster)}"

    async def status(self):
        cluster = self.cluster
        addresses = cluster.auto_admin_addresses, cluster.node_addresses
        return status_of("", await take_survey(self._operator(), CLUSTER_ID, cluster.place.region, *addresses))

    async def adopt(self, name):
        """Return the error of `trizone node adopt`, if any."""
        request = admin_pb2.NodeRequest(cluster_id=CLUSTER_ID, node=name, change="ADOPT")
        admin = AdminClient(self._operator(), self.cluster.auto_admin_addresses)
        return (await admin.call("Admin/Nodes", request, admin_pb2.NodeReply, 5)).error_message

    def _operator(self):
        return self.network.transport("operator")


def operator_of(cluster):
    """Return the connection of an operator's command."""
    client = AdminClient(cluster.network.transport("operator"), cluster.auto_admin_addresses)
    return AdminConnection(client, Topology(cluster.auto_admin.service.topology.cluster_id), SystemRandom())


def shaped(**shape):
    """Give a story another cluster than three nodes with one auto-admin."""

    def decorate(story):
        story.shape = shape
        return story

    return decorate


def run_story(seed, story, prepare=lambda _: None):
    """Run a story on an idle cluster whose table has the item "old". Raises AssertionError.

    `prepare` gets the cluster before it starts.
    """
    shape = Shape(**{"partitions": 1, **getattr(story, "shape", {})})
    site = Site(SimulatedCluster(seed, small_stores=True, routers=1, shape=shape))
    prepare(site.cluster)

    async def main():
        try:
            await site.start()
            await site.create()
            await site.put("old")
            await asyncio.sleep(SAVED_SECONDS)
            await story(site)
        finally:
            for each in (site, *site.copies):
                await each.cluster.close()
            failures = [failure for each in (site, *site.copies) for failure in each.cluster.failures]
            assert not failures + errors, f"a process has failed: {failures + errors}"

    with patch("os.getpid", return_value=1), noticed_errors() as errors:
        run_virtual(main())
