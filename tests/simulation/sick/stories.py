"""A simulated cluster with two routers and one table, for stories about sick nodes and broken links."""

import asyncio
from contextlib import asynccontextmanager
from unittest.mock import patch

from tests.simulation.checkers.replicas import converged, describe
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import make_table, started
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.clients.survey import take_survey
from trizone.toolkit.client.status_model import status_of

TABLE = "items"
TIMEOUT_S = 5.0


def definition(name):
    return {
        "TableName": name,
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    }


class Ward:
    """`writer` uses only the first router, and `reader` only the second. Neither retries."""

    def __init__(self, seed, shape):
        self.cluster = SimulatedCluster(seed, small_stores=True, shape=shape)
        self.writer, self.reader = SimulatedClient(self.cluster, "writer"), SimulatedClient(self.cluster, "reader")
        self.writer.routers, self.reader.routers = self.cluster.routers[:1], self.cluster.routers[1:]
        self.written = 0

    def node(self, name):
        return next(member for member in self.cluster.nodes if member.name == name)

    def impaired(self):
        """Return the reasons of the impaired nodes, by name."""
        running = (member for member in self.cluster.nodes if member.node and hasattr(member.node, "peers"))
        return {each.name: each.node.impairment.reason for each in running if each.node.impairment.reason}

    def elections(self):
        return sum(member.node.elections_won for member in self.cluster.nodes if member.node)

    async def status(self, asking="operator"):
        """Return the status as the machine of this name sees it."""
        cluster = self.cluster
        transport = cluster.network.transport(asking) if asking == "operator" else self._transport_of(asking)
        addresses = cluster.auto_admin_addresses, cluster.node_addresses
        return status_of("", await take_survey(transport, "simulated", cluster.place.region, *addresses))

    def _transport_of(self, name):
        return next(member for member in self.cluster.members if member.name == name)._transport

    async def ask(self, client, operation, **body):
        """Return the body of a successful reply that comes in time."""
        reply = await asyncio.wait_for(client.call_once(operation, {"TableName": TABLE, **body}), TIMEOUT_S)
        assert reply is not None
        assert not reply.error, reply
        return reply.body

    async def put(self, client=None):
        """Add one item."""
        await self.ask(client or self.writer, "PutItem", Item={"id": {"S": f"key-{self.written}"}})
        self.written += 1

    async def write_for(self, seconds, pause_s=0.2):
        """Add items one after the other. Every put must succeed."""
        now = asyncio.get_running_loop().time
        until = now() + seconds
        while now() < until:
            await self.put()
            await asyncio.sleep(pause_s)

    async def count(self):
        """Return how many items an eventually consistent scan through the second router finds."""
        return (await self.ask(self.reader, "Scan", Select="COUNT"))["Count"]

    async def settle(self, seconds=30.0):
        assert await until(lambda: converged(self.cluster), seconds, step=0.1), describe(self.cluster)


@asynccontextmanager
async def _opened(ward):
    try:
        await started(ward.cluster)
        await make_table(ward.writer, definition(TABLE))
        await ward.settle()
        await ward.write_for(1)
        yield
    finally:
        await ward.cluster.close()


def run(story, seed=1, *, partitions=3, router_settings=(), **shape):
    """Run `story(ward)` in virtual time. No process may fail or log an error."""
    ward = Ward(seed, Shape(partitions=partitions, **shape))
    for router in ward.cluster.routers:
        router.configure(**dict(router_settings))

    async def main():
        async with _opened(ward):
            await story(ward)

    with patch("os.getpid", return_value=1), noticed_errors() as errors:
        run_virtual(main())
    assert not errors
    assert not ward.cluster.failures
