"""What users of other local triggers complain about: calls that stop, get lost, repeat or ignore their options."""

import os
import signal
import threading
import time
from base64 import b64decode
from contextlib import closing, suppress
from uuid import uuid4

import boto3
import pytest

from tests.integration.api.streams import arn_of, shards_of
from tests.integration.backups.transfers import ended
from tests.integration.operator_tools.launcher.calls import connect
from tests.integration.regions.calls import EAST, WEST, global_table
from tests.integration.threaded_services import ThreadedServices, client_of
from tests.support.invoke_server import InvokeServer, keys_of
from tests.support.launching import is_alive, pids_of, running
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.api import mapping_options as options
from trizone.router.triggers import invoke
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended

STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
ONLY_KEPT = {"Filters": [{"Pattern": '{"dynamodb": {"Keys": {"sk": {"S": [{"prefix": "kept"}]}}}}'}]}


@pytest.fixture(scope="module")
def server():
    with InvokeServer() as started:
        yield started


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    return tmp_path_factory.mktemp("archive")


@pytest.fixture(scope="module")
def cluster(server, archive):
    with Cluster(
        settings={"lambda_endpoint": server.url, "ttl_sweep_interval": 0.2, "archive": archive.as_uri()},
        lazy_partitions=False,
    ) as it:
        yield it


@pytest.fixture(scope="module")
def client(cluster):
    return cluster.client()


@pytest.fixture
def table(client):
    return create(client)


def lambda_at(endpoint):
    return boto3.client("lambda", EAST, endpoint_url=endpoint, aws_access_key_id="any", aws_secret_access_key="any")


class Trigger:
    """A function of the server, and its mapping."""

    def __init__(self, server, client, table, function=lambda _: None, name="", **members):
        self.server, self.name, self.endpoint = server, name or uuid4().hex, client.meta.endpoint_url
        server.functions[self.name] = function
        self.api = lambda_at(self.endpoint)
        members = {"StartingPosition": "TRIM_HORIZON", "EventSourceArn": arn_of(client, table), **members}
        self.uuid = self.api.create_event_source_mapping(FunctionName=self.name, **members)["UUID"]

    def keys_until(self, last):
        return self.server.keys_until(self.name, last)

    def records(self):
        return self.server.handled[self.name]

    def calls(self):
        return ["".join(keys_of(event)) for event in self.server.events[self.name]]

    def result(self):
        return self.api.get_event_source_mapping(UUID=self.uuid)["LastProcessingResult"]

    def status(self):
        with closing(RouterClient(parse_endpoint(self.endpoint))) as router:
            return MappingClient(router).status(self.uuid)

    def failures(self):
        with closing(RouterClient(parse_endpoint(self.endpoint))) as router:
            return list(MappingClient(router).failures(self.uuid))

    def caught_up(self):
        eventually(lambda: self.status()["LagSeconds"] == 0)


def create(client, name=""):
    return client.create_table(
        TableName=name or uuid4().hex,
        AttributeDefinitions=[{"AttributeName": each, "AttributeType": "S"} for each in ("pk", "sk")],
        KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
        BillingMode="PAY_PER_REQUEST",
        StreamSpecification=STREAM,
    )["TableDescription"]["TableName"]


def key(name):
    """All items share a partition key, and so a shard and an order."""
    return {"pk": {"S": "one"}, "sk": {"S": name}}


def put(client, table, names, **attributes):
    for name in names:
        client.put_item(TableName=table, Item=key(name) | attributes)


def raising_on(poison):
    def function(event):
        if set(poison) & set(keys_of(event)):
            raise ValueError("poison")

    return function


# --- calls stop silently ---


