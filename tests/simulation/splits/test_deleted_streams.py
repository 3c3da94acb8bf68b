"""The streams of deleted tables across splits, restarts, regions and full disks."""

from unittest.mock import patch

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.linked_regions import EAST, TABLE, WEST
from tests.simulation.harness.splitting_table import run_splitting
from tests.support.waiting import until
from trizone.autoadmin.plans.view import View
from trizone.cluster.catalog.convert import update_to_wire
from trizone.cluster.catalog.jobs import JOBS
from trizone.storagenode.replica_metrics import table_metrics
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


def test_a_split_table_keeps_its_stream_over_restarts_until_a_disk_is_full():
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

    run_splitting(story, EAST, WEST)
