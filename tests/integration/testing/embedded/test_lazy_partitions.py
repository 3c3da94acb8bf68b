"""Lazy partitions: what they save, and that clients, faults and operators cannot tell them from others."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from threading import Event

import pytest

from tests.support.waiting import eventually
from trizone import Cluster
from trizone.autoadmin.catalog import lazy_partitions
from trizone.cluster.clients.survey import PATH, Survey
from trizone.cluster.wire import node_pb2
from trizone.router.faults.api import RouterFaults
from trizone.storagenode.feeds import reader_loop
from trizone.testing.embedded import followers
from trizone.testing.server.front import NOBODY, Front
from trizone.testing.server.options import ServerOptions
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}}


@pytest.fixture
def cluster(monkeypatch):
    monkeypatch.setattr(reader_loop, "TICK_INTERVAL_S", 600)  # a tick would feed the indexes that nobody reads
    with Cluster(lazy_partitions=True) as cluster:
        yield cluster


@pytest.fixture
def client(cluster):
    with closing(cluster.client()) as client:
        yield client


def index(name):
    keys = [{"AttributeName": name, "KeyType": "HASH"}]
    return {"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}


def definitions(*names):
    return [{"AttributeName": name, "AttributeType": "S"} for name in names]


def create(client, name="orders", **options):
    client.create_table(
        TableName=name,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=definitions("id", "city", "shop"),
        GlobalSecondaryIndexes=[index("city"), index("shop")],
        **options,
    )


def put(client, numbers, name="orders", text="a"):
    for number in numbers:
        keys = {each: {"S": str(number)} for each in ("id", "city", "shop", "day")}
        client.put_item(TableName=name, Item=keys | {"text": {"S": text}})


def ids(client, name="orders", **options):
    pages = client.get_paginator("scan").paginate(TableName=name, **options)
    return sorted(int(item["id"]["S"]) for page in pages for item in page["Items"])


def open_replicas(cluster):
    return cluster._on_loop(lambda: sum(len(node.replicas.open) for node in cluster._services.running_nodes))


def test_only_the_partitions_that_requests_reach_have_a_replica(cluster, client):
    create(client)
    table = client.describe_table(TableName="orders")["Table"]
    assert [(each["IndexStatus"], each["ItemCount"]) for each in table["GlobalSecondaryIndexes"]] == [("ACTIVE", 0)] * 2
    assert (table["TableStatus"], open_replicas(cluster)) == ("ACTIVE", 0)
    put(client, [1])
    assert open_replicas(cluster) == 1
    assert ids(client, IndexName="city") == [1]
    assert open_replicas(cluster) == 1 + 3
    client.delete_table(TableName="orders")
    eventually(lambda: open_replicas(cluster) == 0)


def test_a_description_counts_the_items_of_indexes_that_nobody_has_read(client):
    create(client)
    put(client, range(7))
    indexes = client.describe_table(TableName="orders")["Table"]["GlobalSecondaryIndexes"]
    assert [each["ItemCount"] for each in indexes] == [7, 7]


@pytest.mark.parametrize("node", [0, pytest.param(1, marks=pytest.mark.slow), pytest.param(2, marks=pytest.mark.slow)])
def test_a_kill_loses_no_write_of_a_table_that_was_lazy(cluster, client, node):
    create(client)
    create(client, "unused")
    put(client, range(20))
    is_killed, count = Event(), 20

    def write():
        nonlocal count
        while not is_killed.is_set():
            put(client, [count])
            count += 1

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            cluster.kill(cluster.nodes[node])
        finally:
            is_killed.set()
        writing.result()
    assert ids(client, ConsistentRead=True) == list(range(count))
    eventually(lambda: ids(client, IndexName="shop") == list(range(count)))
    assert ids(client, "unused", ConsistentRead=True) == []


@pytest.mark.slow
def test_the_most_lazy_partitions_get_their_followers_and_survive_a_kill(cluster, client):
    names = [f"table{number}" for number in range(lazy_partitions.LAZY_PARTITIONS_MAX // 9)]
    for name in names:
        create(client, name)
        put(client, [1], name)
    cluster.kill(cluster.nodes[0])
    assert [ids(client, name, ConsistentRead=True) for name in names] == [[1]] * len(names)


def test_clearing_also_ends_a_fault_that_still_waits_for_followers(cluster, client, monkeypatch):
    create(client)
    is_waiting, is_clearing, advance, clear = Event(), Event(), followers._advance, RouterFaults.clear
    monkeypatch.setattr(followers, "_advance", lambda *it: is_waiting.set() or (is_clearing.is_set() and advance(*it)))
    monkeypatch.setattr(RouterFaults, "clear", lambda *it: is_clearing.set() or clear(*it))
    with ThreadPoolExecutor() as pool:
        adding = pool.submit(cluster.faults.disk_full)
        assert is_waiting.wait(60)
        cluster.faults.clear()
        assert not adding.result().active


def test_tables_that_follow_a_fault_of_a_node_begin_with_all_replicas(cluster, client):
    cluster.restart(cluster.nodes[0])
    create(client)
    eventually(lambda: open_replicas(cluster) == 27)


def test_a_node_that_fails_unasked_recovers_its_lazy_replicas(cluster, client):
    create(client)
    put(client, range(20))
    for node in cluster.nodes:
        cluster._command(lambda node=node: cluster._services.restart(node))
    assert ids(client, ConsistentRead=True) == list(range(20))
    eventually(lambda: ids(client, IndexName="city") == list(range(20)))


def test_the_status_shows_three_voters_and_a_leader_for_each_partition(cluster, client, monkeypatch):
    monkeypatch.setattr(followers, "BATCH_SIZE", 4)
    create(client)
    with closing(RouterClient(parse_endpoint(cluster.endpoint), {})) as router:
        reports = map(node_pb2.Report.FromString, router.ask(Survey, "GET", PATH).reports)
    replicas = [each for report in reports for each in report.replicas]
    assert [len(each.voters) for each in replicas] == [3] * 27
    assert sum(each.serving for each in replicas) == 9


def test_a_partition_that_grows_gets_its_followers(cluster, client):
    create(client)
    put(client, [1], text="x" * 300_000)
    eventually(lambda: open_replicas(cluster) == 3 * 3)


def test_an_index_is_added_to_a_table_with_unused_partitions(client):
    create(client)
    put(client, [1])
    client.update_table(
        TableName="orders",
        AttributeDefinitions=definitions("day"),
        GlobalSecondaryIndexUpdates=[{"Create": index("day")}],
    )

    def statuses():
        return {
            each["IndexStatus"] for each in client.describe_table(TableName="orders")["Table"]["GlobalSecondaryIndexes"]
        }

    eventually(lambda: statuses() == {"ACTIVE"})
    assert ids(client, IndexName="day") == [1]


def test_tables_beyond_the_limit_are_not_lazy(cluster, client, monkeypatch):
    monkeypatch.setattr(lazy_partitions, "LAZY_PARTITIONS_MAX", 17)
    create(client)
    create(client, "second")
    eventually(lambda: open_replicas(cluster) == 27)


def test_a_reset_in_place_leaves_no_table_stream_or_token(cluster, client):
    services = cluster._services
    for number in (1, 2):
        create(client, DeletionProtectionEnabled=True)
        create(client, "deleted", **STREAM)
        client.delete_table(TableName="deleted")
        writes = [{"Put": {"TableName": "orders", "Item": {"id": {"S": str(number)}}}}]
        client.transact_write_items(TransactItems=writes, ClientRequestToken="same")
        assert ids(client) == [number]
        eventually(lambda: not services.router.executor.outstanding)
        cluster.reset()
        assert client.list_tables()["TableNames"] == cluster.client("dynamodbstreams").list_streams()["Streams"] == []
    assert cluster._services is services
    eventually(lambda: open_replicas(cluster) == 0)


def test_a_server_that_stops_ends_the_clusters_that_a_reset_would_keep():
    async def start_and_stop():
        server = Front(ServerOptions())
        services = await server.tenants.of(NOBODY).services()
        await server.close()
        return services

    services = asyncio.run(start_and_stop())
    assert not services.running_nodes
    assert not Path(services.nodes[0].settings.data).exists()


def test_a_cluster_is_replaced_after_many_resets_in_place(cluster, monkeypatch):
    monkeypatch.setattr("trizone.testing.embedded.services.CLEARS_MAX", 2)
    first, is_kept = cluster._services, []
    for _ in range(3):
        cluster.reset()
        is_kept.append(cluster._services is first)
    assert is_kept == [True, True, False]
