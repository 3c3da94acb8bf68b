"""A large store commits every 3 s, unless a read, a feed, a transaction, a new leader or the disk needs it sooner."""

import asyncio
from collections import Counter
from unittest.mock import patch

import pytest

from tests.simulation.harness.keys import OTHER_KEYS
from tests.simulation.harness.replicas import follower, leader, replica
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, TABLE, WHOLE_LOGS, run
from tests.support.waiting import until
from trizone.storagenode.replicas import applier, loader
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.partition import PartitionMachine

NAMES = ("node-a", "node-b", "node-c")
QUIET = {"large_store_bytes": 1, "scrub_interval": 1e6, **WHOLE_LOGS}
ENCRYPTED = {"SSESpecification": {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": OTHER_KEYS[0]}}
BY_VALUE = {"IndexName": "by-v", "KeySchema": [{"AttributeName": "v", "KeyType": "HASH"}]}
INDEXED = {
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "v")],
    "GlobalSecondaryIndexes": [BY_VALUE | {"Projection": {"ProjectionType": "ALL"}}],
}
extended = pytest.mark.extended


async def call(made, operation, **request):
    reply = await made.client.call(operation, {"TableName": TABLE, **request})
    assert not reply.error, reply
    return reply.body


async def begin(made, **options):
    made.cluster.keys.configured = "SSESpecification" in options
    await made.start(("other",))
    definition = {
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    }
    await call(made, "CreateTable", **definition | options)
    await made.settle()
    await put(made, "old")
    await asyncio.sleep(4)


def item(name):
    return {"id": {"S": name}, "v": {"S": name}}


def put(made, name):
    return call(made, "PutItem", Item=item(name))


async def get(made, name, *, consistent=True):
    return (await call(made, "GetItem", Key={"id": {"S": name}}, ConsistentRead=consistent)).get("Item")


async def read_in_every_way(made, name, *, consistent):
    assert await get(made, name, consistent=consistent) == item(name)
    condition = {"KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": {"S": name}}}
    assert (await call(made, "Query", ConsistentRead=consistent, **condition))["Items"] == [item(name)]
    wanted = {TABLE: {"Keys": [{"id": {"S": each}} for each in ("none", name)], "ConsistentRead": consistent}}
    assert (await call(made, "BatchGetItem", RequestItems=wanted))["Responses"][TABLE] == [item(name)]


async def commits_in_six_seconds(made):
    """Put ten items a second beside reads of another, and return how often each replica commits, the leader first."""
    commits, apply = Counter(), PartitionMachine.apply

    def counted(machine, entries):
        commits[machine] += 1
        apply(machine, entries)

    loop = asyncio.get_running_loop()
    with patch.object(PartitionMachine, "apply", counted):
        began = loop.time()
        for number in range(60):
            await put(made, f"new-{number}")
            await read_in_every_way(made, "old", consistent=bool(number % 2))
            await asyncio.sleep(began + (number + 1) / 10 - loop.time())
    names = sorted(NAMES, key=lambda name: name != leader(made))
    return [commits[replica(made, name).partition] for name in names]


def waiting(made):
    return [len(replica(made, name).applying.entries) for name in NAMES]


@pytest.mark.parametrize("options", [{}, pytest.param(ENCRYPTED, marks=extended)], ids=["plain", "encrypted"])
def test_only_reads_of_waiting_writes_force_a_commit(options):
    async def story(made):
        await begin(made, **options)
        with patch.object(HostedReplica, "refusal", autospec=True, side_effect=HostedReplica.refusal) as refusal:
            assert set(await commits_in_six_seconds(made)) <= {1, 2}
        assert not refusal.called, "a follower whose entries wait is not stale"
        for number in range(6):
            await put(made, f"read-{number}")
            await asyncio.sleep(0.5 * (number % 2))
            await read_in_every_way(made, f"read-{number}", consistent=not number % 2)
        await put(made, "counted")
        assert (await call(made, "Scan", ConsistentRead=True))["Count"] == 68

    run(1, story, **QUIET)


