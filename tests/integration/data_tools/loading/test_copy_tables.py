"""`trizone table copy` accepts every table that DynamoDB allows, and names what its copy lacks."""

import base64
import json
import time
from contextlib import closing
from pathlib import Path

import pytest

from tests.integration.data_tools.loading.copy_sides import INDEXED, Refusal, index, keys, on_calls, orders, strings
from tests.support.launching import running
from tests.support.waiting import eventually
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended

VIOLATIONS = [{"NULL": True}, {"N": "1"}, {"S": ""}, {"S": "x" * 2_049}, {"L": []}]


def describe_with(sides, **members):
    sides.source.after["DescribeTable"] = lambda response: response["Table"].update(members)


def create_with_violations(sides):
    items = orders(8)
    for item, value in zip(items, VIOLATIONS, strict=False):
        item["owner"] = value
    sides.source.create("orders", items)
    describe_with(sides, **INDEXED)
    return items


@pytest.mark.rotating
def test_items_that_predate_an_index_stay_in_the_table_and_out_of_the_index(sides):
    items = create_with_violations(sides)
    assert sides.copy() == 0
    assert "leaves them out as in the source: 5." in sides.err
    assert sides.destination.items() == items
    [described] = sides.destination.table()["GlobalSecondaryIndexes"]
    assert described["IndexStatus"] == "ACTIVE"
    assert [item["id"]["S"] for item in sides.destination.items(IndexName="owners")] == ["005", "006", "007"]
    assert (sides.copy("--append"), sides.err) == (0, "")


def test_an_existing_table_names_the_items_that_its_index_refuses(sides):
    items = create_with_violations(sides)
    sides.destination.create(**INDEXED)
    assert sides.copy() == 1
    assert 'cannot take the item {"id":{"S":"004"}}' in sides.err
    assert "which are missing: 5." in sides.err
    assert sides.destination.items() == items[5:]


@pytest.mark.slow
def test_a_vector_that_predates_its_index_is_copied(sides):
    items = [{"id": {"S": str(length)}, "v": {"L": [{"N": "1"}] * length}} for length in (2, 3)]
    sides.source.create("orders", items)
    space = {"VectorAttribute": {"AttributeName": "v"}, "Dimensions": 3, "DistanceFunction": "COSINE"}
    describe_with(sides, VectorIndexes=[{"IndexName": "near", "Projection": {"ProjectionType": "ALL"}, **space}])
    assert sides.copy() == 0
    assert sides.destination.items() == items
    assert sides.destination.table()["VectorIndexes"][0]["IndexStatus"] == "ACTIVE"


@pytest.mark.parametrize(("global_indexes", "code"), [(20, 0), (21, 1)])
@pytest.mark.slow
def test_all_indexes_are_copied_up_to_the_limit(sides, global_indexes, code):
    names = [f"key{each:02}" for each in range(global_indexes)]
    items = [item | {name: {"S": "v"} for name in names} for item in orders(3)]
    local = [index(f"local-{name}", "id", name) for name in names[:5]]
    types = strings("id", "owner", *names)
    sides.source.create(
        "orders", items, KeySchema=keys("id", "owner"), AttributeDefinitions=types[:7], LocalSecondaryIndexes=local
    )
    describe_with(sides, AttributeDefinitions=types, GlobalSecondaryIndexes=[index(name, name) for name in names])
    assert sides.copy() == code
    assert ("lacks the index key20: Subscriber limit exceeded" in sides.err) == bool(code)
    for name in (*names[:20], *(each["IndexName"] for each in local)):
        assert len(sides.destination.items(IndexName=name)) == 3


