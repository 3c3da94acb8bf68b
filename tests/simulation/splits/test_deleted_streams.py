"""The streams of deleted tables stay for their retention: across other deletions, splits, regions and full disks."""

import asyncio
from functools import partial
from math import inf
from unittest.mock import patch

import pytest

from tests.simulation.checkers.bank import marks_left
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.linked_regions import EAST, TABLE, WEST
from tests.simulation.harness.splitting_table import STREAM, run_splitting
from tests.simulation.identity.world import operator_of
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.autoadmin.catalog.remains import EMPTY_KEPT
from trizone.autoadmin.plans.view import View
from trizone.cluster.catalog.convert import update_to_wire
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.commands import DiscardStreams
from trizone.cluster.features import Feature
from trizone.cluster.net.transport import CallFailedError
from trizone.dynamo.errors import ApiError
from trizone.storagenode.replica_metrics import table_metrics
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage import layout
from trizone.toolkit.client.status_model import partitions

pytestmark = pytest.mark.extended

ITEMS = range(20)


async def stream_of(table, region=EAST):
    return (await table.regions.call(region, "DescribeTable"))["Table"]["LatestStreamArn"]


async def versions_in(table, arn, region=EAST):
    """Each item's versions in a stream whose shards must all be closed."""
    call, found = table.regions.clients[region].call, {}
    for shard in (await call("DescribeStream", {"StreamArn": arn})).body["StreamDescription"]["Shards"]:
        start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
        page = (await call("GetRecords", (await call("GetShardIterator", start)).body)).body
        assert "NextShardIterator" not in page
        for item in (record["dynamodb"]["NewImage"] for record in page["Records"]):
            found.setdefault(item["id"]["S"], []).append(int(item["n"]["N"]))
    return found


async def check_items_are_gone(table, region=EAST):
    """Every replica of the deleted tables comes to hold nothing that is derived from an item, except its records."""
    deleted = {each.id for each in table.regions.topology(region).remains}
    nodes = table.regions.clusters[region].nodes
    stores = [hosted.store for node in nodes for hosted in node.hosted_all() if hosted.table_id in deleted]

    def is_empty(store):
        return not (store.applied().items or store.applied().size or list(store.rows(layout.ITEM, layout.CHANGE)))

    assert stores
    assert await until(lambda: all(map(is_empty, stores)), 20, 0.5), "a deleted table keeps its items"


def test_a_split_table_keeps_its_stream_over_restarts_and_a_full_disk_until_it_is_discarded():
    async def story(table):
        regions, cluster = table.regions, table.regions.clusters[EAST]
        await table.create()
        arn = await stream_of(table)
        await table.write(ITEMS)
        await table.split(*table.partitions())
        await table.write(ITEMS)
        topology = regions.topology(EAST)
        own = {each.id for each in topology.partitions.values() if not topology.table(each.table).internal}

        def own_replicas(node):
            return [each for each in node.hosted_all() if each.partition_id in own]

        await regions.call(EAST, "DeleteTable")
        for member in (cluster.auto_admin, *cluster.nodes):
            await member.crash(power_lost=True)
        await regions.start()
        assert await versions_in(table, arn) == table.written
        assert await until(
            lambda: all(len(own_replicas(node)) == 3 for node in cluster.nodes), step=0.05
        )  # none of the index
        shown = partitions(update_to_wire(regions.topology(EAST).full()), ())
        assert [each.table for each in shown if each.table.startswith(TABLE)] == [f"{TABLE} (deleted)"] * 2

        with patch.object(View, "short_of_space", lambda view: frozenset([min(view.nodes)])):
            await asyncio.sleep(5)
        assert await versions_in(table, arn) == table.written
        assert await DiscardStreams(TABLE).run(operator_of(cluster)) == [arn.rpartition("/")[2]]
        assert await until(lambda: not any(own_replicas(node) for node in cluster.nodes), step=0.05)
        reply = await regions.clients[EAST].call("DescribeStream", {"StreamArn": arn})
        assert reply.error == "ResourceNotFoundException"

    run_splitting(story, EAST)


