"""`trizone design advise`: real requests become patterns, with their real units, and warnings."""

import json
import signal
import subprocess
import sys
from collections import Counter
from contextlib import closing, suppress

import pytest
from botocore.exceptions import ClientError

from trizone import Cluster
from trizone.__main__ import main
from trizone.cluster.monitoring import request_feed
from trizone.data_tools.design.advice.advice import Advice
from trizone.data_tools.design.advice.observation import Observation
from trizone.data_tools.design.costs import Prices
from trizone.errors import AccessError
from trizone.router.admin import table_accesses
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.client.usage_watch import UsageWatcher

ADVISE = [sys.executable, "-m", "trizone", "design", "advise"]


def keys(*names):
    return [{"AttributeName": name, "KeyType": role} for name, role in zip(names, ("HASH", "RANGE"), strict=False)]


def create(client, name, *, indexes=True):
    everything, names = {"ProjectionType": "ALL"}, ["customer", "day", *(["status", "amount"] if indexes else [])]
    members = {
        "GlobalSecondaryIndexes": [{"IndexName": "by_status", "KeySchema": keys("status"), "Projection": everything}],
        "LocalSecondaryIndexes": [
            {
                "IndexName": "by_amount",
                "KeySchema": keys("customer", "amount"),
                "Projection": {"ProjectionType": "KEYS_ONLY"},
            }
        ],
    }
    client.create_table(
        TableName=name,
        KeySchema=keys("customer", "day"),
        AttributeDefinitions=[{"AttributeName": each, "AttributeType": "S"} for each in names],
        BillingMode="PAY_PER_REQUEST",
        **(members if indexes else {}),
    )
    client.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 0.02, "MaxAttempts": 1_000})


def key(customer, day):
    return {"customer": {"S": f"C{customer}"}, "day": {"S": f"D{day:03}"}}


def order(customer, day, **more):
    texts = {"status": "OPEN", "amount": f"A{day}", "note": "x" * 1_500, **more}
    return key(customer, day) | {name: {"S": text} for name, text in texts.items()}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture
def client(cluster):
    client = cluster.client()
    yield client
    for name in client.list_tables()["TableNames"]:
        with suppress(ClientError):
            client.delete_table(TableName=name)
    client.close()


def watch(cluster):
    return UsageWatcher(RouterClient(parse_endpoint(cluster.endpoint)), is_shared=False)


def report_of(watcher, scale=1):
    observation = Observation()
    observation.add(*watcher.pages())
    return Advice(observation, 1, scale, has_real_rates=scale > 1).report(Prices(), {})


def warnings(report, kind):
    return {each.subject: f"{each.text} {each.remedy}" for each in report.findings if each.kind == kind}


