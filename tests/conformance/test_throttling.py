"""What a throttled client sees, for each limit. These tests start clusters with lowered limits, whatever --url says."""

import time

import botocore.config
import pytest

from tests.support.endpoint import Http, random_name
from tests.support.throttled import KEY, create, error_of, item, maximum, read, units
from trizone import Cluster

EXCEEDED, THROTTLING = "ProvisionedThroughputExceededException", "ThrottlingException"
TABLE_TEXT = (
    "The level of configured provisioned throughput for the table was exceeded. Consider increasing your provisioning "
    "level with the UpdateTable API."
)
INDEX_TEXT = (
    "The level of configured provisioned throughput for one or more global secondary indexes of the table was "
    "exceeded. Consider increasing your provisioning level for the under-provisioned global secondary indexes with the "
    "UpdateTable API"
)
HOT_TEXT = (
    "Throughput exceeds the current capacity of your table or index. DynamoDB is automatically scaling your table or "
    "index so please try again shortly. If exceptions persist, check if you have a hot key: "
    "https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/bp-partition-key-design.html"
)
MAXIMUM_TEXT = "Throughput exceeds the maximum OnDemandThroughput configured on table or index"
HOT_INDEX_TEXT = (
    "Throughput exceeds the current capacity for one or more global secondary indexes. DynamoDB is automatically "
    "scaling your index so please try again shortly."
)
ACCOUNT_TEXT = (
    "Throughput exceeds the current throughput limit for your account. To request a limit increase, contact AWS "
    "Support at https://aws.amazon.com/support"
)
NO_RETRIES = botocore.config.Config(retries={"total_max_attempts": 1})


def client_with(**settings):
    with Cluster(settings={"throttling": "dynamodb", **settings}, lazy_partitions=False) as cluster:
        yield cluster.client(config=NO_RETRIES)


@pytest.fixture(scope="module")
def client():
    yield from client_with()


@pytest.fixture(scope="module")
def small_partitions():
    yield from client_with(partition_read_units=2, partition_write_units=2)


@pytest.fixture(scope="module")
def small_account():
    yield from client_with(account_read_units=2, account_write_units=2)


def write(client, table):
    client.put_item(TableName=table, Item=item())


def read_index(client, table):
    client.scan(TableName=table, IndexName="by-g")


def first_error(call, *arguments):
    until = time.monotonic() + 30
    while not (error := error_of(call, *arguments)):
        assert time.monotonic() < until
    return error


def check(response, table, code, text, reason):
    assert response["ResponseMetadata"]["HTTPStatusCode"] == 400
    assert response["Error"] == {"Code": code, "Message": text}
    arn = f"arn:aws:dynamodb:us-east-1:000000000000:table/{table}" + "/index/by-g" * reason.startswith("Index")
    reasons = response.get("ThrottlingReasons" if code == EXCEEDED else "throttlingReasons")
    assert reasons == ([{"reason": f"{reason}Exceeded", "resource": arn}] if reason else None)


@pytest.mark.parametrize(
    ("cluster", "capacity", "index", "request_", "code", "text", "reason"),
    [
        ("client", units(1, 1), None, write, EXCEEDED, TABLE_TEXT, "TableWriteProvisionedThroughput"),
        ("client", units(1, 1), None, read, EXCEEDED, TABLE_TEXT, "TableReadProvisionedThroughput"),
        ("client", units(999, 999), units(1, 1), read_index, EXCEEDED, TABLE_TEXT, "IndexReadProvisionedThroughput"),
        ("small_partitions", units(999, 999), None, write, EXCEEDED, TABLE_TEXT, "TableWriteKeyRangeThroughput"),
        ("small_partitions", units(999, 999), None, read, EXCEEDED, TABLE_TEXT, "TableReadKeyRangeThroughput"),
        ("small_partitions", {}, None, write, THROTTLING, HOT_TEXT, "TableWriteKeyRangeThroughput"),
        ("small_partitions", {}, None, read, THROTTLING, HOT_TEXT, ""),
        ("client", maximum(1, 1), None, write, THROTTLING, MAXIMUM_TEXT, "TableWriteMaxOnDemandThroughput"),
        ("client", maximum(1, 1), None, read, THROTTLING, MAXIMUM_TEXT, "TableReadMaxOnDemandThroughput"),
        ("client", {}, maximum(1, 1), read_index, THROTTLING, MAXIMUM_TEXT, "IndexReadMaxOnDemandThroughput"),
        ("small_account", {}, None, write, THROTTLING, ACCOUNT_TEXT, "TableWriteAccountLimit"),
        ("small_account", {}, None, read, THROTTLING, ACCOUNT_TEXT, "TableReadAccountLimit"),
        ("small_account", {}, {}, read_index, THROTTLING, ACCOUNT_TEXT, "IndexReadAccountLimit"),
    ],
    ids=lambda value: value if isinstance(value, str) and " " not in value else "",
)
def test_each_limit_has_its_error(request, cluster, capacity, index, request_, code, text, reason):
    client = request.getfixturevalue(cluster)
    table = create(client, capacity, index)
    write(client, table)
    check(first_error(request_, client, table), table, code, text, reason)


@pytest.mark.parametrize(
    ("capacity", "index", "code", "text", "reason"),
    [
        (units(999, 999), units(1, 1), EXCEEDED, INDEX_TEXT, "IndexWriteProvisionedThroughput"),
        ({}, maximum(1, 1), THROTTLING, MAXIMUM_TEXT, "IndexWriteMaxOnDemandThroughput"),
    ],
    ids=("provisioned", "maximum"),
)
def test_an_index_throttles_only_the_writes_that_change_it(client, capacity, index, code, text, reason):
    table = create(client, capacity, index)
    write(client, table)
    check(error_of(client.delete_item, TableName=table, Key=KEY), table, code, text, reason)
    client.put_item(TableName=table, Item={"p": {"S": "not in the index"}})
    assert client.scan(TableName=table, ConsistentRead=True)["Count"] == 2


