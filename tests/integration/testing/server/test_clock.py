"""A clock that tests advance: what falls due has happened when the call returns."""

import time

import pytest
from botocore.config import Config

from tests.support.endpoint import key, n, new_table, refused
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.storagenode.upkeep import ttl
from trizone.testing.embedded import advancing

HOUR = 3_600
INDEX = {"IndexName": "all", "KeySchema": new_table("", "id:S")["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}


def create_sessions(client):
    table = new_table("sessions", "id:S", GlobalSecondaryIndexes=[INDEX], StreamSpecification=STREAM)
    return client.create_table(**table)["TableDescription"]["LatestStreamArn"]


def add_sessions(client):
    """Twenty that end within an hour, and one within two."""
    for number in range(21):
        ends = int(time.time()) + HOUR // 2 + HOUR * (number == 0)
        client.put_item(TableName="sessions", Item=key(id=str(number)) | {"ends": n(ends)})
    client.update_time_to_live(TableName="sessions", TimeToLiveSpecification={"Enabled": True, "AttributeName": "ends"})


def counts(client):
    return [client.scan(TableName="sessions", **index)["Count"] for index in ({}, {"IndexName": "all"})]


def iterators(streams, arn):
    shards = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    asked = ({"StreamArn": arn, "ShardId": each["ShardId"], "ShardIteratorType": "TRIM_HORIZON"} for each in shards)
    return [streams.get_shard_iterator(**each)["ShardIterator"] for each in asked]


def events(streams, arn):
    pages = (streams.get_records(ShardIterator=each)["Records"] for each in iterators(streams, arn))
    return [record["eventName"] for page in pages for record in page]


@pytest.mark.parametrize("failure", ["none", "split", pytest.param("zone down", marks=pytest.mark.slow)])
def test_items_expire_and_streams_are_trimmed(failure, monkeypatch):
    monkeypatch.setattr(ttl, "SWEEP_ROWS_MAX", 2)
    monkeypatch.setattr(ttl, "BATCH_ROWS", 2)
    with Cluster(credentials=("AKIDEXAMPLEEXAMPLE", "secret" * 6)) as cluster:
        client = cluster.client(config=Config(retries={"total_max_attempts": 1}))
        streams, arn = cluster.client("dynamodbstreams"), create_sessions(client)
        add_sessions(client)
        old = iterators(streams, arn)[0]
        if failure == "split":
            cluster.split("sessions")
        if failure == "zone down":
            cluster.kill(cluster.nodes[0])
        assert cluster.advance_clock(HOUR) == pytest.approx(time.time() + HOUR, abs=60)
        assert counts(client) == [1, 1]
        assert sorted(events(streams, arn)) == ["INSERT"] * 21 + ["REMOVE"] * 20
        with refused("ExpiredIteratorException"):
            streams.get_records(ShardIterator=old)
        cluster.advance_clock(25 * HOUR)
        assert (counts(client), events(streams, arn)) == ([0, 0], ["REMOVE"])
        cluster.reset()
        assert cluster.advance_clock(0) == pytest.approx(time.time(), abs=60)


@pytest.mark.parametrize("items", [1, 10])
def test_a_token_is_free_after_ten_minutes(trizone_cluster, trizone_client, items):
    def transact(text):
        puts = [{"Put": {"TableName": "sessions", "Item": key(id=f"{text}{each}")}} for each in range(items)]
        trizone_client.transact_write_items(ClientRequestToken="token", TransactItems=puts)

    create_sessions(trizone_client)
    transact("first")
    trizone_cluster.advance_clock(500)
    with refused("IdempotentParameterMismatchException"):
        transact("second")
    trizone_cluster.advance_clock(101)
    transact("second")
    assert counts(trizone_client) == [2 * items] * 2


@pytest.mark.slow
def test_regions_advance_together_and_go_on_replicating():
    with Cluster(other_regions=["eu-west-1"]) as cluster:
        east, west = cluster.client(), cluster.client(region="eu-west-1")
        create_sessions(east)
        east.update_table(TableName="sessions", ReplicaUpdates=[{"Create": {"RegionName": "eu-west-1"}}])
        for client in (east, west):
            client.get_waiter("table_exists").wait(TableName="sessions", WaiterConfig={"Delay": 1})
        add_sessions(east)
        east.put_item(TableName="sessions", Item=key(id="stays"))
        cluster.advance_clock(30 * 24 * HOUR)
        assert counts(east) == counts(west) == [1, 1]
        east.put_item(TableName="sessions", Item=key(id="later"))
        eventually(lambda: counts(west) == [2, 2])


def test_the_clock_stays_for_a_wrong_number_or_without_a_leader(trizone_cluster, trizone_client, monkeypatch):
    create_sessions(trizone_client)
    for wrong in (-1, float("nan"), float("inf"), "1", None, True):
        with pytest.raises(ValueError, match="only forward"):
            trizone_cluster.advance_clock(wrong)
    monkeypatch.setattr(advancing, "LEADER_SECONDS", 0.05)
    for node in trizone_cluster.nodes:
        trizone_cluster.kill(node)
    with pytest.raises(TimeoutError, match="sessions has no leader, so the clock has not moved"):
        trizone_cluster.advance_clock(HOUR)