def workload(table):
    """Operations with their requests. It leaves the table as it finds it: empty.

    Only a key that is never written is read eventually, because a follower may lack the write before a read.
    """
    strong = {"ConsistentRead": True}
    named, of_c1 = {"TableName": table}, {":c": {"S": "C1"}}
    query = {**named, **strong, "KeyConditionExpression": "customer = :c", "ExpressionAttributeValues": of_c1}
    change = {"UpdateExpression": "SET #s = :c", "ExpressionAttributeNames": {"#s": "status"}}
    change |= {"ExpressionAttributeValues": of_c1}
    where = "WHERE customer = 'C1' AND \"day\" = 'D001'"
    yield "put_item", {**named, "Item": order(1, 1)}
    yield (
        "batch_write_item",
        {"RequestItems": {table: [{"PutRequest": {"Item": order(n % 3, n)}} for n in range(2, 20)]}},
    )
    yield "update_item", {**named, "Key": key(1, 1), **change}
    yield "get_item", {**named, "Key": key(1, 1), **strong}
    yield "get_item", {**named, "Key": key(9, 9)}
    yield "batch_get_item", {"RequestItems": {table: {"Keys": [key(1, 1), key(2, 2), key(9, 9)], **strong}}}
    yield "query", query
    yield "query", {**query, "IndexName": "by_amount", "Select": "ALL_ATTRIBUTES"}
    yield "scan", {**named, **strong}
    for customers in ([1], range(3, 12)):  # in one partition, and in several
        puts = [{"Put": {**named, "Item": order(each, 50)}} for each in customers]
        check = {"ConditionCheck": {**named, "Key": key(1, 1), "ConditionExpression": "attribute_exists(note)"}}
        yield "transact_write_items", {"TransactItems": [*puts, check]}
        yield "transact_get_items", {"TransactItems": [{"Get": {**named, "Key": key(n, 50)}} for n in customers]}
    for condition in (where, "WHERE customer IN ['C1', 'C2', 'none']", "WHERE note = 'y'"):
        yield "execute_statement", {"Statement": f'SELECT * FROM "{table}" {condition}', **strong}
    yield "execute_statement", {"Statement": f"UPDATE \"{table}\" SET amount = 'B' {where}"}
    yield "batch_execute_statement", {"Statements": [{"Statement": f'SELECT * FROM "{table}" {where}', **strong}]}
    yield "execute_transaction", {"TransactStatements": [{"Statement": f"UPDATE \"{table}\" SET amount = 'C' {where}"}]}
    yield "delete_item", {**named, "Key": key(1, 1)}
    rest = [*(key(n % 3, n) for n in range(2, 20)), *(key(n, 50) for n in (1, *range(3, 12)))]
    for part in (rest[:20], rest[20:]):
        yield "batch_write_item", {"RequestItems": {table: [{"DeleteRequest": {"Key": each}} for each in part]}}


def units_in(response):
    found, shown = Counter(), response["ConsumedCapacity"]
    for each in shown if isinstance(shown, list) else [shown]:
        parts = {
            "": each.get("Table", {}),
            **each.get("LocalSecondaryIndexes", {}),
            **each.get("GlobalSecondaryIndexes", {}),
        }
        found.update({name: part.get("CapacityUnits", 0) for name, part in parts.items()})
    return dict(+found)


def without_metadata(response):
    return {name: each for name, each in response.items() if name not in ("ResponseMetadata", "ConsumedCapacity")}


def test_the_units_equal_consumed_capacity_although_nobody_asks_and_responses_stay_the_same(cluster, client):
    create(client, "units")
    requests = list(workload("units"))
    asked = [getattr(client, name)(**request, ReturnConsumedCapacity="INDEXES") for name, request in requests]
    watcher, plain, usage = watch(cluster), [], []
    for name, request in requests:
        plain.append(getattr(client, name)(**request))
        (page,) = watcher.pages()  # a router stops recording when nobody has polled for WATCH_SECONDS
        usage += page.usage
    assert [each.accesses[0].units for each in usage] == list(map(units_in, asked))
    assert not any("ConsumedCapacity" in each for each in plain)
    assert list(map(without_metadata, plain)) == list(map(without_metadata, asked))
    local_query = usage[6].accesses[0]
    assert [(each.index, each.key) for each in local_query.keys] == [("", {"customer": {"S": "C1"}})]