@pytest.mark.slow
def test_calls_go_on_through_kills_splits_and_rollovers(server):
    with Cluster(settings={"lambda_endpoint": server.url, "stream_shard_seconds": 1}) as cluster:
        client, versions = cluster.client(), []
        table = create(client)
        trigger = Trigger(server, client, table, BatchSize=5, ParallelizationFactor=2)

        def write():
            versions.append(str(len(versions)))
            for name in "abcdef":
                put(client, table, [name], pk={"S": name}, version={"N": versions[-1]})

        for node in cluster.nodes:
            write()
            cluster.kill(node)
            write()
            cluster.restart(node)
            cluster.split(table)
        streams, arn = cluster.client("dynamodbstreams"), arn_of(client, table)
        count = len(shards_of(streams, arn))
        eventually(lambda: write() or len(shards_of(streams, arn)) > count)
        write()
        trigger.caught_up()
        images = [record["dynamodb"]["NewImage"] for record in trigger.records()]
        for name in "abcdef":
            assert list(dict.fromkeys(each["version"]["N"] for each in images if each["pk"]["S"] == name)) == versions


def test_a_failing_function_shows_its_lag_and_error_and_loses_nothing(server, client, table):
    trigger = Trigger(server, client, table, raising_on("a"))
    put(client, table, "ab")
    eventually(lambda: trigger.result() == "PROBLEM: Function call failed")
    status = trigger.status()
    assert (status["LastError"], status["OwnerIsAlive"], status["RecordsHandled"]) == ("ValueError: poison", True, 0)
    assert status["LagSeconds"] > 0
    server.functions[trigger.name] = lambda _: None
    assert trigger.keys_until("b") == ["a", "b"]
    eventually(lambda: (trigger.result(), trigger.status()["RecordsHandled"]) == ("OK", 2))


def test_a_missing_function_uses_up_no_attempts(server, client, table):
    trigger = Trigger(server, client, table, None, MaximumRetryAttempts=0)
    put(client, table, "a")
    eventually(lambda: len(trigger.calls()) > 2)
    assert "404: ResourceNotFoundException" in trigger.status()["LastError"]
    server.functions[trigger.name] = lambda _: None
    assert (trigger.keys_until("a"), trigger.failures()) == (["a"], [])


def test_a_function_that_hangs_holds_up_no_other_and_times_out(server, client, table, monkeypatch):
    released = threading.Event()
    hanging = Trigger(server, client, table, lambda _: released.wait(60))
    try:
        put(client, table, "a")
        eventually(hanging.calls)
        put(client, table, "b")
        assert Trigger(server, client, table).keys_until("b") == ["a", "b"]
        assert hanging.calls() == ["a"]
        monkeypatch.setattr(invoke, "CALL_TIMEOUT_S", 0.05)
        (failure,) = eventually(
            Trigger(server, client, table, lambda _: released.wait(60), MaximumRetryAttempts=0).failures
        )
        assert "did not answer" in failure["error"]
    finally:
        released.set()


def test_an_endpoint_that_is_a_router_is_reported(server, cluster):
    with Cluster(settings={"lambda_endpoint": cluster.endpoint}) as other:
        client = other.client()
        trigger = Trigger(server, client, table := create(client), MaximumRetryAttempts=0)
        put(client, table, "a")
        assert "lambda_endpoint must name another server" in eventually(lambda: trigger.status()["LastError"])
        assert trigger.failures() == []


def test_calls_go_on_without_auto_admin_and_without_a_zone(server):
    with ThreadedServices(router_settings={"lambda_endpoint": server.url}) as site:
        trigger = Trigger(server, site.client, table := create(site.client))
        put(site.client, table, "a")
        trigger.caught_up()
        site.run(site.services.auto_admin.stop())
        put(site.client, table, "b")
        assert trigger.keys_until("b") == ["a", "b"]
        site.run(site.services.kill("us-east-1a-1"))
        put(site.client, table, "c")
        assert trigger.keys_until("c") == ["a", "b", "c"]
        assert client_of(site.services.router, "lambda").list_event_source_mappings()["EventSourceMappings"]


# --- two mappings lose calls; a recreated table fires old mappings ---


