"""What the request feed says of each request, and to whom."""

import json
import logging
import re
from contextlib import closing, suppress

import msgspec
import pytest

from tests.integration.console.samples import key, new_table
from tests.integration.threaded_services import ThreadedServices
from trizone import Cluster
from trizone.cli.requests import Watcher
from trizone.cluster.monitoring import traffic, usage_feed
from trizone.cluster.monitoring.kept_requests import KeptQuery
from trizone.cluster.security.credentials import KnownKey
from trizone.console.model import forms
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError
from trizone.errors import AccessError
from trizone.router import gateway
from trizone.toolkit.client.kept_records import kept_requests
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

TABLES = "arn:aws:dynamodb:*:*:table/"


def rule(effect, action, resource="*", **condition):
    return {"Effect": effect, "Action": action, "Resource": resource} | ({"Condition": condition} if condition else {})


def limited(effect, name):
    return rule(effect, "dynamodb:*", **{"ForAllValues:StringEquals": {name: ["mine"]}})


WATCH, READ = rule("Allow", "trizone:WatchRequests"), rule("Allow", "dynamodb:*")
READERS = {
    "everything": ([READ], "one two"),
    "nothing": ([], ""),
    "onetable": ([rule("Allow", "dynamodb:Scan", TABLES + "one")], "one"),
    "indexonly": ([rule("Allow", "dynamodb:Scan", TABLES + "one/index/*")], ""),
    "knownkeys": ([rule("Allow", ["dynamodb:GetItem", "dynamodb:PutItem"])], ""),
    "ownkeys": ([limited("Allow", "dynamodb:LeadingKeys")], ""),
    "ownattributes": ([limited("Allow", "dynamodb:Attributes")], ""),
    "deniedkeys": ([READ, rule("Deny", "*", **{"ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": "x"}})], ""),
    "deniedget": ([READ, rule("Deny", "dynamodb:GetItem", TABLES + "two")], "one"),
    "deniedindex": ([READ, rule("Deny", "dynamodb:Query", TABLES + "one/index/inverse")], "two"),
    "deniedsearch": ([READ, rule("Deny", "dynamodb:SearchVectors", TABLES + "one/index/*")], "two"),
    "deniedwrites": ([READ, rule("Deny", "dynamodb:PutItem")], "one two"),
    "deniedbytable": ([READ], "two"),
    "bytag": ([rule("Allow", "dynamodb:Scan", StringEquals={"aws:ResourceTag/team": "a"})], "one"),
    "elsewhere": ([rule("Allow", "dynamodb:Scan", IpAddress={"aws:SourceIp": "192.0.2.0/24"})], ""),
}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def values(**texts):
    return {"ExpressionAttributeValues": {f":{name}": {"S": text} for name, text in texts.items()}}


@pytest.fixture(scope="module")
def client_of():
    users = [User(name, 0, policies={"p": policy(WATCH, *rules)}) for name, (rules, _) in READERS.items()]
    users += [User("root", 0, admin=True), User("outsider", 0, policies={"p": policy(READ)})]
    cluster = ThreadedServices()
    cluster.services._known_keys = [KnownKey(user, user.name, "secret") for user in users]
    with cluster:
        endpoint = parse_endpoint(f"http://{cluster.services.router.address}")
        variables = {"AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1", "AWS_SESSION_TOKEN": ""}
        yield lambda name: RouterClient(endpoint, variables | {"AWS_ACCESS_KEY_ID": name})


@pytest.fixture(scope="module")
def api(client_of):
    index = {"IndexName": "inverse", "KeySchema": [{"AttributeName": "sk", "KeyType": "HASH"}]}
    deny = rule("Deny", "dynamodb:Scan", StringEquals={"aws:username": "deniedbytable"}) | {"Principal": "*"}
    request = forms.new_table("one", "", "pk", "S", "sk", "N").request | {
        "GlobalSecondaryIndexes": [index | {"Projection": {"ProjectionType": "KEYS_ONLY"}}],
        "Tags": [{"Key": "team", "Value": "a"}],
        "ResourcePolicy": policy(deny),
    }
    with closing(client_of("root")) as client:
        client.create_and_wait(request)
        new_table(client, "two")
        yield client


def send_secrets(api):
    """Send the value secret-TABLE to both tables, in each way that a request can hold one."""
    puts = {name: {"Item": key(f"secret-{name}")} for name in ("one", "two")}
    selects = [{"Statement": f"SELECT * FROM {name} WHERE pk = 'secret-{name}' AND sk = 0"} for name in puts]
    api.call("BatchWriteItem", RequestItems={name: [{"PutRequest": put}] for name, put in puts.items()})
    api.call("TransactWriteItems", TransactItems=[{"Put": put | {"TableName": name}} for name, put in puts.items()])
    api.call("BatchExecuteStatement", Statements=[*selects, {"Statement": "SELEC 'secret-one secret-two'"}])
    for name in puts:
        api.call("Scan", TableName=name, FilterExpression="a = :a", **values(a=f"secret-{name}"))
        with suppress(ApiError):
            api.call("PutItem", TableName=name, Item={"pk": f"secret-{name}"})


