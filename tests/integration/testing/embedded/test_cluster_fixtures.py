"""The fixtures and the methods of `trizone.Cluster` that users' tests control a cluster with."""

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.integration.operator_tools.launcher.tables import create_table
from trizone import Cluster


def client_at(endpoint):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    config = Config(retries={"total_max_attempts": 1})
    return boto3.client("dynamodb", endpoint_url=endpoint, region_name="us-east-1", config=config, **keys)


@pytest.fixture(scope="module")
def shared_table(trizone):
    name = create_table(client_at(trizone))
    yield name
    client_at(trizone).delete_table(TableName=name)


@pytest.mark.parametrize("tables", [1, 2])
def test_each_test_starts_without_tables_and_leaves_the_shared_ones(trizone, shared_table, trizone_client, tables):
    assert trizone_client.list_tables()["TableNames"] == []
    for _ in range(tables):
        create_table(trizone_client)
    assert client_at(trizone).describe_table(TableName=shared_table)["Table"]["TableStatus"] == "ACTIVE"


@pytest.fixture(scope="module")
def earlier():
    return []


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("ending", ["running", "stopped", "running again"])
def test_nothing_is_left_from_the_test_before(trizone_cluster, trizone_client, earlier, ending):
    streams = trizone_cluster.client("dynamodbstreams")
    assert trizone_client.list_tables()["TableNames"] == streams.list_streams()["Streams"] == []
    assert trizone_client.list_backups()["BackupSummaries"] == trizone_cluster.faults.list() == []
    table = create_table(trizone_client)
    put = {"Put": {"TableName": table, "Item": {"id": {"S": ending}}}}
    trizone_client.transact_write_items(TransactItems=[put], ClientRequestToken="the same")
    partition_ids = trizone_cluster.split(table, at="m")
    for cluster, ids in earlier:
        assert partition_ids == ids
        with pytest.raises(RuntimeError, match="not running"):
            cluster.kill(cluster.nodes[0])
    earlier.append((trizone_cluster, partition_ids))
    stream = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
    trizone_client.update_table(TableName=table, StreamSpecification=stream)
    trizone_client.create_backup(TableName=table, BackupName="left")
    trizone_cluster.faults.throttle()
    trizone_cluster.kill(trizone_cluster.nodes[0])
    if ending == "stopped":
        trizone_cluster.close()


def test_reset_removes_protected_tables_and_tokens_and_starts_killed_nodes(trizone_cluster, trizone_client):
    for _ in range(2):
        table = create_table(trizone_client)
        trizone_client.update_table(TableName=table, DeletionProtectionEnabled=True)
        puts = [{"Put": {"TableName": table, "Item": {"id": {"S": str(number)}}}} for number in range(9)]
        trizone_client.transact_write_items(TransactItems=puts, ClientRequestToken="the same")
        assert trizone_client.scan(TableName=table, ConsistentRead=True)["Count"] == 9
        for node in trizone_cluster.nodes[:2]:
            trizone_cluster.kill(node)
        trizone_cluster.reset()
        assert trizone_client.list_tables()["TableNames"] == []


def test_no_write_is_lost_when_nodes_are_killed_and_restarted(trizone_cluster, trizone_client):
    table = create_table(trizone_client)
    trizone_client.put_item(TableName=table, Item={"id": {"S": "before"}})
    trizone_cluster.kill("us-east-1a-1")
    trizone_client.put_item(TableName=table, Item={"id": {"S": "with two nodes"}})
    for action in (trizone_cluster.kill, trizone_cluster.restart):
        for node in trizone_cluster.nodes:
            action(node)
    assert trizone_client.scan(TableName=table, ConsistentRead=True)["Count"] == 2


def test_writes_fail_while_two_nodes_are_down():
    with Cluster(settings={"retry_seconds": 0.3}) as cluster:
        client = client_at(cluster.endpoint)
        table = create_table(cluster.client())
        for node in cluster.nodes[1:]:
            cluster.kill(node)
        with pytest.raises(ClientError, match="ServiceUnavailable"):
            client.put_item(TableName=table, Item={"id": {"S": "a"}})
        with pytest.raises(ValueError, match="the nodes are us-east-1a-1, us-east-1b-1, us-east-1c-1"):
            cluster.kill("a")
    with pytest.raises(RuntimeError, match="not running"):
        cluster.reset()


@pytest.mark.parametrize("name", ["listen", "index_wait_seconds", "stream_shard_seconds"])
def test_wrong_settings_are_refused_by_name(name):
    with pytest.raises(ValueError, match=name):
        Cluster(settings={name: -1})
