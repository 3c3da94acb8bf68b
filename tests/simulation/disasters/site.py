"""A cluster whose tables have indexes, streams and transactions, the steps of a disaster, and the checks after it.

Each write gives its item a higher version `n`, on the condition that it is higher.
"""

import asyncio
from contextlib import closing
from itertools import count
from unittest.mock import patch

from tests.simulation.checkers.replicas import converged, describe, replicas_of
from tests.simulation.disasters.consumer import LastingConsumer
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import CLUSTER_ID, SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.harness.splitting_table import ATTRIBUTES, INDEX, STREAM
from tests.support.simulated.machine import SimulatedClock, true_time
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.catalog.recoveries import is_lost, last_recovery
from trizone.cluster.clients.recovery import recover_cluster
from trizone.cluster.identity.set_aside import PREFIX
from trizone.dynamo import codec
from trizone.dynamo.values import load
from trizone.storagenode.upkeep.unsafe_recovery import StoppedNode

TABLE = "items"
RECOVERS_S = 60.0
NEWER = {"ConditionExpression": "attribute_not_exists(n) OR n < :n"}


class DisasterSite:
    def __init__(self, cluster):
        self.cluster = cluster
        self.client = SimulatedClient(cluster, "client")
        self.consumers = {}
        self.had = {}
        """By table and id: the highest version that a surviving replica has applied."""
        self.lost = {}
        """The ids of the lost nodes, by machine."""
        self._numbers = count(1)

    @property
    def topology(self):
        return self.cluster.auto_admin.service.topology

    @property
    def survivors(self):
        return [node for node in self.cluster.nodes if node not in self.lost]

    def nodes(self, *names):
        """The nodes of these zones, such as "b", and the single nodes, such as "node-b2"."""
        return [node for node in self.cluster.nodes if node.name in names or node.zone[-1] in names]

    def partitions(self, table=TABLE, *, index=False):
        found = self.topology.table_named(table)
        return self.topology.partitions_of(found.global_indexes[0].table if index else found.id)

    def fates(self):
        return {(loss.name, loss.fate) for loss in last_recovery(self.topology).losses}

    async def begin(self):
        cluster = self.cluster
        cluster.start()
        assert await until(lambda: all(router.ready for router in cluster.routers))
        assert await until(lambda: cluster.auto_admin.service.live_nodes == len(cluster.nodes))
        await self.create(TABLE)
        assert await until(lambda: converged(cluster))

    # --- as a client ---

    async def call(self, operation, table=TABLE, *accepted, **body):
        """Repeat a request until it succeeds."""
        for _ in range(12):
            reply = await self.client.call(operation, {"TableName": table, **body} if table else body)
            if reply is not None and reply.error in ("", *accepted):
                return reply.body
            await asyncio.sleep(0.5)
        raise AssertionError(f"{table} does not serve {operation}: {reply}\n{describe(self.cluster)}")

    async def create(self, table):
        await self.call(
            "CreateTable",
            table,
            "ResourceInUseException",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=ATTRIBUTES,
            GlobalSecondaryIndexes=[INDEX],
            StreamSpecification=STREAM,
            BillingMode="PAY_PER_REQUEST",
        )
        self.consumers[table] = LastingConsumer(self.client, table, self.cluster.random(f"consumer of {table}"))

    def next_put(self, id_, table=TABLE):
        n = next(self._numbers)
        item = {"id": {"S": str(id_)}, "n": {"N": str(n)}, "g": {"S": f"group-{n % 7}"}}
        return {"TableName": table, "Item": item, "ExpressionAttributeValues": {":n": item["n"]}, **NEWER}

    async def put(self, ids, table=TABLE):
        """Write the items, and return each as (id, version)."""
        puts = [self.next_put(id_, table) for id_ in ids]
        await asyncio.gather(*(self.call("PutItem", "", "ConditionalCheckFailedException", **put) for put in puts))
        return {_version(put["Item"]) for put in puts}

    async def scan(self, table=TABLE, **more):
        return sorted(map(_version, (await self.call("Scan", table, **more or {"ConsistentRead": True}))["Items"]))

    async def consume(self):
        for consumer in self.consumers.values():
            await consumer.drain(20)

    async def order_split(self, partition):
        await order_split(self.cluster, f"job-{next(self._numbers)}", partition.table, partition.id, b"")

    async def split(self, partition):
        await self.order_split(partition)
        assert await until(lambda: self.topology.partition(partition.id).is_sealed())

    # --- the disaster ---

    def note_items(self, nodes):
        """Remember what these nodes have applied."""
        for hosted in (hosted for node in nodes for hosted in node.hosted_all()):
            if (schema := hosted.partition.applied_schema) and schema.name and not hosted.replica.lacks_state:
                had = self.had.setdefault(schema.name, {})
                for id_, n in [_version(load(codec.body_of(row))) for _, row in hosted.store.scan(b"", b"")]:
                    had[id_] = max(n, had.get(id_, 0))

    async def stop(self, *names, power_lost=False):
        for node in self.nodes(*names):
            await node.crash(power_lost=power_lost)

    async def lose(self, *names):
        for node in self.nodes(*names):
            self.lost[node] = node.node.identity.node
        await self.stop(*names, power_lost=True)

    async def start_survivors(self):
        for node in self.survivors:
            if node.down:
                node.start()
        assert await until(lambda: all(node.node.address for node in self.survivors))

    async def order_recovery(self):
        """Run `trizone cluster recover --unsafe`, and interrupt it once the recovery has begun."""
        await self.start_survivors()
        await asyncio.sleep(4)
        self.note_items(self.survivors)
        cluster, names = self.cluster, [node.name for node in self.lost]
        addresses = cluster.auto_admin_addresses, cluster.node_addresses
        transport = cluster.network.transport("operator")
        command = asyncio.ensure_future(recover_cluster(transport, CLUSTER_ID, *addresses, nodes=names, unsafe=True))
        assert await until(
            lambda: command.done() or all(is_lost(self.topology, id_) for id_ in self.lost.values()), RECOVERS_S
        )
        assert command.cancel(), command.exception()

    async def force_offline(self, node, only=None):
        """Stop the node and force its replicas, as `trizone node recover --unsafe` does."""
        self.note_items([node])
        await node.crash()
        with closing(StoppedNode(node.disk, node._settings.data, node._settings.log_segment_bytes)) as stopped:
            voters = [each for each in stopped.survivors() if each.replica in each.membership.full_voters]
            orders = [(each.partition, each.replica) for each in voters if only is None or each.partition in only]
            stopped.lead_alone(orders, node._stores(), true_time())

    async def has_recovered(self, number=1):
        def has_ended():
            last = self.cluster.auto_admin.service.serving and last_recovery(self.topology)
            return last and last.ended and last.number >= number

        assert await until(has_ended, RECOVERS_S, 0.2), (
            f"the recovery does not end: {last_recovery(self.topology)}\n{describe(self.cluster)}"
        )

    async def recover(self, *, offline=False):
        if offline:
            for node in self.survivors:
                await self.force_offline(node)
            await self.start_survivors()
        else:
            await self.order_recovery()
        await self.has_recovered()

    async def return_lost(self):
        """Start the lost nodes on their old disks. Each must set its data aside, and end."""
        for node in self.lost:
            node.may_be_refused = True
            if node.down:
                node.start()
        assert await until(lambda: all(node.down for node in self.lost), step=0.1), "a lost node runs on"
        for node in self.lost:
            assert f"data/{PREFIX}1" in node.refusal
            assert node.disk.list("data") == [f"{PREFIX}1"]
            assert node.disk.list(f"data/{PREFIX}1/log")
            node._forget_stores()  # the simulation keeps them outside the data directory

    # --- checks ---

    async def check(self, ids=range(12)):
        """Each table has all that its survivors had, takes writes, equals its index, and streams those writes."""
        for table in self.topology.table_names():
            found = dict(await self.scan(table))
            kept = {id_: n for id_, n in self.had.get(table, {}).items() if not id_.startswith("brief")}
            missing = {id_: n for id_, n in kept.items() if found.get(id_, 0) < n}
            assert not missing, f"{table} lacks what a survivor had: {missing}"
            written = await self.put(ids, table)
            await self.check_index(table)
            if (consumer := self.consumers.get(table)) is not None:
                await consumer.drain(40)
                assert not consumer.wrong, consumer.wrong[0]
                assert written <= consumer.seen, f"the consumer of {table} skips {written - consumer.seen}"
        assert await until(self._has_no_marks, step=0.2), "a transaction stays prepared"

    async def check_index(self, table):
        async def is_equal():
            return await self.scan(table) == await self.scan(table, IndexName=INDEX["IndexName"])

        assert await until(is_equal, 10.0, 0.5), f"the index of {table} differs"

    def _has_no_marks(self):
        return not any(each.owns_keys and each.partition.marks for node in self.survivors for each in node.hosted_all())

    async def becomes_whole(self):
        """Start all machines. Each partition must get three equal replicas, and no other replica may stay."""
        self.lost.clear()
        self.cluster.start()

        def is_whole():
            partitions, replicas = self.topology.partitions, replicas_of(self.cluster)
            is_placed = all(len(each.replicas) == 3 and not each.has_drop_orders() for each in partitions.values())
            return is_placed and replicas.keys() == partitions.keys() and converged(self.cluster)

        assert await until(is_whole, 2 * RECOVERS_S, 0.25), f"the cluster stays degraded:\n{describe(self.cluster)}"
        for id_, replicas in replicas_of(self.cluster).items():
            sums = {each.store.row_sum() for each in replicas if not (each.partition.split or each.replica.log_only)}
            assert len(sums) <= 1, f"the replicas of partition {id_} differ"


def _version(item):
    return item["id"]["S"], int(item["n"]["N"])


def tell(story, seed=1, *, skewed=False, encrypted=False, small_stores=True, **shape):
    """Run `story` on a cluster that has the table `TABLE`."""

    async def whole():
        cluster = SimulatedCluster(seed, small_stores=small_stores, routers=1, shape=Shape(**{"partitions": 1} | shape))
        cluster.keys.configured = encrypted
        for member in () if skewed else cluster.members:  # two zones with different clocks close no shard
            member.clock = SimulatedClock()
        site = DisasterSite(cluster)
        try:
            await site.begin()
            await story(site)
        finally:
            await cluster.close()
            assert not cluster.failures + errors, cluster.failures + errors

    with patch("os.getpid", return_value=1), noticed_errors() as errors:
        run_virtual(whole())
