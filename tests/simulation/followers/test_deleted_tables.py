"""A deleted table's stream survives the loss of its nodes as any table does."""

import asyncio

import pytest

from tests.simulation.archive.stories import run
from tests.simulation.checkers.restores import table_request
from tests.simulation.followers.fates import LAGGING, TwoZonesLost
from tests.simulation.scenarios.histories import TABLE

STREAM = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}


@pytest.mark.rotating
def test_a_deleted_tables_records_outlive_a_forced_recovery_and_the_rebuilds_after_it():
    async def story(copy, _):
        created = await copy.call("CreateTable", **table_request("gone") | {"StreamSpecification": STREAM})
        arn = created["TableDescription"]["LatestStreamArn"]
        await copy.call("PutItem", TableName="gone", Item={"id": {"S": "a"}})
        await copy.call("DeleteTable", TableName="gone")
        disaster = TwoZonesLost(copy.cluster, LAGGING)
        await disaster.fall_behind(TABLE)
        await disaster.strike()
        await disaster.recover()
        await disaster.replace_nodes()
        (remains,) = copy.topology.remains

        def is_rebuilt(partition):
            reports = copy.cluster.auto_admin.service._control.view.reports(partition)
            return [len(each.voters) for each in reports if not each.old_voters] == [3, 3, 3]

        await copy.expect(lambda: all(map(is_rebuilt, copy.topology.partitions_of(remains.id))), "rebuild the replicas")
        await disaster.survivor.crash()
        await asyncio.sleep(3)
        keys = []
        for shard in (await copy.call("DescribeStream", StreamArn=arn))["StreamDescription"]["Shards"]:
            start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
            page = await copy.call("GetRecords", **await copy.call("GetShardIterator", **start))
            keys += [record["dynamodb"]["Keys"] for record in page["Records"]]
        assert keys == [{"id": {"S": "a"}}]

    run(story)
