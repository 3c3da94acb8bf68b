"""A table with a stream and a global index in linked regions, for tests that script its splits."""

import asyncio
from collections import defaultdict
from contextlib import contextmanager
from itertools import count
from random import Random
from unittest.mock import patch

from tests.simulation.checkers.global_indexes import repeated_index_rows, wrong_indexes
from tests.simulation.checkers.replicas import agreed_entries, owners_of
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.agreed_log import watching
from tests.simulation.harness.linked_regions import EAST, TABLE, TIMEOUT_S, LinkedRegions, run
from tests.simulation.workloads.streams import StreamReader
from tests.support.simulated.process import current_process
from tests.support.waiting import until
from trizone.cluster.catalog.topology import PartitionState
from trizone.dynamo import codec
from trizone.dynamo.values import load
from trizone.replication.messages import NORMAL
from trizone.storagenode.feeds.propagation import IndexSender
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.commands.indexes import IndexWriteCommand

INDEX = {
    "IndexName": "by-group",
    "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}
ATTRIBUTES = [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "g")]
STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}


class VersionReader(StreamReader):
    """`versions`: each item's versions in the order in which their records came."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.versions = defaultdict(list)

    def _take(self, shard, record):
        change = record["dynamodb"]
        self._last[shard] = change["SequenceNumber"]
        self.read.append(record)
        if item := change.get("NewImage"):
            self.versions[item["id"]["S"]].append(int(item["n"]["N"]))


class SplittingTable:
    """Items are written in the first region with versions 1, 2, 3 and so on. `written` has the acknowledged ones."""

    def __init__(self, regions: LinkedRegions, seed: int):
        self.regions = regions
        self.random = Random(seed)
        self.written = defaultdict(list)
        self._jobs = count()

    async def create(self, *, indexed=True):
        await self.regions.start()
        indexes = {"AttributeDefinitions": ATTRIBUTES, "GlobalSecondaryIndexes": [INDEX]} if indexed else {}
        await self.regions.create(EAST, StreamSpecification=STREAM, **indexes)

    def partitions(self, region=EAST, *, index=False, sealed=False):
        topology = self.regions.topology(region)
        table = topology.table_named(TABLE)
        id_ = table.global_indexes[0].table if index else table.id
        return topology.sealed_partitions_of(id_) if sealed else topology.partitions_of(id_)

    def reader(self, region=EAST):
        return VersionReader(self.regions.clients[region], TABLE, self.random)

    async def write(self, names, **attributes):
        """Write each item's next version, exactly once however often it is tried."""
        for name in map(str, names):
            version = len(self.written[name]) + 1
            group = f"group-{(int(name) + version // 3) % 2}"
            body = {
                "TableName": TABLE,
                "Item": {"id": {"S": name}, "n": {"N": str(version)}, "g": {"S": group}, **attributes},
                "ConditionExpression": "attribute_not_exists(n) OR n < :n",
                "ExpressionAttributeValues": {":n": {"N": str(version)}},
            }
            while (reply := await self.regions.clients[EAST].call("PutItem", body)) is None:
                pass
            assert reply.error in ("", "ConditionalCheckFailedException"), reply
            self.written[name].append(version)

    async def seal(self, partition, region=EAST):
        """Order a split and wait for its seal. Returns the node that leads the parent."""
        cluster = self.regions.clusters[region]
        for _ in range(30):
            await order_split(cluster, f"job-{next(self._jobs)}", partition.table, partition.id, b"")
            if await until(lambda: partition.id in cluster.agreed.seals, 2.0, step=0.002):
                break
        leader = cluster.agreed.seals[partition.id].leader
        return next(
            node
            for node in cluster.nodes
            for hosted in node.hosted_all()
            if (hosted.partition_id, hosted.replica.replica) == (partition.id, leader)
        )

    async def split(self, partition, region=EAST, *, kill=False):
        """Split a partition and return its children. `kill`: its leader dies within moments of the seal."""
        leader = await self.seal(partition, region)
        if kill:
            await asyncio.sleep(self.random.choice((0, 0.01, 0.2)))
            await leader.crash(power_lost=self.random.random() < 0.5)
            await asyncio.sleep(self.random.uniform(0.1, 1.5))
            await self.regions.start()
        topology = self.regions.topology
        assert await until(
            lambda: topology(region).partition(partition.id).state is not PartitionState.ACTIVE, step=0.05
        )
        return [topology(region).partition(child) for child in topology(region).partition(partition.id).children]

    @contextmanager
    def index_cut_off(self):
        """Every request to an index fails."""
        with patch.object(IndexSender, "_send", IndexSender._failed):
            yield

    @contextmanager
    def region_cut_off(self, region):
        """The first region's replicator cannot reach this one."""
        self.regions.network.refused.add((f"{EAST}.replicator-1", f"{region}.replicator-1"))
        yield
        self.regions.network.refused.clear()

    async def versions(self, region=EAST, **options):
        """The newest version of each item, by a Scan."""
        items = (await self.regions.call(region, "Scan", **options))["Items"]
        return sorted((item["id"]["S"], int(item["n"]["N"])) for item in items)

    @property
    def newest(self):
        return sorted((name, versions[-1]) for name, versions in self.written.items())

    async def arrived(self, region):
        """Wait until the region has every write."""
        for _ in range(60):
            if await self.versions(region, ConsistentRead=True) == self.newest:
                return
            await asyncio.sleep(0.5)
        raise AssertionError(f"{region} lacks writes")

    async def check_index(self, region=EAST, *, backfilled=False):
        """The index comes to equal its table, and each of its rows went through rising versions.

        A backfill sends a version again if its leader changed before it had verified its store.
        """
        cluster = self.regions.clusters[region]
        await until(lambda: not any(wrong_indexes(cluster)), TIMEOUT_S, step=0.1)
        wrong = [*wrong_indexes(cluster), *repeated_index_rows(cluster)]
        assert not wrong, wrong
        for partition in self.partitions(region, index=True):
            last = defaultdict(int)
            for entry in agreed_entries(cluster, owners_of(cluster)[partition.id][0]):
                if entry.kind == NORMAL and isinstance(command := commands.decode(entry.payload), IndexWriteCommand):
                    for row in (row for row in command.rows if row.stored):
                        version = int(load(codec.body_of(row.stored))["n"]["N"])
                        assert version + backfilled > last[row.key], "an index row went back"
                        last[row.key] = version


def run_splitting(story, *names, seed=1, **settings):
    """Run `story(table)`. `settings` are the storage nodes'."""

    async def watched(regions):
        with watching(lambda: regions.clusters[current_process().name.partition(".")[0]].agreed):
            await story(SplittingTable(regions, seed))

    run(watched, *names, seed=seed, settings=settings)