def test_each_of_two_mappings_gets_every_record(server, client, table):
    first, second = Trigger(server, client, table, BatchSize=1), Trigger(server, client, table, name="two:$LATEST")
    put(client, table, "abcdef")
    assert first.keys_until("f") == second.keys_until("f") == list("abcdef")


def test_a_recreated_table_fires_only_its_own_mappings(server, client, table):
    old = Trigger(server, client, table)
    put(client, table, "a")
    client.delete_table(TableName=table)
    eventually(lambda: table not in client.list_tables()["TableNames"])
    new = Trigger(server, client, create(client, name=table))
    put(client, table, "b")
    assert new.keys_until("b") == ["b"]
    old.caught_up()
    assert old.keys_until("a") == ["a"]


def test_a_deleted_mapping_closes_its_connections():
    with InvokeServer() as server, Cluster(settings={"lambda_endpoint": server.url}) as cluster:
        client = cluster.client()
        trigger = Trigger(server, client, table := create(client))
        put(client, table, "a")
        trigger.caught_up()
        assert server.connections
        trigger.api.delete_event_source_mapping(UUID=trigger.uuid)
        eventually(lambda: not server.connections)


# --- a restart loses the stream or replays it ---


@pytest.mark.slow
@pytest.mark.timeout(180)
@pytest.mark.parametrize("crash", [False, True])
def test_a_restart_neither_loses_nor_replays(server, tmp_path, crash):
    arguments = ("--data", str(tmp_path), "--port", "0", "--set", f"lambda_endpoint={server.url}")
    with running(*arguments) as up:
        client = connect(up.endpoint())
        table = create(client)
        client.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 0.05, "MaxAttempts": 600})
        plain, filtered = Trigger(server, client, table), Trigger(server, client, table, FilterCriteria=ONLY_KEPT)
        put(client, table, ["kept 1"])
        filtered.keys_until("kept 1")
        put(client, table, ["dropped"])
        plain.caught_up()
        filtered.caught_up()
        # If its checkpoint were before the dropped record, this would deliver that after the restart.
        filtered.api.update_event_source_mapping(UUID=filtered.uuid, Enabled=False, FilterCriteria={})
        eventually(lambda: not filtered.status()["Owner"])
        server.functions[plain.name] = None
        put(client, table, ["waiting"])
        if crash:
            pids = pids_of(tmp_path).values()
            up.stop(signal.SIGKILL)
            kill_all(pids)
    server.functions[plain.name] = lambda _: None
    with running(*arguments) as up:
        client = connect(up.endpoint())
        lambda_at(client.meta.endpoint_url).update_event_source_mapping(UUID=filtered.uuid, Enabled=True)
        put(client, table, ["kept 2"])
        assert plain.keys_until("kept 2") == ["kept 1", "dropped", "waiting", "kept 2"]
        assert filtered.keys_until("kept 2") == ["kept 1", "waiting", "kept 2"]


def kill_all(pids):
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    eventually(lambda: not any(map(is_alive, pids)))


# --- filters or retry limits are ignored ---


def test_starting_position_and_batch_size(server, client, table):
    put(client, table, "abcde")
    oldest = Trigger(server, client, table, BatchSize=2)
    latest = Trigger(server, client, table, StartingPosition="LATEST")
    oldest.keys_until("e")
    put(client, table, "f")
    assert (latest.keys_until("f"), oldest.keys_until("f") and oldest.calls()) == (["f"], ["ab", "cd", "e", "f"])


def test_a_batching_window_waits_for_a_full_batch(server, client, table):
    trigger = Trigger(server, client, table, BatchSize=3, MaximumBatchingWindowInSeconds=300)
    eventually(lambda: trigger.status()["OwnerIsAlive"])
    put(client, table, "abcdef")
    trigger.keys_until("f")
    assert trigger.calls() == ["abc", "def"]