def test_requests_are_grouped_without_values_and_pages_belong_together(cluster, client):
    create(client, "grouped", indexes=False)
    for day in range(12):
        client.put_item(TableName="grouped", Item=order(1, day, status="OPEN" if day else "SECRET"))
    watcher = watch(cluster)
    for name, statuses in (("#s", [":a"]), ("#other", [":a", ":b"])):
        pages = client.get_paginator("query").paginate(
            TableName="grouped",
            KeyConditionExpression="customer = :c",
            FilterExpression=f"{name} IN ({', '.join(statuses)})",
            ExpressionAttributeNames={name: "status"},
            ExpressionAttributeValues={":c": {"S": "C1"}} | {each: {"S": "SECRET"} for each in statuses},
            Limit=5,
        )
        assert len(list(pages)) == 3
    client.execute_statement(Statement="SELECT * FROM grouped WHERE status = 'SECRET'")
    client.scan(
        TableName="grouped", ScanFilter={"customer": {"ComparisonOperator": "EQ", "AttributeValueList": [{"S": "C1"}]}}
    )
    with pytest.raises(ClientError):
        client.get_item(TableName="grouped", Key={"wrong": {"S": "x"}})
    report = report_of(watcher)
    assert [
        (each.name, each.condition, each.per_second, each.requests, each.items_read, each.items_returned)
        for each in report.patterns
    ] == [
        ("ExecuteStatement grouped", "filter status = ?", 1, 1, 12, 1),
        ("Query grouped", "customer = ?, filter status in (?)", 2, 3, 12, 1),
        ("Scan grouped", "filter customer = ?", 1, 1, 12, 12),
    ]
    assert (report.observed.requests, report.observed.refused) == (9, 1)
    assert list(warnings(report, "filter")) == ["Query grouped"]
    assert "global index with the partition key status" in warnings(report, "scan")["ExecuteStatement grouped"]
    assert "Use a Query on the table" in warnings(report, "scan")["Scan grouped"]


def test_a_scale_makes_a_shared_index_key_hot_but_no_key_that_was_seen_once(cluster, client):
    create(client, "hot")
    watcher = watch(cluster)
    for customer in range(20):
        client.put_item(TableName="hot", Item=order(customer, 1))
    report = report_of(watcher, scale=1_000)
    assert list(warnings(report, "hot")) == ["hot/by_status"]
    assert 'status = "OPEN" takes 40,000 write units' in warnings(report, "hot")["hot/by_status"]
    assert set(warnings(report, "index")) == {"hot/by_status", "hot/by_amount"}


@pytest.mark.parametrize("deletes", [0, 6])
def test_lists_and_collections_that_only_grow(cluster, client, deletes):
    create(client, name := f"grows-{deletes}", indexes=False)
    watcher = watch(cluster)
    for day in range(12):
        client.put_item(TableName=name, Item=order(1, day))
    for day in range(deletes):
        client.delete_item(TableName=name, Key=key(1, day))
    client.execute_statement(Statement=f"SELECT * FROM \"{name}\" WHERE customer = 'C1'")
    client.update_item(
        TableName=name,
        Key=key(1, 11),
        UpdateExpression="SET likes = list_append(if_not_exists(likes, :l), :l), fresh = list_append(:l, :l)",
        ExpressionAttributeValues={":l": {"L": []}},
    )
    found = [(each.subject, each.text) for each in report_of(watcher).findings if each.kind == "growth"]
    assert [subject for subject, _ in found] == [f"UpdateItem {name}", *([] if deletes else [name])]
    assert "The list likes" in found[0][1]


def test_only_a_blind_put_with_another_id_is_an_overwrite(cluster, client):
    create(client, "unique", indexes=False)
    watcher = watch(cluster)
    for item in (order(1, 1, orderId="1"), order(1, 1, orderId="1", paid="yes")):
        client.put_item(TableName="unique", Item=item)
    client.put_item(TableName="unique", Item=order(1, 1, orderId="2"), ConditionExpression="attribute_exists(note)")
    client.get_item(TableName="unique", Key=key(1, 1))
    for id_ in "345":
        client.put_item(TableName="unique", Item=order(1, 1, orderId=id_))
    assert "another orderId was replaced 2 times" in warnings(report_of(watcher), "unique")["PutItem unique"]


def test_failed_conditions_and_cancelled_transactions_cost_only_in_the_table(cluster, client):
    create(client, "failing")
    watcher, put = watch(cluster), {"TableName": "failing", "Item": order(1, 1)}
    failing = {**put, "Item": order(1, 2), "ConditionExpression": "attribute_exists(note)"}
    with pytest.raises(ClientError):
        client.put_item(**failing)
    with pytest.raises(ClientError):
        client.transact_write_items(TransactItems=[{"Put": put}, {"Put": failing}])
    assert [each.write_units for each in report_of(watcher).patterns] == [{"": 2}, {"": 8}]