def test_a_deletion_ends_a_running_split_and_loses_no_record():
    async def story(table):
        regions = table.regions
        await table.create(indexed=False)
        arn, (parent,) = await stream_of(table), table.partitions()
        await table.write(ITEMS)
        await order_split(regions.clusters[EAST], "job", parent.table, parent.id, b"")
        await regions.call(EAST, "DeleteTable")
        assert await until(lambda: not JOBS.get(regions.topology(EAST).records, "job").running, step=0.05)
        assert JOBS.get(regions.topology(EAST).records, "job").note == "The table or index was deleted."
        assert await versions_in(table, arn) == table.written
        families = [each for node in regions.clusters[EAST].nodes for each in table_metrics(node.node)]
        assert not any(each.samples for each in families)  # two tables of one name would have the same labels

    run_splitting(story, EAST)


@pytest.mark.rotating
def test_a_removed_replica_keeps_its_stream_and_gets_no_more_changes():
    async def story(table):
        regions = table.regions
        await table.create()
        await regions.replicate()
        arn = await stream_of(table, WEST)
        await table.write(ITEMS)
        await table.arrived(WEST)
        await regions.update_replica(EAST, "Delete", WEST)
        assert await until(lambda: regions.states(WEST) is None and regions.states(EAST)[WEST] == "REMOVED", step=0.05)
        await table.write(ITEMS)
        await regions.replicate()
        await table.arrived(WEST)
        assert await stream_of(table, WEST) != arn
        assert await versions_in(table, arn, WEST) == {str(name): [1] for name in ITEMS}
        await check_items_are_gone(table, WEST)

    run_splitting(story, EAST, WEST)


async def many_deletions(table, count):
    """Tables of one name come and go, and every second one gets a record."""
    regions, written, empty = table.regions, {}, []
    await regions.start()
    for number in range(count):
        await regions.create(EAST, StreamSpecification=STREAM)
        arn = await stream_of(table)
        if number % 2:
            empty.append(arn)
        else:
            await table.write([number])
            written[arn] = {str(number): [1]}
        await regions.call(EAST, "DeleteTable")
    await asyncio.sleep(65)  # partitions look for expired records once a minute

    listed = {each["StreamArn"] for each in (await regions.call(EAST, "ListStreams"))["Streams"]}
    assert listed >= written.keys(), "a record is dropped early"
    assert listed - written.keys() == set(empty[-EMPTY_KEPT:]), "the wrong empty streams stay"
    assert {arn: await versions_in(table, arn) for arn in written} == written
    assert await versions_in(table, empty[-1]) == {}
    await check_items_are_gone(table)

    await regions.create(EAST, StreamSpecification=STREAM)
    assert len(await DiscardStreams(TABLE, is_deleted=True).run(operator_of(regions.clusters[EAST]))) == len(listed)
    assert not regions.topology(EAST).remains
    assert regions.topology(EAST).table_named(TABLE).stream


MANY_DELETIONS = partial(run_splitting, partial(many_deletions, count=2 * EMPTY_KEPT + 4), EAST)


def test_a_record_outlives_any_number_of_deleted_tables():
    MANY_DELETIONS()


@pytest.mark.rotating
def test_a_deleted_table_frees_its_items_and_their_index_rows_over_a_failover(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.feeds.deleted_items.STEP_ITEMS", 1)
    monkeypatch.setattr("trizone.storagenode.feeds.deleted_items.STEP_INTERVAL_S", 0.2)

    async def story(table):
        regions = table.regions
        keys = [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "g", "KeyType": "RANGE"}]
        local = {
            "IndexName": "by-version",
            "KeySchema": [keys[0], {"AttributeName": "n", "KeyType": "RANGE"}],
            "Projection": {"ProjectionType": "ALL"},
        }
        types = [
            {"AttributeName": name, "AttributeType": kind} for name, kind in zip(("id", "g", "n"), "SSN", strict=True)
        ]
        await regions.start()
        await regions.create(
            EAST, StreamSpecification=STREAM, KeySchema=keys, AttributeDefinitions=types, LocalSecondaryIndexes=[local]
        )
        await regions.call(EAST, "UpdateTimeToLive", TimeToLiveSpecification={"Enabled": True, "AttributeName": "ends"})
        arn = await stream_of(table)
        await table.write(ITEMS, ends={"N": "9000000000"})
        await table.split(*table.partitions())
        await regions.call(EAST, "DeleteTable")
        await asyncio.sleep(3)
        await next(node for node in regions.clusters[EAST].nodes if node.leads).crash(power_lost=True)
        await asyncio.sleep(2)
        await regions.start()
        await check_items_are_gone(table)
        assert await versions_in(table, arn) == table.written

    run_splitting(story, EAST)