def test_filters_can_be_changed(server, client, table):
    trigger = Trigger(server, client, table, FilterCriteria=ONLY_KEPT)
    put(client, table, ["a", "kept", "b"])
    trigger.caught_up()
    trigger.api.update_event_source_mapping(UUID=trigger.uuid, Enabled=False)
    eventually(lambda: not trigger.status()["Owner"])
    put(client, table, "c")
    trigger.api.update_event_source_mapping(UUID=trigger.uuid, Enabled=True, FilterCriteria={})
    assert trigger.keys_until("c") == ["kept", "c"]


def test_a_changed_function_goes_on_from_the_checkpoint(server, client, table):
    trigger = Trigger(server, client, table, raising_on("b"), BatchSize=1)
    put(client, table, "ab")
    eventually(lambda: "b" in trigger.calls())
    server.functions["repaired"] = lambda _: None
    trigger.api.update_event_source_mapping(UUID=trigger.uuid, FunctionName="repaired")
    assert server.keys_until("repaired", "b") == ["b"]


def test_retries_end_and_leave_failure_records_in_pages(server, client, table, monkeypatch):
    monkeypatch.setattr("trizone.router.apis.lambda_.handlers.PAGE_MAX", 2)
    put(client, table, "abcd")
    queue = {"OnFailure": {"Destination": "arn:aws:sqs:us-east-1:000000000000:dead"}}
    members = {"BatchSize": 1, "MaximumRetryAttempts": 1, "DestinationConfig": queue}
    trigger = Trigger(server, client, table, raising_on("abc"), **members)
    assert (trigger.keys_until("d"), "".join(trigger.calls())) == (["d"], "aabbccd")
    failed = [event["Records"][0]["dynamodb"]["SequenceNumber"] for event in server.events[trigger.name][:6:2]]
    assert [each["DDBStreamBatchInfo"]["startSequenceNumber"] for each in trigger.failures()] == failed[::-1]
    assert trigger.failures()[0]["requestContext"]["approximateInvokeCount"] == 2
    assert trigger.status()["RecordsDropped"] == 3
    assert "sends nothing" in trigger.api.get_event_source_mapping(UUID=trigger.uuid)["StateTransitionReason"]


def test_bisecting_drops_only_the_bad_record(server, client, table):
    put(client, table, "abcd")
    trigger = Trigger(server, client, table, raising_on("c"), BisectBatchOnFunctionError=True, MaximumRetryAttempts=0)
    assert (trigger.keys_until("d"), trigger.calls()) == (["a", "b", "d"], ["abcd", "ab", "cd", "c", "d"])


def test_a_partial_response_repeats_from_the_failed_record(server, client, table):
    def function(event):
        return {
            "batchItemFailures": [{"itemIdentifier": r["dynamodb"]["SequenceNumber"]} for r in event["Records"][2:]]
        }

    put(client, table, "abc")
    trigger = Trigger(server, client, table, function, FunctionResponseTypes=["ReportBatchItemFailures"])
    trigger.caught_up()
    assert trigger.calls() == ["abc", "c"]


def test_old_records_are_dropped(server, client, table, monkeypatch):
    monkeypatch.setattr(options, "RECORD_AGE_MIN_S", 1)
    trigger = Trigger(server, client, table, raising_on("a"), MaximumRecordAgeInSeconds=1)
    put(client, table, "a")
    assert eventually(trigger.failures)[0]["requestContext"]["condition"] == "RecordAgeExceeded"


def test_parallel_calls_overlap(server, client, table):
    together, names = threading.Barrier(2), [f"item {number}" for number in range(20)]
    put(client, table, names)
    trigger = Trigger(server, client, table, lambda _: together.wait(20), ParallelizationFactor=2)
    trigger.caught_up()
    assert (len(trigger.calls()), sorted(server.keys(trigger.name))) == (2, sorted(names))