def test_a_fault_in_measuring_does_not_reach_the_client(cluster, client, monkeypatch):
    create(client, "broken", indexes=False)
    watcher = watch(cluster)
    monkeypatch.setattr(table_accesses, "accesses_of", None)
    client.put_item(TableName="broken", Item=order(1, 1))
    assert report_of(watcher).observed.refused == 1


def test_only_admins_may_watch_and_the_plain_feed_measures_nothing():
    with Cluster(credentials=("key", "secret")) as cluster:
        with pytest.raises(AccessError):
            UsageWatcher(RouterClient(parse_endpoint(cluster.endpoint), {"AWS_ACCESS_KEY_ID": ""}))
        cluster._router_client().ask(request_feed.FeedPage, "GET", request_feed.PATH)
        with closing(cluster.client()) as client, pytest.raises(ClientError):
            client.scan(TableName="missing")
        assert UsageWatcher(cluster._router_client(), is_shared=False).first.next == 0


def test_watching_ends_with_ctrl_c_and_prices_apply(cluster, client, tmp_path):
    create(client, "watched", indexes=False)
    (prices := tmp_path / "prices.toml").write_text("[prices]\nmillion_writes = 0\n")
    words = [*ADVISE, "--endpoint", cluster.endpoint, "--json", "--strict", "--prices", prices]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert "Watching" in process.stderr.readline()
            client.put_item(TableName="watched", Item=order(1, 1))
        finally:
            process.send_signal(signal.SIGINT)
        report = json.loads(process.communicate(timeout=60)[0])
    assert (process.returncode, [each["name"] for each in report["patterns"]]) == (0, ["PutItem watched"])
    assert (report["bill"]["on_demand"], report["costs"][0]["size"] > 1_500) == (0, True)


SUITE = """
import uuid, boto3, pytest

def use(client):
    name = f"orders-{uuid.uuid4()}"
    client.create_table(
        TableName=name, BillingMode="PAY_PER_REQUEST", KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    )
    client.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 0.02, "MaxAttempts": 1000})
    client.scan(TableName=name)
    client.delete_table(TableName=name)

def test_with_the_environment():
    use(boto3.client("dynamodb"))

def test_with_a_fixture(trizone_cluster):
    use(trizone_cluster.client())
    trizone_cluster.reset()
    use(trizone_cluster.client())
    assert False
"""


@pytest.mark.slow
def test_a_suite_with_its_own_clusters_and_deleted_tables_keeps_its_failure(tmp_path):
    (tmp_path / "test_suite.py").write_text(SUITE)
    words = [*ADVISE, "--json", "--", sys.executable, "-m", "pytest", "-q"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, "1 failed, 1 passed" in done.stderr) == (1, True), done.stderr
    report = json.loads(done.stdout)
    assert [each["name"] for each in report["patterns"]] == ["Scan orders-*"]
    assert (report["observed"]["requests"], report["observed"]["missed"]) == (3, [])


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        (["--", "sh", "-c", "exit 7"], 7, "exit code 7. No item was read"),
        (["--", "sh", "-c", "kill $$"], 143, "exit code 143"),
        (["--", "true"], 1, "No item was read"),
        (["--", "./no-such-program"], 2, "cannot be started"),
        (["--seconds", "5", "--", "true"], 2, "no --seconds"),
        (["--prices", "/dev/null", "--", "true"], 2, "has no prices"),
        (["--prices", "no-such-file", "--", "true"], 2, "cannot be read"),
    ],
)
def test_commands_that_give_no_report(words, code, text, capsys):
    assert main(["design", "advise", *words]) == code
    assert text in capsys.readouterr().err
