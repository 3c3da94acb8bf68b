"""A read of a global index waits for the writes that its router has answered."""

import asyncio
import uuid

import pytest

from tests.integration.threaded_services import ThreadedServices
from tests.support.waiting import eventually_async
from trizone.storagenode.feeds.propagation import IndexSender

INDEX = "by-group"


def create(client):
    name = f"t{uuid.uuid4().hex}"
    keys = [{"AttributeName": "g", "KeyType": "HASH"}]
    client.create_table(
        TableName=name,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": each, "AttributeType": "S"} for each in ("id", "g")],
        GlobalSecondaryIndexes=[{"IndexName": INDEX, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}],
    )
    return name


def item(id_, group):
    return {"id": {"S": id_}, "g": {"S": group}}


def ids(answer):
    return {each["id"]["S"] for each in answer["Items"]}


def query(client, table, group):
    values = {"ExpressionAttributeValues": {":g": {"S": group}}}
    return ids(client.query(TableName=table, IndexName=INDEX, KeyConditionExpression="g = :g", **values))


def scan(client, table, group):
    values = {"ExpressionAttributeValues": {":g": {"S": group}}}
    return ids(client.scan(TableName=table, IndexName=INDEX, FilterExpression="g = :g", **values))


def select(client, table, group):
    statement = f'SELECT * FROM "{table}"."{INDEX}" WHERE g = ?'
    return ids(client.execute_statement(Statement=statement, Parameters=[{"S": group}]))


def inserts(table, items):
    statement = f"INSERT INTO {table} VALUE {{'id': ?, 'g': ?}}"
    return [{"Statement": statement, "Parameters": [each["id"], each["g"]]} for each in items]


def update(client, table, items):
    changes = {"g": {"Value": items[0]["g"]}}
    client.update_item(TableName=table, Key={"id": items[0]["id"]}, AttributeUpdates=changes)


def batch(client, table, items):
    client.batch_write_item(RequestItems={table: [{"PutRequest": {"Item": each}} for each in items]})


def transact(client, table, items):
    client.transact_write_items(TransactItems=[{"Put": {"TableName": table, "Item": each}} for each in items])


WRITES = {
    "put": (1, lambda client, table, items: client.put_item(TableName=table, Item=items[0])),
    "update": (1, update),
    "batch": (12, batch),
    "transaction in one partition": (1, transact),
    "transaction": (12, transact),
    "statement": (1, lambda client, *what: client.execute_statement(**inserts(*what)[0])),
    "statements": (12, lambda client, *what: client.batch_execute_statement(Statements=inserts(*what))),
    "statement transaction": (12, lambda client, *what: client.execute_transaction(TransactStatements=inserts(*what))),
}


@pytest.fixture(scope="module")
def cluster():
    with ThreadedServices(router_settings={"index_wait_seconds": 30}) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def table(cluster):
    return create(cluster.client)


@pytest.fixture
def delay_feeds(monkeypatch):
    """Makes index rows leave late, so that a read that does not wait misses them."""
    send = IndexSender._send

    def delay(seconds):
        monkeypatch.setattr(IndexSender, "_send", lambda *a: asyncio.get_running_loop().call_later(seconds, send, *a))

    return delay


@pytest.mark.parametrize("kind", WRITES)
def test_every_kind_of_write_is_waited_for(cluster, table, delay_feeds, kind):
    delay_feeds(0.05)
    count, write = WRITES[kind]
    written = {f"{kind}{number}" for number in range(count)}
    write(cluster.client, table, [item(each, kind) for each in written])
    assert query(cluster.client, table, kind) == written


@pytest.mark.parametrize("read", [query, scan, select])
def test_every_kind_of_read_sees_an_item_come_move_and_go(cluster, table, delay_feeds, read):
    delay_feeds(0.05)
    client = cluster.client
    client.put_item(TableName=table, Item=item("a", "first"))
    assert read(client, table, "first") == {"a"}
    client.put_item(TableName=table, Item=item("a", "second"))
    assert (read(client, table, "first"), read(client, table, "second")) == (set(), {"a"})
    client.delete_item(TableName=table, Key={"id": {"S": "a"}})
    assert read(client, table, "second") == set()


def test_only_the_first_read_after_a_write_waits(cluster, table, delay_feeds):
    delay_feeds(0.3)  # longer than one poll
    waits = cluster.services.router.executor.index_waits.outcomes
    before = waits["caught_up"]
    cluster.client.put_item(TableName=table, Item=item("b", "once"))
    assert [query(cluster.client, table, "once") for _ in range(3)] == [{"b"}] * 3
    assert waits == {"caught_up": before + 1, "timed_out": 0}


def test_a_new_leader_delivers_what_the_read_waits_for(cluster, table, delay_feeds):
    delay_feeds(0.5)
    cluster.client.put_item(TableName=table, Item=item("c", "handed over"))
    cluster.hand_over_all()
    assert query(cluster.client, table, "handed over") == {"c"}


@pytest.mark.parametrize(("seconds", "timed_out"), [(0, 0), (0.1, 1)])
def test_a_stuck_index_is_read_stale_after_one_wait_at_most(delay_feeds, seconds, timed_out):
    delay_feeds(3600)
    with ThreadedServices(router_settings={"index_wait_seconds": seconds}) as cluster:
        table = create(cluster.client)
        cluster.client.put_item(TableName=table, Item=item("a", "g"))
        assert scan(cluster.client, table, "g") == set()
        assert cluster.services.router.executor.index_waits.outcomes == {"caught_up": 0, "timed_out": timed_out}


def test_an_index_is_read_without_any_leader():
    with ThreadedServices(router_settings={"index_wait_seconds": 0.2}) as cluster:
        table, (left, *others) = create(cluster.client), cluster.services.nodes
        cluster.client.put_item(TableName=table, Item=item("a", "g"))
        cluster.run(eventually_async(lambda: sum(hosted.partition.applied.items for hosted in left.hosted_all()) == 2))
        cluster.run(eventually_async(lambda: all(hosted.partition.applied_schema for hosted in left.hosted_all())))
        assert query(cluster.client, table, "g") == {"a"}
        for node in others:
            cluster.run(cluster.services.kill(node.settings.name))
        assert scan(cluster.client, table, "g") == {"a"}


@pytest.mark.soak(minutes=3)
@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_none_of_10_000_queries_misses_its_put_with_default_settings():
    with ThreadedServices() as cluster:
        table, missed = create(cluster.client), []
        for name in map(str, range(10_000)):
            cluster.client.put_item(TableName=table, Item=item(name, name))
            if query(cluster.client, table, name) != {name}:
                missed.append(name)
        assert missed == []
