"""Shards close and get children, through boto3."""

import time
import zlib
from functools import partial
from types import SimpleNamespace

import pytest

from tests.integration.api.streams import all_records, arn_of, create, failure, follow, iterators, key, shards_of
from tests.integration.threaded_services import WAIT_S, ThreadedServices, client_of
from tests.support.waiting import eventually_async
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.feeds.feed import Consumer
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.feeds.shard_rollover import ShardRollover
from trizone.storagenode.feeds.stream_trimming import StreamTrimming

pytestmark = pytest.mark.extended

PARTITIONS = 3
DAY = 86_400


@pytest.fixture
def cluster():
    with ThreadedServices() as cluster:
        cluster.streams = client_of(cluster.services.router, "dynamodbstreams")
        yield cluster


def shards_when(cluster, arn, condition, step=lambda _: None):
    deadline = time.monotonic() + WAIT_S
    while not condition(shards := shards_of(cluster.streams, arn)):
        assert time.monotonic() < deadline, shards
        for node in cluster.services.nodes:
            step(node)
    return shards


def is_open(shard):
    return "EndingSequenceNumber" not in shard["SequenceNumberRange"]


def rollover(node, lifetime, retention, clock=None):
    return ShardRollover(clock or node.clock, node.hosted_all, lifetime, retention)


def roll(cluster, arn):
    """Close the shards that are open now, and no later ones."""
    count, now = len(shards_of(cluster.streams, arn)), time.time()

    def step(node):
        cluster.run(rollover(node, 0, DAY, SimpleNamespace(wall=lambda: now, trust=node.clock.trust)).check_all())

    return shards_when(cluster, arn, lambda shards: len(shards) >= count + PARTITIONS, step)


def write(cluster, table, version):
    items = [{**key(str(number)), "v": {"N": str(version)}} for number in range(20)]
    cluster.client.batch_write_item(RequestItems={table: [{"PutRequest": {"Item": item}} for item in items]})


def versions(records):
    return [int(record["dynamodb"]["NewImage"]["v"]["N"]) for record in records]


@pytest.mark.rotating
def test_each_record_is_in_one_shard_of_a_chain(cluster):
    began, streams, table = time.time(), cluster.streams, create(cluster.client)
    arn = arn_of(cluster.client, table)
    early = iterators(streams, arn, "LATEST")
    for version in range(3):
        write(cluster, table, version)
        shards = roll(cluster, arn)
    write(cluster, table, 3)
    assert versions(all_records(streams, arn)) == sorted([0, 1, 2, 3] * 20)
    assert versions(all_records(streams, arn, "AT_TIMESTAMP", Timestamp=1)) == sorted([0, 1, 2, 3] * 20)
    assert all_records(streams, arn, "LATEST") == []
    for iterator in early:
        records, following = follow(streams, iterator, Limit=3)
        assert (set(versions(records)), following) == ({0}, None)
    assert [is_open(shard) for shard in shards] == [False] * 9 + [True] * 3
    assert all(began - 1 < int(shard["ShardId"].split("-")[1]) / 1000 <= time.time() for shard in shards)
    for parent in shards[:9]:
        wanted = {"Type": "CHILD_SHARDS", "ShardId": parent["ShardId"]}
        (child,) = streams.describe_stream(StreamArn=arn, ShardFilter=wanted)["StreamDescription"]["Shards"]
        assert child in shards
        assert child["ParentShardId"] == parent["ShardId"]
        end = parent["SequenceNumberRange"]["EndingSequenceNumber"]
        assert end < child["SequenceNumberRange"]["StartingSequenceNumber"]
        at = {"StreamArn": arn, "ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": end}
        assert failure(streams.get_shard_iterator, ShardId=child["ShardId"], **at)[0] == "ValidationException"
        iterator = streams.get_shard_iterator(ShardId=parent["ShardId"], **at)["ShardIterator"]
        assert follow(streams, iterator) == ([], None)
    for limit in (1, 5):
        pages, start = [], {}
        while None not in start.values():
            page = streams.describe_stream(StreamArn=arn, Limit=limit, **start)["StreamDescription"]
            pages.append(page["Shards"])
            start = {"ExclusiveStartShardId": page.get("LastEvaluatedShardId")}
        assert pages == [shards[at : at + limit] for at in range(0, 12, limit)]


