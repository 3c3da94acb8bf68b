"""A global table whose regions go away, go back to copies of their disks, and return."""

import asyncio
from itertools import count

import pytest

from tests.simulation.checkers.regions import rows_of
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.copies import disks_of, put_disks
from tests.simulation.harness.linked_regions import EAST, TABLE, WEST, run
from tests.simulation.harness.noticed import noticed_errors
from tests.support.waiting import until
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.keys import row_key
from trizone.dynamo.regions import replica_of
from trizone.storagenode.storage import layout

RETENTION_S = 6.0
NODES = {"region_retention": RETENTION_S, "ttl_sweep_interval": 0.5}
REPLICATORS = {"tombstone_seconds": 2.0}
HEALS_S = 60.0
"""A call that nobody answers takes 20 s to be given up."""


class HealingTable:
    def __init__(self, regions):
        self.regions = regions
        self.names = list(regions.clusters)
        self._jobs = count(1)

    async def begin(self, *, replicated=True):
        await self.regions.start()
        await self.regions.create(EAST)
        self._definition = self.regions.topology(EAST).table_named(TABLE)
        expiry = {"Enabled": True, "AttributeName": "ends"}
        await self.regions.call(EAST, "UpdateTimeToLive", TimeToLiveSpecification=expiry)
        if replicated:
            await self.regions.replicate()

    # --- as a client ---

    async def call(self, region, operation, **body):
        """Repeat a request until it succeeds, since the region may be starting."""
        for _ in range(100):
            reply = await self.regions.clients[region].call(operation, {"TableName": TABLE, **body})
            if reply is not None and not reply.error:
                return reply.body
            await asyncio.sleep(0.1)
        raise AssertionError(f"{region} does not serve {operation}: {reply}")

    async def put(self, region, *ids, value="", lives_s=None):
        for id_ in ids:
            item = {"id": {"S": id_}, "value": {"S": value}}
            if lives_s is not None:
                item["ends"] = {"N": str(int(self.regions.clusters[region].nodes[0].clock.wall() + lives_s))}
            await self.call(region, "PutItem", Item=item)

    def row_key(self, id_):
        return row_key(self._definition.keys, self._definition.attribute_types, {"id": {"S": id_}})

    async def delete(self, region, *ids):
        for id_ in ids:
            await self.call(region, "DeleteItem", Key={"id": {"S": id_}})

    async def ids(self, region, table=TABLE):
        return {item["id"]["S"] for item in await self._all_items(region, table)}

    def _saving_tables(self, region, *, overwritten):
        names = [name for name in self.regions.topology(region).table_names() if name.startswith(f"{TABLE}.removed-")]
        return [name for name in names if name.endswith("-overwritten") == overwritten]

    async def saved(self, region):
        """The ids of the items that refills have removed."""
        return {id_ for name in self._saving_tables(region, overwritten=False) for id_ in await self.ids(region, name)}

    async def overwritten(self, region):
        """The items that have lost to the writes of a restored region."""
        names = self._saving_tables(region, overwritten=True)
        return [item for name in names for item in await self._all_items(region, name)]

    async def _all_items(self, region, name, **start):
        page = await self.call(region, "Scan", TableName=name, ConsistentRead=True, **start)
        if "LastEvaluatedKey" not in page:
            return page["Items"]
        return page["Items"] + await self._all_items(region, name, ExclusiveStartKey=page["LastEvaluatedKey"])

    async def arrives(self, region, id_, seconds=10.0):
        async def is_there():
            return id_ in await self.ids(region)

        return await until(is_there, seconds, 0.25)

    # --- as an operator ---

    def replicator(self, region):
        return self.regions.clusters[region].replicators[0].replicator

    async def repair(self, region, *trusted):
        request = regions_pb2.RepairRequest(cluster_id=CLUSTER_ID, table=TABLE, trusted=trusted)
        return await self.replicator(region).repairs.repair(request)

    async def accept_loss(self, region):
        request = regions_pb2.AcceptLossRequest(cluster_id=CLUSTER_ID)
        return await self.replicator(region).accept_loss(request)

    async def split(self, region, index=0):
        topology = self.regions.topology(region)
        partitions = topology.partitions_of(topology.table_named(TABLE).id)
        partition = partitions[index % len(partitions)]
        await order_split(self.regions.clusters[region], f"job-{next(self._jobs)}", partition.table, partition.id, b"")

    def link(self, region, other):
        return replica_of(self.regions.topology(region).table_named(TABLE), other).link

    def links(self):
        return [self.link(region, other) for region in self.names for other in self.names if other != region]

    # --- faults ---

    def cut(self, region, *others):
        for other in others or self.names:
            if other != region:
                self.regions.network.cut(f"{region}.replicator-1", f"{other}.replicator-1")

    async def stop(self, region):
        for member in self.regions.clusters[region].members:
            await member.crash()

    def copy(self, region):
        return disks_of(self.regions.clusters[region])

    async def restore(self, region, disks, *, keeps_catalog=False, as_files=False):
        """Stop the region, and put a copy back."""
        await self.stop(region)
        nodes, catalogs = disks
        disks = nodes, self.copy(region)[1] if keeps_catalog else catalogs
        put_disks(self.regions.clusters[region], disks, as_files=as_files)

    async def mend(self):
        self.regions.network.mend()
        await self.regions.start()

    # --- waiting ---

    def leaders(self, region):
        nodes = self.regions.clusters[region].nodes
        return [hosted for node in nodes for hosted in node.hosted_of(TABLE) if hosted.owns_keys]

    def has_locks(self, region):
        return any(hosted.partition.items.marks for hosted in self.leaders(region))

    def has_tombstones(self, region):
        bounds = layout.TOMBSTONE, layout.prefix_end(layout.TOMBSTONE)
        return any(list(hosted.store.rows(*bounds)) for hosted in self.leaders(region))

    async def forgets_tombstones(self, *regions):
        await asyncio.sleep(0.5)  # a write is answered before it is applied
        is_done = await until(lambda: not any(map(self.has_tombstones, regions or self.names)), HEALS_S, 0.5)
        assert is_done, "tombstones stay"

    def rows(self, region):
        return {key: (row.version, row.body) for key, row in rows_of(self.regions.clusters[region], TABLE).items()}

    def is_held(self):
        return any(link.state == "HELD" for link in self.links())

    def is_at_rest(self):
        """Whether all links are intact, past their roll calls and idle, and all regions have the same items."""
        if any(link.state != "INTACT" or link.owed_comparisons for link in self.links()):
            return False
        for region in self.names:
            states = [state for link in self.replicator(region).table_links() for state in link.partitions]
            if not states or any(state.waiting or state.cut_off or not state.filled for state in states):
                return False
        return all(self.rows(region) == self.rows(EAST) for region in self.names[1:])

    async def converges_to(self, *ids):
        assert await until(self.is_at_rest, HEALS_S, 0.5), f"the regions do not converge: {self.links()}"
        found = await self.ids(EAST)
        assert not set(ids) - found, f"writes are lost: {set(ids) - found}"
        assert not found - set(ids), f"deleted items are back: {found - set(ids)}"


def tell(story, *names, seed=1, nodes=(), replicator=(), replicated=True, auto_admins=1):
    """Run `story` on a replicated table, in two regions unless others are named."""

    async def whole(regions):
        table = HealingTable(regions)
        await table.begin(replicated=replicated)
        await story(table)

    with noticed_errors() as errors:
        run(
            whole,
            *(names or (EAST, WEST)),
            seed=seed,
            settings=NODES | dict(nodes),
            replicator=REPLICATORS | dict(replicator),
            skew=0,
            auto_admins=auto_admins,
        )
    assert not errors, errors


def story(*regions, tier=pytest.mark.slow, **options):
    """Turn a coroutine function into a test that runs it on a replicated table."""

    def make_test(function):
        def test(seed=1):
            tell(function, *regions, seed=seed, **options)

        return tier(test)

    return make_test


async def becomes(table, region, other, state):
    assert await until(lambda: table.link(region, other).state == state, HEALS_S, 0.1), f"the link is never {state}"