@pytest.mark.parametrize(
    ("operation", "request_", "source", "shape", "expression"),
    [
        ("GetItem", {"Key": key("a"), "AttributesToGet": ["x", "y"]}, "one", "only x, y", "only x, y"),
        (
            "UpdateItem",
            {"Key": key("a"), "UpdateExpression": "SET x = if_not_exists(x, :a) REMOVE y", **values(a="b")},
            "one",
            "set x = if_not_exists(x, ?), remove y",
            'set x = if_not_exists(x, "b"), remove y',
        ),
        (
            "Scan",
            {"IndexName": "inverse", "FilterExpression": "pk IN (:a, :b)", **values(a="a", b="b")},
            "one/inverse",
            "filter pk in (?)",
            'filter pk in ("a", "b")',
        ),
        (
            "ExecuteStatement",
            {"Statement": "SELECT * FROM one.inverse WHERE sk = 7"},
            "one/inverse",
            "Select: sk = ?",
            "Select: sk = 7",
        ),
        (
            "ExecuteStatement",
            {"Statement": "INSERT INTO one VALUE {'pk': ?, 'sk': 1}", "Parameters": [{"S": "new"}]},
            "one",
            "Insert",
            'Insert: {"pk": "new", "sk": 1}',
        ),
    ],
)
def test_a_record_has_the_expressions_and_the_units_of_the_response(
    api, operation, request_, source, shape, expression
):
    watcher, table = Watcher(api), {} if "Statement" in request_ else {"TableName": "one"}
    response = api.call(operation, request_ | table, ReturnConsumedCapacity="TOTAL")
    ((part,),) = (each.parts for each in watcher.poll())
    assert (part.source, part.shape, part.expression, part.is_scan) == (source, shape, expression, operation == "Scan")
    assert part.read_units + part.write_units == response["ConsumedCapacity"]["CapacityUnits"]


def test_a_batch_of_the_largest_items_has_a_small_record(api):
    new_table(api, "large")
    watcher, puts = Watcher(api), [{"Item": key("k" * 2_000, at) | {"v": {"S": "x" * 400_000}}} for at in range(25)]
    api.call("BatchWriteItem", RequestItems={"large": [{"PutRequest": each} for each in puts]})
    (record,) = watcher.poll()
    assert (record.parts[0].members, record.parts[0].write_units) == (25, 25 * 393)
    assert len(msgspec.json.encode(record)) < 2_000


@pytest.mark.parametrize("user", READERS)
def test_a_watcher_sees_the_values_of_only_the_tables_that_they_may_read_whole(api, client_of, user, caplog):
    caplog.set_level(logging.DEBUG, "trizone")
    watcher = Watcher(client_of(user))
    send_secrets(api)
    for name in ("one", "two"):
        with pytest.raises(ApiError, match="secret"):  # the message quotes the value
            api.call("GetItem", TableName=name, Key=key("a", f"secret-{name}"))
    records = watcher.poll()
    assert len(records) == 9
    assert [name for name in ("one", "two") if f"secret-{name}" in str(records)] == READERS[user][1].split()
    assert "secret-" not in str([vars(each) for each in caplog.records])


def test_a_new_table_of_the_same_name_does_not_reveal_the_old_ones_values(api, client_of):
    watcher = Watcher(client_of("everything"))
    new_table(api, "again", [key("secret")])
    api.call("DeleteTable", TableName="again")
    new_table(api, "again", [key("public")])
    assert [part.keys for each in watcher.poll() for part in each.parts] == [(), ('pk = "public", sk = 0',)]


def test_watching_needs_its_permission_which_opens_no_other_route(client_of):
    with pytest.raises(AccessError):
        Watcher(client_of("outsider"))
    for path in (usage_feed.PATH, traffic.PATH):
        with pytest.raises(AccessError):
            client_of("everything").ask(dict, "GET", path)


def test_nothing_is_tapped_without_a_watcher_and_no_value_is_kept_without_the_setting(monkeypatch):
    with (
        Cluster(settings={"capture_values": False}, lazy_partitions=False) as cluster,
        closing(RouterClient(parse_endpoint(cluster.endpoint))) as api,
    ):
        with monkeypatch.context() as patch:
            patch.delattr(gateway, "CallTap")
            for name in ("one", "two"):
                new_table(api, name, [key("a")])
        watcher = Watcher(api)
        send_secrets(api)
        records = str(watcher.poll())
    assert "Select: pk = ? and sk = ?" in records
    assert "secret" not in records


def test_an_injected_error_and_its_retry_are_marked(trizone_cluster, trizone_client):
    with closing(RouterClient(parse_endpoint(trizone_cluster.endpoint))) as api:
        new_table(api, "one")
    watcher, totals = Watcher(api), trizone_cluster._services.router.requests.item_totals
    before = totals()
    trizone_cluster.faults.add("throttle", next=1)
    trizone_client.put_item(TableName="one", Item=key("a"))
    seen = [(each.status, each.attempt, each.faults, each.parts[0].write_units) for each in watcher.poll()]
    assert seen == [(400, 1, ("throttle",), 0), (200, 2, (), 1)]
    trizone_client.list_tables()
    server, throttled, other, *latencies = (new - old for new, old in zip(totals(), before, strict=True))
    assert (server, throttled, other, sum(latencies)) == (0, 1, 0, 2)


def test_kept_requests_follow_the_rules_of_the_feed(client_of, api):
    with pytest.raises(ApiError):
        api.call("PutItem", TableName="one", Item=key("secret"), ConditionExpression="attribute_exists(absent)")
    query = KeptQuery(table="one", errors=True, limit=1)
    (whole,), problems = kept_requests([client_of("onetable")], query)
    assert (whole.user, whole.error, problems) == ("root", "ConditionalCheckFailedException", [])
    assert ("secret" in whole.parts[0].keys[0], whole.nodes[-1].outcome) == (True, "answered with an error")
    (hidden,), _ = kept_requests([client_of("nothing")], query)
    assert (hidden.request_id, hidden.nodes, hidden.message) == (whole.request_id, whole.nodes, "")
    assert not re.search("secret|absent", f"{hidden} {whole.without_data()}")
    with pytest.raises(AccessError):
        kept_requests([client_of("outsider")], query)
