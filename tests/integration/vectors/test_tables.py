"""The life cycle of vector indexes, and what reads and writes report of them."""

import pytest

from tests.integration.backups.calls import refusal
from tests.integration.vectors.indexes import (
    TENANT,
    await_counts,
    defined,
    described,
    index,
    item,
    new_table,
    table_request,
)
from trizone import Cluster
from trizone.storagenode.capacity.gate import CapacityGate

pytestmark = pytest.mark.extended

DETAILED = {"ReturnConsumedCapacity": "INDEXES"}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    return cluster.client()


def test_a_new_table_counts_the_items_that_each_index_holds(client):
    by_tenant = index("own", SearchSchema=[TENANT], Projection={"ProjectionType": "KEYS_ONLY"})
    table = new_table(client, index(), by_tenant)
    for each in (item("a", 1, 2, tenant="t", note="hello"), item("b", 3, 4), item("c", tenant="t")):
        client.put_item(TableName=table, Item=each)
    await_counts(client, table, near=2, own=1)
    shown = described(client, table)["own"]
    assert shown.pop("IndexArn").endswith(f"table/{table}/index/own")
    size = len("v") + 2 * 4 + len("pk" + "a") + len("tenant" + "t")
    assert shown == by_tenant | {"IndexStatus": "ACTIVE", "ItemCount": 1, "IndexSizeBytes": size}


@pytest.mark.slow
def test_an_added_index_is_allocated_then_filled_and_can_be_deleted(client):
    table = new_table(client)
    for each in (item("a", 1, 2, tenant="t"), item("long", 1, 2, 3, tenant="t"), item("b", 3, 4)):
        client.put_item(TableName=table, Item=each)
    create, delete = [{"Create": index(SearchSchema=[TENANT])}], [{"Delete": {"IndexName": "near"}}]
    client.update_table(TableName=table, AttributeDefinitions=defined("tenant"), VectorIndexUpdates=create)
    assert "resource allocation phase" in refusal(client.update_table, TableName=table, VectorIndexUpdates=delete)
    assert "Cannot delete table while indexes" in refusal(client.delete_table, TableName=table)
    await_counts(client, table, near=1)
    shown = client.update_table(TableName=table, VectorIndexUpdates=delete)["TableDescription"]
    assert [each["IndexStatus"] for each in shown["VectorIndexes"]] == ["DELETING"]
    await_counts(client, table)
    assert client.describe_table(TableName=table)["Table"]["AttributeDefinitions"] == defined("pk")
    client.put_item(TableName=table, Item=item("any", 1))


def insert(table, key):
    return {"Statement": f"INSERT INTO \"{table}\" VALUE {{'pk': '{key}', 'v': [1, 2]}}"}


def puts(table, keys):
    return [{"Put": {"TableName": table, "Item": item(key, 1, 2)}} for key in keys]


def updates(table, keys):
    change = {"UpdateExpression": "SET v = :v", "ExpressionAttributeValues": {":v": item("", 1, 2)["v"]}}
    return [{"Update": {"TableName": table, "Key": item(key), **change}} for key in keys]


def batch(table, keys):
    return {table: [{"PutRequest": {"Item": item(key, 1, 2)}} for key in keys]}


def inserts(table, keys):
    return [insert(table, key) for key in keys]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("operation", "member", "writes"),
    [
        ("batch_write_item", "RequestItems", batch),
        ("transact_write_items", "TransactItems", puts),
        ("transact_write_items", "TransactItems", updates),
        ("batch_execute_statement", "Statements", inserts),
        ("execute_transaction", "TransactStatements", inserts),
    ],
)
def test_several_writes_report_the_bytes_of_all_changed_entries(client, operation, member, writes):
    table = new_table(client, index(), index("own", SearchSchema=[TENANT]))
    for keys in ("a", "bcd"):
        [consumed] = getattr(client, operation)(**{member: writes(table, keys)}, **DETAILED)["ConsumedCapacity"]
        assert consumed["VectorIndexes"] == {"near": {"VectorWriteRequestBytes": 1024 * len(keys)}}
        assert consumed["CapacityUnits"] == consumed["Table"]["CapacityUnits"]


def test_a_statement_reports_its_bytes(client):
    table = new_table(client, index())
    update, delete = f"UPDATE \"{table}\" SET v = [3, 4] WHERE pk = 'a'", f"DELETE FROM \"{table}\" WHERE pk = 'a'"
    for statement in (insert(table, "a")["Statement"], update, delete):
        consumed = client.execute_statement(Statement=statement, **DETAILED)["ConsumedCapacity"]
        assert consumed["VectorIndexes"] == {"near": {"VectorWriteRequestBytes": 1024}}


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("number", ["1", "1.23456789012345"])
def test_the_table_charges_an_indexed_vector_as_floats_whatever_its_digits(client, number):
    table = new_table(client, index(Dimensions=1000), index("second", Dimensions=1000))
    written = {"pk": {"S": "a"}, "v": {"L": [{"N": number}] * 1000}}
    put = client.put_item(TableName=table, Item=written, **DETAILED)
    deleted = client.delete_item(TableName=table, Key={"pk": {"S": "a"}}, ReturnConsumedCapacity="TOTAL")
    assert [each["ConsumedCapacity"]["CapacityUnits"] for each in (put, deleted)] == [4, 4]


