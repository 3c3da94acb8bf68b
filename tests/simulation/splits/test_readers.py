"""Streams, global indexes, other regions and time to live across splits."""

import asyncio
from contextlib import ExitStack
from unittest.mock import patch

import pytest

from tests.simulation.harness import client
from tests.simulation.harness.linked_regions import EAST, TABLE, WEST
from tests.simulation.harness.splitting_table import ATTRIBUTES, INDEX, STREAM, run_splitting
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.dynamo.link_states import troubled_links
from trizone.storagenode.feeds import propagation
from trizone.storagenode.feeds.parent_wait import ParentWait
from trizone.storagenode.state.changes import regional_reads

pytestmark = pytest.mark.extended

ITEMS = range(40)
SOON_RETIRED = {"stream_retention": 6.0, "log_keep_seconds": 0.5}


async def five_generations(table, width):
    await table.create()
    await table.regions.replicate()
    await table.write(ITEMS)
    readers, over = {region: table.reader(region) for region in (EAST, WEST)}, False

    async def repeat(step):
        while not over:
            await step()
            await asyncio.sleep(0.05)

    steps = [lambda first=first: table.write([table.random.choice(ITEMS[first::2])]) for first in range(2)]
    working = asyncio.gather(*map(repeat, [*steps, *(reader.step for reader in readers.values())]))
    parents = table.partitions()
    with ExitStack() as cut_off:
        for generation in range(5):
            if generation == 1:
                cut_off.enter_context(table.index_cut_off())
                cut_off.enter_context(table.region_cut_off(WEST))
            elif generation == 3:
                with patch.object(client, "TIMEOUT_RANGE_S", (2.0, 5.0)):  # the router waits 1 s for a late index
                    indexed = await table.versions(IndexName=INDEX["IndexName"])
                assert await table.versions(WEST) != table.newest != indexed
                cut_off.close()
            chosen = table.random.sample(parents, min(width, len(parents)))
            parents = [child for each in chosen for child in await table.split(each, kill=each is chosen[0])]
            if generation in (2, 3):
                await table.split(table.random.choice(table.partitions(index=True)), kill=True)
                await table.split(table.random.choice(table.partitions(WEST)), WEST, kill=True)
    over = True
    await working
    await table.write(ITEMS)
    await table.arrived(WEST)
    for region, reader in readers.items():
        await reader.drain(100)
        assert reader.wrong == []
        assert reader.versions == table.written, f"the stream in {region}"
        await table.check_index(region)


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("seed", "width"),
    [
        (1, 1),
        pytest.param(2, 16, marks=pytest.mark.slow),
        *(pytest.param(seed, 16, marks=pytest.mark.soak) for seed in range(3, 6)),
    ],
)
def test_each_change_arrives_once_and_in_order_over_five_generations(seed, width):
    run_splitting(lambda table: five_generations(table, width), EAST, WEST, seed=seed, stream_shard_seconds=8.0)


MUTANTS = Mutants(lambda seed, story: run_splitting(story, EAST, WEST, seed=seed), seeds=range(1, 4))
MUTANTS.add(
    "a child overtakes its parent",
    lambda table: five_generations(table, 1),
    "stream in|child|index",
    replaced(ParentWait, "is_over", lambda _: True),
)


class TestMutants(MutantTests):
    mutants = MUTANTS


class Stream:
    """The Streams API for the table's newest stream."""

    @classmethod
    async def of(cls, table):
        self = cls()
        self.client = table.regions.clients[EAST]
        self.arn = (await table.regions.call(EAST, "DescribeTable"))["Table"]["LatestStreamArn"]
        return self

    async def shards(self, **options):
        reply = await self.client.call("DescribeStream", {"StreamArn": self.arn, **options})
        return reply.body["StreamDescription"]["Shards"]

    async def iterator(self, shard, kind="TRIM_HORIZON"):
        body = {"StreamArn": self.arn, "ShardId": shard["ShardId"], "ShardIteratorType": kind}
        return await self.client.call("GetShardIterator", body)

    async def records(self, iterator):
        return await self.client.call("GetRecords", iterator.body)