def test_shards_are_the_same_after_elections_restarts_and_a_changed_setting(cluster):
    services, table = cluster.services, create(cluster.client)
    arn = arn_of(cluster.client, table)
    write(cluster, table, 0)
    shards = roll(cluster, arn)
    cluster.hand_over_all()
    cluster.streams = client_of(cluster.run(services.add_router()), "dynamodbstreams")
    assert shards_of(cluster.streams, arn) == shards
    services.node_settings["stream_shard_seconds"] = 1
    for node in list(services.nodes):
        cluster.run(services.restart(node.settings.name))
    later = shards_when(cluster, arn, lambda found: not any(map(is_open, found[:6])))  # though they are idle
    assert later[:3] == shards[:3]
    assert [shard["ShardId"] for shard in later[:6]] == [shard["ShardId"] for shard in shards]
    assert versions(all_records(cluster.streams, arn)) == [0] * 20


def test_shards_from_before_the_upgrade_keep_their_ids_and_iterators(cluster, monkeypatch):
    with monkeypatch.context() as old:
        old.setattr("trizone.router.apis.dynamodb.create_table.with_shard_format", lambda table, _: table)
        table = create(cluster.client)
        arn = arn_of(cluster.client, table)
        early = iterators(cluster.streams, arn)
        write(cluster, table, 0)
        assert len(shards_of(cluster.streams, arn)) == PARTITIONS
    cluster.client.update_table(TableName=table, DeletionProtectionEnabled=True)
    topology, tag = cluster.services.router.catalog.topology, zlib.crc32(arn.rpartition("/")[2].encode())
    ids = [f"shardId-{each.id:020d}-{tag:08x}" for each in topology.partitions_of(topology.table_named(table).id)]
    shards = roll(cluster, arn)
    write(cluster, table, 1)
    assert [shard["ShardId"] for shard in shards[:3]] == sorted(shard["ParentShardId"] for shard in shards[3:]) == ids
    assert all("|1|" in iterator for iterator in early)
    assert versions(record for each in early for record in follow(cluster.streams, each)[0]) == [0] * 20


def test_shards_expire_after_their_records_and_with_their_stream(cluster):
    streams, table = cluster.streams, create(cluster.client)
    arn = arn_of(cluster.client, table)
    write(cluster, table, 0)
    shards, early = roll(cluster, arn), iterators(streams, arn)[0]

    async def age(node, retention):
        loop = ReaderLoop(
            node.clock, list, node.assembly.calls, node.assembly.report_soon, node.load.level.shares[NodeJob.OWN_JOBS]
        )
        loop.register("stream", Consumer(partial(StreamTrimming, clock=node.clock), retention=retention))
        for hosted in node.hosted_all():
            loop.expire(hosted)
        await rollover(node, DAY, 0).check_all()

    def survivors():
        for node in cluster.services.nodes:
            cluster.run(age(node, DAY))
            cluster.run(age(node, float("inf")))
        write(cluster, table, 0)  # commits what was proposed
        return shards_of(streams, arn)

    assert survivors() == shards
    shards_when(cluster, arn, lambda found: found == shards[3:], lambda node: cluster.run(age(node, 0)))
    assert failure(streams.get_records, ShardIterator=early)[0] == "TrimmedDataAccessException"
    gone = {"StreamArn": arn, "ShardId": shards[0]["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
    assert failure(streams.get_shard_iterator, **gone)[0] == "ResourceNotFoundException"
    cluster.client.update_table(TableName=table, StreamSpecification={"StreamEnabled": False})
    closed = shards_of(streams, arn)
    assert not any(map(is_open, closed))
    assert survivors() == closed
    shards_when(cluster, arn, lambda found: "Parent" not in str(found), lambda node: cluster.run(age(node, 0)))
    replicas = [hosted for node in cluster.services.nodes for hosted in node.hosted_all()]
    cluster.run(
        eventually_async(
            lambda: not [row for each in replicas for row, _ in each.store.rows(b"\0", b"\xff") if b"shard " in row]
        )
    )
