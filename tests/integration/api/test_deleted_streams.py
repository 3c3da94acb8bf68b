"""The streams of deleted tables, through boto3."""

import pytest

from tests.integration.api.streams import all_records, arn_of, create, failure, follow, iterators, key, shards_of
from tests.integration.backups.calls import active
from tests.support.waiting import eventually
from trizone import Cluster

pytestmark = pytest.mark.extended

NOT_FOUND = "ResourceNotFoundException"


@pytest.fixture
def cluster(tmp_path):
    with Cluster(settings={"archive": tmp_path.as_uri()}, lazy_partitions=False) as cluster:
        yield cluster


def listed(streams, **request):
    return [each["StreamArn"] for each in streams.list_streams(**request)["Streams"]]


def keys_in(records):
    return sorted(record["dynamodb"]["Keys"]["pk"]["S"] for record in records)


def test_pages_put_the_newest_table_first_while_tables_come_and_go(cluster):
    client, streams = cluster.client(), cluster.client("dynamodbstreams")
    arns = []
    for _ in range(2):
        arns.insert(0, arn_of(client, create(client, name="orders")))
        client.delete_table(TableName="orders")
    arns = [arn_of(client, create(client, name="orders")), *arns, arn_of(client, create(client, name="users"))]
    assert listed(streams) == arns
    assert listed(streams, Limit=1) == arns[:1]
    client.delete_table(TableName="orders")
    create(client, name="orders")
    for place, arn in enumerate(arns, 1):
        assert listed(streams, ExclusiveStartStreamArn=arn, Limit=2) == arns[place : place + 2]


def test_a_stream_outlives_its_table_and_the_name_is_free(cluster):
    client, streams = cluster.client(), cluster.client("dynamodbstreams")
    old = arn_of(client, create(client, name="orders"))
    early = iterators(streams, old, "LATEST")
    for name in "abcd":
        client.put_item(TableName="orders", Item=key(name))
    client.delete_table(TableName="orders")

    assert client.list_tables()["TableNames"] == []
    assert failure(client.describe_table, TableName="orders")[0] == NOT_FOUND
    assert failure(client.put_item, TableName="orders", Item=key("late"))[0] == NOT_FOUND
    assert listed(streams) == listed(streams, TableName="orders") == [old]
    assert listed(streams, TableName="others") == []
    described = streams.describe_stream(StreamArn=old)["StreamDescription"]
    assert (described["StreamStatus"], described["TableName"]) == ("DISABLED", "orders")
    assert ["EndingSequenceNumber" in each["SequenceNumberRange"] for each in shards_of(streams, old)] == [True] * 3

    new = arn_of(client, create(client, name="orders"))
    client.put_item(TableName="orders", Item=key("e"))
    assert listed(streams, TableName="orders") == [new, old]
    pages = [follow(streams, each) for each in early]
    assert [following for _, following in pages] == [None] * 3
    assert keys_in(record for records, _ in pages for record in records) == list("abcd")
    assert keys_in(all_records(streams, new)) == ["e"]

    cluster.reset()
    assert listed(streams) == []


def test_a_table_with_recovery_leaves_both_its_backup_and_its_stream(cluster):
    client, streams = cluster.client(), cluster.client("dynamodbstreams")
    arn = arn_of(client, table := create(client))
    recovery = {"PointInTimeRecoveryEnabled": True}
    client.update_continuous_backups(TableName=table, PointInTimeRecoverySpecification=recovery)
    client.put_item(TableName=table, Item=key("a"))
    client.delete_table(TableName=table)
    eventually(lambda: client.list_backups(BackupType="SYSTEM")["BackupSummaries"][0]["BackupStatus"] == "AVAILABLE")
    (backup,) = client.list_backups(BackupType="SYSTEM")["BackupSummaries"]
    client.restore_table_from_backup(TargetTableName="restored", BackupArn=backup["BackupArn"])
    active(client, "restored")
    assert client.scan(TableName="restored", ConsistentRead=True)["Items"] == [key("a")]
    assert keys_in(all_records(streams, arn)) == ["a"]


def test_the_stream_goes_after_its_retention():
    with Cluster(settings={"stream_retention": 0.2}, lazy_partitions=False) as cluster:
        client, streams = cluster.client(), cluster.client("dynamodbstreams")
        arn = arn_of(client, table := create(client))
        client.delete_table(TableName=table)
        eventually(lambda: listed(streams) == [])
        assert failure(streams.describe_stream, StreamArn=arn)[0] == NOT_FOUND