@pytest.mark.slow
def test_the_largest_items_are_copied(sides):
    room = 400 * 1_024 - len("id" + "00" + "v")
    values = [
        {"S": "\x01" * room},  # six times as long in JSON
        {"B": base64.b64encode(bytes(room)).decode()},
        {"L": [{"NULL": True}] * ((room - 3) // 2)},
    ]
    items = [{"id": {"S": f"{each:02}"}, "v": values[each % 3]} for each in range(12)]
    sides.source.create()
    for item in items:
        sides.source.client.call("PutItem", TableName="orders", Item=item)
    assert sides.copy() == 0
    assert sides.destination.items() == items


def test_deep_and_empty_values_are_copied(sides):
    deep = {"S": ""}
    for level in range(31):
        deep = {"L": [deep]} if level % 2 else {"M": {"m": deep}}
    empty = {"s": {"S": ""}, "b": {"B": ""}, "l": {"L": []}, "m": {"M": {}}, "ss": {"SS": [""]}, "bs": {"BS": [""]}}
    items = [{"id": {"S": "a" * 2_048}, "deep": deep}, {"id": {"S": "b"}, **empty}]
    sides.source.create("orders", items)
    assert sides.copy() == 0
    assert sides.destination.items() == items


def test_ceilings_follow_the_items_so_that_they_do_not_throttle_them(sides):
    ceilings = {"OnDemandThroughput": {"MaxReadRequestUnits": 2, "MaxWriteRequestUnits": 1}}
    indexed = INDEXED | {"GlobalSecondaryIndexes": [index("owners", "owner") | ceilings]}
    sides.source.create("orders", orders(3), **ceilings, **indexed, TableClass="STANDARD_INFREQUENT_ACCESS")
    seen = []
    sides.destination.before["BatchWriteItem"] = lambda _: seen.append(sides.destination.table())
    assert (sides.copy(), sides.err) == (0, "")
    assert "OnDemandThroughput" not in seen[0]
    table = sides.destination.table()
    for owner in (table, *table["GlobalSecondaryIndexes"]):
        assert owner["OnDemandThroughput"] == ceilings["OnDemandThroughput"]
    assert table["TableClassSummary"]["TableClass"] == "STANDARD_INFREQUENT_ACCESS"


def test_expired_items_are_copied_and_counted(sides):
    ends = [int(time.time()) - 86_400, int(time.time()) + 86_400, 1]  # DynamoDB ignores a time as old as the last
    sides.source.create("orders", [item | {"ends": {"N": str(end)}} for item, end in zip(orders(3), ends, strict=True)])
    lifetime = {"TimeToLiveStatus": "ENABLED", "AttributeName": "ends"}
    sides.source.after["DescribeTimeToLive"] = lambda response: response.update(TimeToLiveDescription=lifetime)
    assert sides.copy() == 0
    assert "Copied 3 items" in sides.out
    assert "its time to live will delete: 1." in sides.err


@pytest.mark.rotating
@pytest.mark.parametrize("command", ["copy", "import"])
def test_settings_that_a_new_table_does_not_get_are_named(sides, command):
    warm = {"WarmThroughput": {"ReadUnitsPerSecond": 12_000, "WriteUnitsPerSecond": 9_000, "Status": "ACTIVE"}}
    settings = warm | {
        "GlobalSecondaryIndexes": [index("owners", "owner") | warm],
        "DeletionProtectionEnabled": True,
        "SSEDescription": {"Status": "ENABLED", "SSEType": "KMS", "KMSMasterKeyArn": "arn:aws:kms:a:1:key/1"},
        "GlobalTableVersion": "2019.11.21",
        "MultiRegionConsistency": "STRONG",
        "Replicas": [{"RegionName": "eu-west-1", "ReplicaStatus": "ACTIVE"}],
    }
    sides.source.create("orders", orders(1), **INDEXED)
    describe_with(sides, **settings)
    Path("table.json").write_text(json.dumps({"Table": sides.source.table() | settings}))
    words = sides.words if command == "copy" else ["table", "import", "table.json", sides.destination.url]
    assert sides.run(*words) == 0
    assert sides.err == (
        "The table orders does not get these settings of its schema: warm throughput, the warm throughput of the index "
        "owners, deletion protection, the KMS key, replicas.\n"
    )


@pytest.mark.parametrize(("table_units", "index_units"), [(5, 5), (0, 0)])
@pytest.mark.extended_once
def test_a_source_that_is_being_updated_is_copied_as_it_will_be(sides, table_units, index_units):
    def units(count):
        return {"ProvisionedThroughput": {"ReadCapacityUnits": count, "WriteCapacityUnits": count}}

    sides.source.create("orders", orders(2))
    describe_with(
        sides,
        TableStatus="UPDATING",
        BillingModeSummary={"BillingMode": "PROVISIONED"},
        AttributeDefinitions=strings("id", "owner", "old", "older"),
        GlobalSecondaryIndexes=[
            index("owners", "owner") | units(0) | {"IndexStatus": "CREATING", "Backfilling": True},
            index("old", "old") | {"IndexStatus": "DELETING"},
        ],
        **units(table_units),
    )
    assert sides.copy() == 0
    [copied] = sides.destination.table()["GlobalSecondaryIndexes"]
    assert (copied["IndexName"], copied["ProvisionedThroughput"]["ReadCapacityUnits"]) == ("owners", index_units)


def test_a_source_that_is_being_created_is_awaited(sides):
    def show_creating(response):
        if sides.source.count("DescribeTable") == 1:
            response["Table"] = {"TableStatus": "CREATING"}

    sides.source.create("orders", orders(2))
    sides.source.after["DescribeTable"] = show_creating
    assert sides.copy() == 0
    assert sides.destination.items() == orders(2)


@pytest.mark.parametrize(("status", "code"), [("DELETING", 0), ("INACCESSIBLE_ENCRYPTION_CREDENTIALS", 1)])
@pytest.mark.extended_once
def test_a_table_that_cannot_be_read_does_not_stop_the_others(sides, status, code):
    def show_status(response):
        if response["Table"]["TableName"] == "gone":
            response["Table"] = {"TableStatus": status}

    sides.source.create("gone")
    sides.source.create("orders", orders(2))
    sides.source.after["DescribeTable"] = show_status
    assert sides.copy("gone") == 1
    assert sides.copy() == code
    assert f"gone is skipped, because its status is {status}" in sides.err
    assert sides.destination.names() == ["orders"]


def test_a_time_to_live_that_the_source_withholds_is_missing(sides):
    sides.source.create("orders", orders(2))
    sides.source.before["DescribeTimeToLive"] = on_calls([1], Refusal("AccessDeniedException"))
    assert (sides.copy(), "time to live of orders" in sides.err, sides.destination.items()) == (1, True, orders(2))


def test_two_spellings_of_one_key_are_named(sides):
    def add_twin(response):
        response["Items"].append({"id": {"N": "1.0"}})

    sides.source.create(
        "orders", [{"id": {"N": "1"}}], AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "N"}]
    )
    sides.source.after["Scan"] = add_twin
    assert (sides.copy(), '{"id":{"N":"1.0"}}' in sides.err) == (1, True)