def with_vectors(client, number):
    """Make a table of two items, which each take just under 8 KB as floats."""
    request = table_request(index(dimensions=2000))
    client.create_table(**request)
    for key in "ab":
        client.put_item(TableName=request["TableName"], Item=item(key, *[number] * 2000) | {"n": {"N": "1"}})
    return request["TableName"]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("number", ["0", "1.23456789012345"])
def test_every_read_charges_an_indexed_vector_as_floats(client, number):
    table = with_vectors(client, number)
    named, keys = {"TableName": table, "ConsistentRead": True}, [{"pk": {"S": key}} for key in "ab"]
    by_key = {"KeyConditionExpression": "pk = :a", "ExpressionAttributeValues": {":a": {"S": "a"}}}
    select = f'SELECT n FROM "{table}"'
    one, strong = {"Statement": f"{select} WHERE pk = 'a'"}, {"ConsistentRead": True}
    for operation, request, units in [
        ("get_item", named | {"Key": keys[0], "ProjectionExpression": "n"}, 2),
        ("get_item", {"TableName": table, "Key": {"pk": {"S": "missing"}}}, 0.5),
        ("batch_get_item", {"RequestItems": {table: strong | {"Keys": keys}}}, 4),
        ("transact_get_items", {"TransactItems": [{"Get": {"TableName": table, "Key": keys[0]}}]}, 4),
        ("query", named | by_key, 2),
        ("scan", named, 4),
        ("scan", named | {"Select": "COUNT", "FilterExpression": "attribute_not_exists(n)"}, 4),
        ("execute_statement", one | strong, 2),
        ("execute_statement", {"Statement": select} | strong, 4),
        ("execute_statement", {"Statement": f"{select} WHERE pk IN ['a', 'b', 'c']"} | strong, 5),
        ("batch_execute_statement", {"Statements": [one | strong]}, 2),
        ("execute_transaction", {"TransactStatements": [one]}, 4),
    ]:
        consumed = getattr(client, operation)(**request, ReturnConsumedCapacity="TOTAL")["ConsumedCapacity"]
        assert (consumed[0] if isinstance(consumed, list) else consumed)["CapacityUnits"] == units, request


def test_an_item_that_a_local_index_fetches_is_charged_as_floats(client):
    def keys(sort):
        return [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": sort, "KeyType": "RANGE"}]

    local = {"IndexName": "local", "KeySchema": keys("other"), "Projection": {"ProjectionType": "KEYS_ONLY"}}
    request = table_request(index(dimensions=2000))
    request |= {"KeySchema": keys("sk"), "AttributeDefinitions": defined("pk", "sk", "other")}
    table = client.create_table(**request, LocalSecondaryIndexes=[local])["TableDescription"]["TableName"]
    client.put_item(TableName=table, Item=item("a", *["1.23456789012345"] * 2000, sk="s", other="o"))
    page = client.scan(TableName=table, IndexName="local", Select="ALL_ATTRIBUTES", ConsistentRead=True, **DETAILED)
    assert page["ConsumedCapacity"]["Table"] == {"CapacityUnits": 2}


def test_throttling_charges_reads_of_an_indexed_vector_as_floats(cluster, client, monkeypatch):
    table, charged = with_vectors(client, "1.23456789012345"), []
    cluster.set_throttling(table, "on")
    charge, admit = CapacityGate.charge, CapacityGate.admit
    monkeypatch.setattr(
        CapacityGate, "charge", lambda gate, key, units: charged.append(units) or charge(gate, key, units)
    )
    monkeypatch.setattr(
        CapacityGate, "admit", lambda gate, key, units: charged.append(units) or admit(gate, key, units)
    )
    client.get_item(TableName=table, Key={"pk": {"S": "a"}}, ConsistentRead=True)
    assert set(charged) == {2}
    charged.clear()
    client.execute_statement(Statement=f"SELECT n FROM \"{table}\" WHERE pk IN ['a', 'b']", ConsistentRead=True)
    assert charged == [2, 2]


def test_a_new_index_leaves_out_an_item_whose_filter_has_another_type(client):
    table = new_table(client)
    for each in (item("fits", 1, 2, shelf="top"), item("lacks", 1, 3), item("odd", 1, 4) | {"shelf": {"N": "3"}}):
        client.put_item(TableName=table, Item=each)
    near = index(SearchSchema=[{"AttributeName": "shelf", "SearchSchemaElementType": "INLINE_FILTER"}])
    client.update_table(TableName=table, AttributeDefinitions=defined("shelf"), VectorIndexUpdates=[{"Create": near}])
    await_counts(client, table, near=2)
    client.delete_item(TableName=table, Key=item("odd"))
    client.delete_item(TableName=table, Key=item("lacks"))
    await_counts(client, table, near=1)