@extended
@pytest.mark.parametrize("cause", ["little space", "bound of the node"])
def test_other_stores_commit_at_least_twice_a_second(cause, monkeypatch):
    async def story(made):
        await begin(made)
        for member in made.cluster.nodes if cause == "little space" else ():
            member.disk.capacity = 1 << 30
        assert min(await commits_in_six_seconds(made)) >= 12

    if cause == "bound of the node":
        monkeypatch.setattr(applier, "LATE_BYTES_MAX", 3 * applier.LATE_ENTRY_BYTES)
    run(1, story, **QUIET)


@extended
@pytest.mark.parametrize("cause", [None, "little space", "bound of the node"])
def test_a_busy_small_store_gathers_its_writes_if_it_has_room(cause, monkeypatch):
    async def story(made):
        await begin(made)
        for member in made.cluster.nodes if cause == "little space" else ():
            member.disk.capacity = 1 << 30
        assert min(await commits_in_six_seconds(made)) >= 4, "its first writes do not wait"
        commits = await commits_in_six_seconds(made)
        assert min(commits) >= 12 if cause else max(commits) <= 2
        await read_in_every_way(made, "new-59", consistent=True)
        assert await until(lambda: not any(waiting(made)), applier.BUSY_WAIT_MAX_S + 1)

    if cause == "bound of the node":
        monkeypatch.setattr(applier, "BUSY_BYTES_MAX", applier.LATE_ENTRY_BYTES)
    run(1, story, **QUIET | SMALL_STORES)


@extended
def test_a_leader_feeds_its_index_at_once_while_its_followers_wait():
    async def story(made):
        await begin(made, **INDEXED)
        on_leader, *on_followers = await commits_in_six_seconds(made)
        assert on_leader >= 59
        assert max(on_followers) <= 2

    run(1, story, **QUIET)


@extended
def test_a_write_waits_for_three_seconds_and_a_transaction_over_two_tables_for_half_of_one():
    async def story(made):
        await begin(made)
        await put(made, "single")
        await asyncio.sleep(2)
        assert waiting(made) == [1, 1, 1]
        assert await until(lambda: not any(waiting(made)), 1.5)
        puts = [{"Put": {"TableName": table, "Item": item("both")}} for table in (TABLE, "other")]
        await call(made, "TransactWriteItems", TransactItems=puts)
        await asyncio.sleep(0.8)
        assert not any(waiting(made))
        assert all(replica(made, name).partition.applied.items == 3 for name in NAMES)

    run(1, story, **QUIET)


@extended
def test_conditions_counts_and_a_new_leader_see_the_waiting_writes():
    async def story(made):
        await begin(made)
        await put(made, "first")
        again = {"TableName": TABLE, "Item": item("first"), "ConditionExpression": "attribute_not_exists(id)"}
        assert (await made.client.call("PutItem", again)).error == "ConditionalCheckFailedException"
        assert replica(made, leader(made)).applying.entries
        assert (await call(made, "DescribeTable"))["Table"]["ItemCount"] == 2
        await put(made, "second")
        await asyncio.sleep(0.5)
        assert all(waiting(made))
        loop = asyncio.get_running_loop()
        await made.node(leader(made)).crash()
        began = loop.time()
        assert await get(made, "second") == item("second")
        assert loop.time() - began < 2

    run(1, story, **QUIET)


@extended
def test_a_follower_that_was_away_catches_up_without_waiting(monkeypatch):
    monkeypatch.setattr(loader, "LOAD_BYTES", 32 << 10)

    async def story(made):
        await begin(made)
        away = follower(made)
        await made.write(60)
        await asyncio.sleep(0.3)
        await made.node(away).crash()
        made.node(away).start()
        committed = replica(made, leader(made)).replica.commit
        assert await until(lambda: made.hosted(away) and replica(made, away).applying.readable >= committed, 2.5)

    run(1, story, **QUIET)