def test_an_arn_of_another_account_names_the_source(sides):
    def take_arn(request):
        request["TableName"] = "other" if ":2222" in request["TableName"] else "orders"

    sides.source.create("orders", orders(2))
    sides.source.create("other")
    sides.source.before = dict.fromkeys(("DescribeTable", "DescribeTimeToLive", "Scan"), take_arn)
    arn = "arn:aws:dynamodb:eu-west-1:111111111111:table/orders"
    assert sides.copy(arn, arn.replace("1111", "2222")) == 2
    assert "have one name" in sides.err
    assert sides.copy(arn, "orders") == 0
    assert sides.destination.items() == orders(2)
    assert sides.source.count("Scan") == 1


@pytest.mark.rotating
def test_a_copy_that_loses_the_permission_to_add_its_indexes_does_so_later(sides):
    sides.source.create("orders", orders(2), **INDEXED)
    sides.destination.before["UpdateTable"] = on_calls([2], Refusal("AccessDeniedException"))  # the first only asks
    assert sides.copy() == 1
    assert sides.copy() == 0
    assert (sides.source.count("Scan"), len(sides.destination.items(IndexName="owners"))) == (1, 2)


@pytest.mark.slow
def test_a_copy_needs_no_permission_to_update_or_to_describe_the_time_to_live(sides, monkeypatch):
    ceilings = {"OnDemandThroughput": {"MaxWriteRequestUnits": 500}}
    sides.source.create("orders", orders(3), **INDEXED, **ceilings)
    lifetime = {"Enabled": True, "AttributeName": "ends"}
    sides.source.client.call("UpdateTimeToLive", TableName="orders", TimeToLiveSpecification=lifetime)
    actions = ["CreateTable", "DescribeTable", "Scan", "BatchWriteItem", "UpdateTimeToLive"]
    statement = {"Effect": "Allow", "Action": [f"dynamodb:{each}" for each in actions], "Resource": "*"}
    Path("policy.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    with running("--data", "data", "--port", "0", "--auth", "enforce") as up:
        endpoint = up.endpoint()
        assert sides.run("user", "create", "app", "--json") == 0
        user = json.loads(sides.out)
        assert sides.run("user", "policy", "put", "app", "only", "policy.json") == 0
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", user["access_key"])
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", user["secret"])
        with closing(RouterClient(parse_endpoint(endpoint))) as client:
            eventually(lambda: sides.run("table", "copy", "--from", sides.source.url, "--endpoint", endpoint) == 0)
            assert "tag" not in sides.err
            assert client.call("Scan", TableName="orders")["Count"] == 3
            table = client.call("DescribeTable", TableName="orders")["Table"]
    assert [each["IndexName"] for each in table["GlobalSecondaryIndexes"]] == ["owners"]
    assert table["OnDemandThroughput"]["MaxWriteRequestUnits"] == 500
