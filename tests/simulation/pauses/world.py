"""A cluster in which one router shares a machine with a leader, and the pause of that machine."""

import asyncio
from contextlib import asynccontextmanager
from unittest.mock import patch

from tests.simulation.checkers.replicas import converged, describe
from tests.simulation.faults.pauses import links_from, paused
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import NodeMember, SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import started
from tests.support.scratch import scratch_space
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.replication.timing import Timing

TABLE = "accounts"
OLD, NEW = 10, 1010
ALONE_S = 0.06
"""The time between two steps of waking. All of them together take less than a lease."""
ONE_WAY_S = 0.02
"""Between any two nodes or members of auto-admin. All other hops of a request together take less."""


async def round_trips(request):
    """Return how many round trips between zones a request takes."""
    now = asyncio.get_running_loop().time
    began = now()
    await request
    return int((now() - began) / (2 * ONE_WAY_S))


def key(name):
    return {"owner": {"S": "ada"}, "name": {"S": name}}


def item(name, credit):
    return {**key(name), "credit": {"N": str(credit)}}


def credit_of(found):
    return int(found["credit"]["N"]) if found else None


def definition(table=TABLE):
    """Return the body of CreateTable for a table with a local index and a stream."""
    types = {"owner": "S", "name": "S", "credit": "N"}
    owner = {"AttributeName": "owner", "KeyType": "HASH"}
    by_credit = [owner, {"AttributeName": "credit", "KeyType": "RANGE"}]
    return {
        "TableName": table,
        "AttributeDefinitions": [{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()],
        "KeySchema": [owner, {"AttributeName": "name", "KeyType": "RANGE"}],
        "LocalSecondaryIndexes": [
            {"IndexName": "by_credit", "KeySchema": by_credit, "Projection": {"ProjectionType": "ALL"}}
        ],
        "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
        "BillingMode": "PAY_PER_REQUEST",
    }


class RouterClient:
    """Calls one router, and retries as an SDK does."""

    def __init__(self, cluster, router):
        self.router = router
        self._client = SimulatedClient(cluster, f"client of {router.name}")
        self._client.routers = [router]

    async def reply(self, operation, **body):
        """Return the reply, which may be an error that no SDK retries."""
        reply = await self._client.call(operation, body)
        assert reply is not None, f"{operation} gets no answer"
        return reply

    async def call(self, operation, **body):
        """Return the body of a successful reply."""
        reply = await self.reply(operation, **body)
        assert not reply.error, f"{operation} fails: {reply.body}"
        return reply.body

    async def credit(self, name, table=TABLE):
        return credit_of((await self.call("GetItem", TableName=table, Key=key(name), ConsistentRead=True)).get("Item"))


class World:
    """`here` calls the router that is paused with the leader, and `elsewhere` the other one."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.elsewhere, self.here = (RouterClient(cluster, router) for router in cluster.routers)

    @property
    def topology(self):
        return self.cluster.auto_admin.service.topology

    @property
    def leader(self):
        """The node that leads the table."""
        return next(node for node in self.cluster.nodes if any(each.serving for each in node.hosted_of(TABLE)))

    async def create(self, table=TABLE):
        await self.elsewhere.call("CreateTable", **definition(table))
        await self.settle()

    async def settle(self):
        assert await until(lambda: converged(self.cluster), 30), describe(self.cluster)

    async def put(self, credit, *names):
        puts = (self.elsewhere.call("PutItem", TableName=TABLE, Item=item(name, credit)) for name in names)
        await asyncio.gather(*puts)


@asynccontextmanager
async def pause_of(cluster, leader, *beside):
    """Pause a leader and the members `beside` it during the block. They hear from the others only later.

    The followers' answers to its last heartbeats are under way as the pause begins. After it, those from the followers
    that have not taken over arrive first, while the leader's own messages still wait. Then those followers get them,
    and at last all links work again.
    """
    network, here = cluster.network, (leader, *beside)
    peers = [each for each in cluster.members if type(each) is type(leader) and each not in here]
    admins = [each for each in cluster.auto_admins if each not in here and each not in peers]

    async def hear_late():
        await asyncio.sleep(ALONE_S)
        followers = [each for each in peers if not _led_by(each) & _led_by(leader)]
        network.release(links_from(followers, [leader]))
        await asyncio.sleep(ALONE_S)
        network.release(links_from([leader], followers))
        await asyncio.sleep(ALONE_S)
        network.mend()

    await asyncio.sleep(4 * ALONE_S)  # an earlier pause has ended by then
    network.hold(links_from([*peers, *admins], [leader]))
    await asyncio.sleep(Timing().beat + 0.01)
    network.hold(
        [*links_from([leader], peers), *links_from([each for each in cluster.auto_admins if each not in here], beside)]
    )
    # A write that waited in its queue would get an entry in its log, and that holds back the answers to later ones.
    network.hold(links_from([each for each in cluster.routers if each not in here], [leader]))
    with paused(here):
        yield
    cluster.start_work(hear_late())


def _led_by(member):
    """Return the logs that a node or a member of auto-admin believes to lead."""
    if isinstance(member, NodeMember):
        return {each.partition_id for each in member.hosted_all() if each.serving}
    return {"catalog"} if member.service.serving else set()


def run(story, *, consistent_reads="auto", machine_id="", **shape):
    """Run a story on a new cluster with the table, and return its result.

    With a `machine_id`, all nodes and members of auto-admin believe that they share a machine.
    """

    async def main(cluster):
        world = World(cluster)
        try:
            await started(cluster)
            await world.create()
            return await story(world)
        finally:
            await cluster.close()

    with scratch_space(), patch("os.getpid", return_value=1), noticed_errors() as errors:
        cluster = SimulatedCluster(1, small_stores=True, shape=Shape(**{"partitions": 1} | shape))
        for member in (*cluster.nodes, *cluster.auto_admins):
            member.configure(consistent_reads=consistent_reads)
            member.clock.machine_id = machine_id
        for member in cluster.auto_admins:
            member.configure(archive_interval=60.0)  # so that no archiver finds a new leader during a pause
        result = run_virtual(main(cluster))
    assert not cluster.failures + errors, f"a process has failed: {cluster.failures + errors}"
    return result