def test_a_tumbling_window_passes_its_state_to_a_last_call(server, client, table):
    def function(event):
        return {"state": {"count": event["state"].get("count", 0) + len(event["Records"])}}

    put(client, table, "abcde")
    trigger = Trigger(server, client, table, function, BatchSize=2, TumblingWindowInSeconds=1)
    trigger.caught_up()
    assert sum(each["state"]["count"] for each in server.events[trigger.name] if each["isFinalInvokeForWindow"]) == 5


# --- some writes fire nothing; binary values change ---


def test_every_write_path_fires(server, client, table, archive):
    trigger = Trigger(server, client, table)
    put(client, table, ["put"])
    value = {":v": {"N": "1"}}
    client.update_item(TableName=table, Key=key("put"), UpdateExpression="SET v = :v", ExpressionAttributeValues=value)
    client.delete_item(TableName=table, Key=key("put"))
    client.batch_write_item(RequestItems={table: [{"PutRequest": {"Item": key("batch")}}]})
    client.transact_write_items(TransactItems=[{"Put": {"TableName": table, "Item": key("transaction")}}])
    insert = f"INSERT INTO \"{table}\" VALUE {{'pk': 'one', 'sk': ?}}"
    client.execute_statement(Statement=insert, Parameters=[{"S": "statement"}])
    client.batch_execute_statement(Statements=[{"Statement": insert, "Parameters": [{"S": "statements"}]}])
    client.execute_transaction(TransactStatements=[{"Statement": insert, "Parameters": [{"S": "all or none"}]}])
    (bucket := archive / "buckets" / "files").mkdir(parents=True)
    (bucket / "in").write_text('{"Item": {"pk": {"S": "one"}, "sk": {"S": "imported"}}}\n')
    source = {"S3Bucket": "files", "S3KeyPrefix": "in", "InputFormat": "DYNAMODB_JSON"}
    output = {"S3Bucket": "files", "S3KeyPrefix": "out", "OutputType": ["ERROR"]}
    ended(
        client, client.start_bulk_put_items(TableName=table, InputS3Configuration=source, OutputS3Configuration=output)
    )
    client.update_time_to_live(TableName=table, TimeToLiveSpecification={"Enabled": True, "AttributeName": "until"})
    put(client, table, ["expiring"], until={"N": str(int(time.time()) - 60)})
    eventually(lambda: server.keys(trigger.name).count("expiring") == 2)
    inserted = ("batch", "transaction", "statement", "statements", "all or none", "imported", "expiring")
    assert list(zip(server.keys(trigger.name), [each["eventName"] for each in trigger.records()], strict=True)) == [
        *(("put", "INSERT"), ("put", "MODIFY"), ("put", "REMOVE")),
        *((name, "INSERT") for name in inserted),
        ("expiring", "REMOVE"),
    ]
    assert trigger.records()[-1]["userIdentity"] == {"type": "Service", "principalId": "dynamodb.amazonaws.com"}


@pytest.mark.slow
def test_writes_in_another_region_fire(server):
    with Cluster(other_regions=[WEST], settings={"lambda_endpoint": server.url}) as cluster:
        east, west = cluster.client(), cluster.client(region=WEST)
        trigger = Trigger(server, east, table := global_table(east, west, StreamSpecification=STREAM))
        put(west, table, "a", pk={"S": "a"})
        assert trigger.keys_until("a") == ["a"]


def test_binary_values_are_encoded_once(server, client, table):
    every_byte = bytes(range(256))
    trigger = Trigger(server, client, table)
    put(client, table, "a", one={"B": every_byte}, nested={"L": [{"BS": [b"\xff\0"]}]})
    trigger.keys_until("a")
    (record,) = trigger.records()
    image = record["dynamodb"]["NewImage"]
    assert (b64decode(image["one"]["B"]), image["nested"]) == (every_byte, {"L": [{"BS": ["/wA="]}]})
    assert (record["eventSource"], record["eventSourceARN"]) == ("aws:dynamodb", arn_of(client, table))