def test_a_hot_index_partition_throttles_writes_to_the_tables_other_partitions(small_partitions):
    client, table = small_partitions, create(small_partitions, {}, {})
    write(client, table)
    until, error = time.monotonic() + 30, None
    while error is None or error["Error"]["Message"] == HOT_TEXT:
        assert time.monotonic() < until
        error = error_of(client.put_item, TableName=table, Item=item(random_name(), 0))
    check(error, table, THROTTLING, HOT_INDEX_TEXT, "IndexWriteKeyRangeThroughput")


def test_the_control_plane_has_a_limit():
    with Cluster(
        settings={"throttling": "dynamodb", "control_plane_requests_per_second": 1}, lazy_partitions=False
    ) as cluster:
        error = first_error(cluster.client(config=NO_RETRIES).list_tables)
    check(error, "", THROTTLING, "The rate of control plane requests made by this account is too high", "")


def test_the_throttling_exception_has_its_own_namespace(client):
    table = create(client, maximum(1, 1))
    write(client, table)
    answer = Http(client.meta.endpoint_url).send("DeleteItem", {"TableName": table, "Key": KEY})
    assert b'"com.amazon.coral.availability#ThrottlingException"' in answer.body


def test_a_batch_write_returns_exactly_what_it_did_not_store(client):
    table = create(client, units(999, 1))
    requests = [{"PutRequest": {"Item": item(key, 100)}} for key in "abc"]
    assert client.batch_write_item(RequestItems={table: requests})["UnprocessedItems"] == {table: requests[1:]}
    error = error_of(client.batch_write_item, RequestItems={table: requests[1:]})
    check(error, table, EXCEEDED, TABLE_TEXT, "TableWriteProvisionedThroughput")
    assert client.scan(TableName=table, ConsistentRead=True)["Items"] == [item("a", 100)]


@pytest.fixture(scope="module")
def tables(client):
    """A table in debt for reads and writes, and one with capacity."""
    exhausted = create(client, units(1, 1))
    client.put_item(TableName=exhausted, Item=item(kilobytes=400))
    read(client, exhausted)
    return exhausted, create(client, {})


def test_a_batch_get_returns_throttled_keys_in_the_form_of_the_request(client, tables):
    exhausted, wanted = tables[0], {"Keys": [KEY], "ConsistentRead": True, "ProjectionExpression": "p"}
    assert client.batch_get_item(RequestItems=dict.fromkeys(tables, wanted))["UnprocessedKeys"] == {exhausted: wanted}
    error = error_of(client.batch_get_item, RequestItems={exhausted: wanted})
    check(error, exhausted, EXCEEDED, TABLE_TEXT, "TableReadProvisionedThroughput")


@pytest.mark.parametrize(("direction", "action", "member"), [("Write", "Put", "Item"), ("Read", "Get", "Key")])
def test_a_transaction_is_cancelled_unless_it_has_one_action(client, tables, direction, action, member):
    call = client.transact_write_items if action == "Put" else client.transact_get_items
    actions = [{action: {"TableName": table, member: KEY}} for table in tables]
    reasons = error_of(call, TransactItems=actions)["CancellationReasons"]
    assert reasons == [{"Code": "ProvisionedThroughputExceeded", "Message": TABLE_TEXT}, {"Code": "None"}]
    error = error_of(call, TransactItems=actions[:1])
    check(error, tables[0], EXCEEDED, TABLE_TEXT, f"Table{direction}ProvisionedThroughput")
    assert "Item" not in client.get_item(TableName=tables[1], Key=KEY, ConsistentRead=True)


def test_a_committed_transaction_is_replayed_although_its_tables_are_in_debt(small_partitions):
    client = small_partitions
    actions = [{"Put": {"TableName": create(client, {}), "Item": item()}} for _ in range(2)]
    for _ in range(2):
        client.transact_write_items(TransactItems=actions, ClientRequestToken="same")
    reasons = error_of(client.transact_write_items, TransactItems=actions)["CancellationReasons"]
    assert reasons == [{"Code": "ThrottlingError", "Message": HOT_TEXT + "."}] * 2


def test_partiql_reports_throttles_by_statement(client, tables):
    statements = [{"Statement": f"INSERT INTO \"{table}\" VALUE {{'p': 'new'}}"} for table in tables]
    answer = client.batch_execute_statement(Statements=statements, ReturnConsumedCapacity="TOTAL")
    assert answer["Responses"] == [
        {"Error": {"Code": "ProvisionedThroughputExceeded", "Message": TABLE_TEXT}, "TableName": tables[0]},
        {"TableName": tables[1]},
    ]
    assert sum(each["CapacityUnits"] for each in answer["ConsumedCapacity"]) == 1
    error = error_of(client.execute_statement, **statements[0])
    check(error, tables[0], EXCEEDED, TABLE_TEXT, "TableWriteProvisionedThroughput")
    reasons = error_of(client.execute_transaction, TransactStatements=statements)["CancellationReasons"]
    assert reasons[0]["Code"] == "ProvisionedThroughputExceeded"


def test_an_admitted_scan_finishes_its_page_over_all_partitions(client):
    table = create(client, maximum(1, 4000))
    for number in range(20):
        client.put_item(TableName=table, Item=item(str(number), 20))
    assert client.scan(TableName=table, ConsistentRead=True)["Count"] == 20
    assert error_of(client.scan, TableName=table, ConsistentRead=True)["Error"]["Code"] == THROTTLING