def bounds(shard):
    numbers = shard["SequenceNumberRange"]
    return numbers["StartingSequenceNumber"], numbers.get("EndingSequenceNumber")


@pytest.mark.rotating
def test_a_split_closes_a_shard_and_the_sealed_parent_serves_it_until_it_expires():
    async def story(table):
        await table.create()
        stream = await Stream.of(table)
        (before,) = await stream.shards()
        early = await stream.iterator(before, "LATEST")
        await table.write(ITEMS)
        await table.split(*table.partitions())
        parent, *children = shards = await stream.shards()
        assert [child["ParentShardId"] for child in children] == [before["ShardId"]] * 2
        assert all(bounds(parent)[1] < bounds(child)[0] and bounds(child)[1] is None for child in children)
        assert await stream.shards(ShardFilter={"Type": "CHILD_SHARDS", "ShardId": parent["ShardId"]}) == children
        pages = [await stream.shards(ExclusiveStartShardId=shard["ShardId"], Limit=1) for shard in shards]
        assert pages == [children[:1], children[1:], []]
        await table.write(ITEMS)
        page = (await stream.records(early)).body
        assert (len(page["Records"]), "NextShardIterator" in page) == (len(ITEMS), False)

        assert await until(lambda: not table.partitions(sealed=True), 60, step=0.05)
        assert await stream.shards() == children
        assert (await stream.records(early)).error == "TrimmedDataAccessException"
        assert (await stream.iterator(parent)).error == "ResourceNotFoundException"

    run_splitting(story, EAST, **SOON_RETIRED)


def test_a_stream_has_shards_only_in_the_partitions_of_its_lifetime():
    async def story(table):
        await table.create(indexed=False)
        old = await Stream.of(table)
        await table.write(ITEMS)
        await table.regions.call(EAST, "UpdateTable", StreamSpecification={"StreamEnabled": False})
        closed = await old.shards()
        await table.split(*table.partitions())
        await table.regions.call(EAST, "UpdateTable", StreamSpecification=STREAM)
        assert await old.shards() == closed
        assert len((await old.records(await old.iterator(*closed))).body["Records"]) == len(ITEMS)
        shards = await (await Stream.of(table)).shards()
        assert [(shard.get("ParentShardId"), bounds(shard)[1]) for shard in shards] == [(None, None)] * 2

    run_splitting(story, EAST)


@pytest.mark.rotating
def test_changes_flow_after_a_split_that_auto_admin_has_not_recorded():
    async def story(table):
        await table.create()
        await table.regions.replicate()
        await table.write(ITEMS)
        stream, cluster = await Stream.of(table), table.regions.clusters[EAST]
        cluster.agreed.on_seal = lambda _: [
            table.regions.network.cut(cluster.auto_admin.name, node.name) for node in cluster.nodes
        ]
        await table.seal(*table.partitions())
        assert len(table.partitions()) == 1
        await cluster.auto_admin.crash()
        _, child, _ = await stream.shards()
        iterator = await stream.iterator(child)
        for ask in (lambda: stream.iterator(child), lambda: stream.records(iterator)):
            await cluster.routers[0].crash()  # it forgets the split
            cluster.routers[0].start()
            assert await until(lambda: cluster.routers[0].ready, step=0.05)
            assert not (await ask()).error
        await table.write(ITEMS)
        assert await table.versions(IndexName=INDEX["IndexName"]) == table.newest
        await table.arrived(WEST)

    run_splitting(story, EAST, WEST)


def test_an_index_read_waits_for_the_parent_and_both_children():
    async def story(table):
        await table.create()
        with table.index_cut_off():
            await table.write(ITEMS)
            await table.split(*table.partitions())
            await table.write(ITEMS[::2])
        assert await table.versions(IndexName=INDEX["IndexName"]) == table.newest

    run_splitting(story, EAST)