@pytest.mark.rotating
def test_a_deleted_table_is_discarded_during_an_upgrade_once_the_leader_has_the_call():
    async def story(table):
        regions, cluster = table.regions, table.regions.clusters[EAST]
        await table.create(indexed=False)
        await table.write(ITEMS)
        (partition,) = table.partitions()
        await regions.call(EAST, "DeleteTable")
        operator = operator_of(cluster)
        call = operator.client._transport.call

        async def to_an_old_leader(address, method, *more):
            if method == "Admin/DiscardStreams":
                raise CallFailedError(method, address, "Method not found!")
            return await call(address, method, *more)

        with (
            patch.object(operator.client._transport, "call", to_an_old_leader),
            pytest.raises(ApiError, match=r"release 0\.7\.0 .* upgrade auto-admin first"),
        ):
            await DiscardStreams(TABLE).run(operator)
        assert len(await DiscardStreams(TABLE).run(operator)) == 1
        assert await until(
            lambda: all(each.partition_id != partition.id for node in cluster.nodes for each in node.hosted_all()),
            step=0.05,
        )

    with patch.object(Topology, "enabled", lambda _, feature: feature < Feature.ENDED_DESTINATIONS):
        run_splitting(story, EAST)


@pytest.mark.rotating
def test_a_replica_that_is_out_of_space_logs_no_deletes_of_items():
    async def story(table):
        await table.create(indexed=False)
        await table.write(ITEMS)
        (partition,) = table.partitions()
        nodes = table.regions.clusters[EAST].nodes
        replicas = [each for node in nodes for each in node.hosted_all() if each.partition_id == partition.id]
        with patch.object(HostedReplica, "out_of_space", property(replicas.__contains__)):
            await table.regions.call(EAST, "DeleteTable")
            await asyncio.sleep(10)
            assert [each.partition.applied.items for each in replicas] == [len(ITEMS)] * 3
        await check_items_are_gone(table)

    run_splitting(story, EAST)


@pytest.mark.rotating
@pytest.mark.parametrize("has_restart", [False, True])
@pytest.mark.parametrize("dies_in", ["Coordinator._commit", "finish"])
def test_the_locks_of_a_dead_coordinator_do_not_keep_a_deleted_tables_items(dies_in, has_restart):
    async def story(table):
        regions, cluster = table.regions, table.regions.clusters[EAST]
        await table.create(indexed=False)
        await table.write(ITEMS)
        await table.split(*table.partitions())
        puts = [{"Put": {"TableName": TABLE, "Item": {"id": {"S": str(name)}, "n": {"N": "2"}}}} for name in ITEMS]
        with (
            patch(f"trizone.router.transactions.coordinator.{dies_in}", lambda *_, **__: asyncio.Event().wait()),
            patch("trizone.storagenode.upkeep.settling.MARK_TIMEOUT_S", inf),
        ):
            request = asyncio.ensure_future(regions.clients[EAST].call("TransactWriteItems", {"TransactItems": puts}))
            await asyncio.sleep(1)
            request.cancel()
            await cluster.routers[0].crash()
            await regions.start()
            await regions.call(EAST, "DeleteTable")
            for node in cluster.nodes if has_restart else ():
                await node.crash(power_lost=True)
            await regions.start()
            await asyncio.sleep(5)
            assert len(marks_left(cluster)) == len(ITEMS)
        assert await until(lambda: not marks_left(cluster), 10, 0.1), "a lock stays"
        await check_items_are_gone(table)

    run_splitting(story, EAST)


REMAINS = "trizone.autoadmin.catalog.remains"
MUTANTS = Mutants()
MUTANTS.add(
    "every cluster keeps only eight deleted tables",
    MANY_DELETIONS,
    "a record is dropped early",
    edited(REMAINS, "_limit", "settings.ephemeral", "True"),
)
MUTANTS.add(
    "a stream with records counts as empty",
    MANY_DELETIONS,
    "a record is dropped early",
    edited("trizone.storagenode.control.replica_reports", "_has_no_records", "hosted.partition.readers.streams", "()"),
)
MUTANTS.add(
    "empty streams are never dropped",
    MANY_DELETIONS,
    "the wrong empty streams stay",
    replaced(View, "has_no_records", lambda *_: False),
)
MUTANTS.add(
    "a deleted table keeps its items",
    MANY_DELETIONS,
    "a deleted table keeps its items",
    replaced("trizone.storagenode.feeds.deleted_items", "_is_due", lambda _: False),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