@pytest.mark.rotating
def test_a_parent_stays_until_the_index_and_the_region_have_its_changes():
    async def story(table):
        await table.create()
        await table.regions.replicate()
        for cut_off in (table.index_cut_off(), table.region_cut_off(WEST)):
            with cut_off:
                await table.write(ITEMS)
                await table.split(table.partitions()[0])
                assert not await until(lambda: not table.partitions(sealed=True), 12, 1)
            assert await until(lambda: not table.partitions(sealed=True), 12, step=0.05)
            await table.write(ITEMS[::2])
            await table.arrived(WEST)
            await table.check_index()

    run_splitting(story, EAST, WEST, **SOON_RETIRED)


def is_filling(table):
    replicas = (hosted for node in table.regions.clusters[EAST].nodes for hosted in node.hosted_all())
    return any(fill.through and not fill.done for each in replicas for fill in each.partition.readers.fills.values())


@pytest.mark.rotating
def test_the_backfill_of_an_index_continues_in_the_children(monkeypatch):
    monkeypatch.setattr(propagation, "TOUCHED_ROWS", 4)
    monkeypatch.setattr(propagation, "FILL_WAITING_ROWS_MAX", 10)

    async def story(table):
        await table.create(indexed=False)
        await table.write(ITEMS)
        with table.index_cut_off():
            update = {"AttributeDefinitions": ATTRIBUTES, "GlobalSecondaryIndexUpdates": [{"Create": INDEX}]}
            await table.regions.call(EAST, "UpdateTable", **update)
            assert await until(lambda: is_filling(table), step=0.05)
            left, _ = await table.split(*table.partitions(), kill=True)
            await table.split(left, kill=True)
        topology = table.regions.topology
        assert await until(lambda: not topology(EAST).table_named(TABLE).global_indexes[0].backfilling, step=0.05)
        await table.check_index(backfilled=True)

    run_splitting(story, EAST)


@pytest.mark.rotating
def test_the_backfill_of_a_region_continues_in_the_children(monkeypatch):
    monkeypatch.setattr(regional_reads, "FILL_ITEMS", 1)

    async def story(table):
        await table.create(indexed=False)
        await table.write(ITEMS)
        await table.regions.update_replica(EAST, "Create", WEST)
        assert await until(lambda: is_filling(table), step=0.05)
        with table.region_cut_off(WEST):
            left, _ = await table.split(*table.partitions(), kill=True)
            await table.split(left, kill=True)
            assert is_filling(table)
        assert await until(lambda: table.regions.states(EAST)[WEST] == "ACTIVE", step=0.05)
        assert await table.versions(WEST, ConsistentRead=True) == table.newest

    run_splitting(story, EAST, WEST)


@pytest.mark.rotating
def test_a_region_is_refilled_after_losing_the_backlog_of_a_sealed_parent():
    async def story(table):
        await table.create(indexed=False)
        await table.regions.replicate()
        with table.region_cut_off(WEST):
            await table.write(ITEMS)
            await table.split(*table.partitions())
            assert await until(lambda: troubled_links(table.regions.topology(EAST).table_named(TABLE)), step=0.05)
        await table.arrived(WEST)
        assert await until(lambda: not table.partitions(sealed=True), step=0.05)

    run_splitting(story, EAST, WEST, region_retention=8.0, **SOON_RETIRED)


@pytest.mark.rotating
def test_items_that_predate_a_split_expire_once():
    async def story(table):
        await table.create()
        ttl = {"Enabled": True, "AttributeName": "until"}
        await table.regions.call(EAST, "UpdateTimeToLive", TimeToLiveSpecification=ttl)
        cluster, reader = table.regions.clusters[EAST], table.reader()
        await table.write(ITEMS, until={"N": str(int(cluster.nodes[0].clock.wall()) + 8)})
        await table.split(*table.partitions())
        assert await table.versions() == table.newest
        assert await until(
            lambda: not any(each.partition.applied.items for each in cluster.nodes[0].hosted_all()), step=0.05
        )
        await reader.drain(10)
        removed = [record["dynamodb"]["Keys"]["id"]["S"] for record in reader.read if "userIdentity" in record]
        assert sorted(removed) == sorted(table.written)

    run_splitting(story, EAST, ttl_sweep_interval=1.0)
