"""Searches all that three regions have stored or logged for the names and values of attributes."""

import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count
from threading import Event

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.integration.backups.transfers import ended, start_import
from tests.integration.regions.calls import EAST, WEST, create, get, replicas
from tests.simulation.checkers.restores import recovery_request
from tests.support.fakes.kinesis import FakeKinesis
from tests.support.invoke_server import InvokeServer
from tests.support.launching import finished, is_alive, running
from tests.support.markers import decoded
from tests.support.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]
REGIONS = (EAST, WEST, "us-west-2")
SECONDS = 120
SECRET, SORT_KEY = "Secret", "SortKeyMarker"
"""Each source of data has names and values of its own, which begin with `SECRET`."""
ON_NODES = ("Order", "Overwritten", "Transaction", "Prepared", "Eventual", "Strong", "Imported", "Bulk")


def secret(source):
    return {f"{SECRET}{source}Name": {"S": f"{SECRET}{source}Value"}}


def order(number, source="Order"):
    keys = {"pk": f"p{number}", "sk": f"{SORT_KEY}{number}", "local": f"{SORT_KEY}Local", "group": "g"}
    return {name: {"S": value} for name, value in keys.items()} | secret(source)


def schema(*names):
    return [{"AttributeName": name, "KeyType": kind} for name, kind in zip(names, ("HASH", "RANGE"), strict=True)]


class Regions:
    def __init__(self, data, archive):
        self.data, self.archive = data, archive

    def run_file(self, region):
        return json.loads((self.data / region / "run.json").read_text())

    def client(self, region=EAST, service="dynamodb", **config):
        keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any", "config": Config(**config)}
        return boto3.client(service, endpoint_url=self.run_file(region)["endpoint"], region_name=region, **keys)

    def command(self, *words):
        done = finished(*words, "--data", str(self.data / EAST), timeout=SECONDS)
        assert done.returncode == 0, done.stderr
        return done.stdout


def fill_orders(regions, functions, kinesis):
    """Streams, indexes, triggers, a Kinesis destination, a split, and enough uploads for a merge."""
    east, everything = regions.client(), {"Projection": {"ProjectionType": "ALL"}}
    table = east.create_table(
        TableName="orders",
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("pk", "sk", "local", "group")],
        KeySchema=schema("pk", "sk"),
        LocalSecondaryIndexes=[{"IndexName": "local", "KeySchema": schema("pk", "local"), **everything}],
        GlobalSecondaryIndexes=[{"IndexName": "global", "KeySchema": schema("group", "sk"), **everything}],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
        BillingMode="PAY_PER_REQUEST",
    )["TableDescription"]
    east.put_item(TableName="orders", Item=order(0, "Overwritten"))
    east.update_continuous_backups(**recovery_request("orders"))
    stream = f"arn:aws:kinesis:{EAST}:000000000000:stream/changes"
    east.enable_kinesis_streaming_destination(TableName="orders", StreamArn=stream)
    eventually(
        lambda: "'ACTIVE'" in str(east.describe_kinesis_streaming_destination(TableName="orders")), timeout=SECONDS
    )

    def fail(event):
        raise ValueError(event["Records"][0]["dynamodb"]["NewImage"])

    functions.functions |= {"window": lambda _: {"state": secret("Window")}, "failing": fail}
    for name, more in (("window", {"TumblingWindowInSeconds": 1}), ("failing", {"MaximumRetryAttempts": 0})):
        regions.client(service="lambda").create_event_source_mapping(
            EventSourceArn=table["LatestStreamArn"], FunctionName=name, StartingPosition="TRIM_HORIZON", **more
        )
    for number in range(20):
        east.put_item(TableName="orders", Item=order(number))
        east.describe_continuous_backups(TableName="orders")
    east.transact_write_items(TransactItems=puts(range(20, 30), "Transaction"))
    regions.command("fault", "add", "split-shards", "--table", "orders")
    eventually(
        lambda: kinesis.records["changes"] and any(e.get("state") for e in functions.events["window"]), timeout=SECONDS
    )
    eventually(lambda: "RetryAttemptsExhausted" in regions.command("trigger", "failures", "orders"), timeout=SECONDS)


def puts(numbers, source):
    return [{"Put": {"TableName": "orders", "Item": order(number, source)}} for number in numbers]


def replicate(regions):
    east, west, to_west = regions.client(), regions.client(WEST), [{"Create": {"RegionName": WEST}}]
    strong = {"MultiRegionConsistency": "STRONG", "GlobalTableWitnessUpdates": [{"Create": {"RegionName": REGIONS[2]}}]}
    for name, more in (("Eventual", {}), ("Strong", strong)):
        east.update_table(TableName=create(east, name), ReplicaUpdates=to_west, **more)
        eventually(lambda name=name: replicas(east, name) == {WEST: "ACTIVE"}, timeout=SECONDS)
        east.put_item(TableName=name, Item={"pk": {"S": "a"}, **secret(name)})
        eventually(lambda name=name: get(west, name, "a"), timeout=SECONDS)


def transfer(regions):
    """The bucket is the user's own. Each file has a row whose error quotes a value."""
    east, bucket = regions.client(), regions.archive / "buckets" / "mine"
    bucket.mkdir(parents=True)
    for name, item in (("Imported", {"pk": {"N": "1"}} | secret("Imported")), ("Bulk", order(40, "Bulk"))):
        bad = item | {"set": {"SS": 2 * [f"{SECRET}Rejected{name}"]}}
        (bucket / name).write_text("".join(json.dumps({"Item": each}) + "\n" for each in (item, bad)))
    assert ended(east, start_import(east, "mine", "Imported"))["ErrorCount"] == 1
    started = east.start_bulk_put_items(
        TableName="orders",
        InputS3Configuration={"S3Bucket": "mine", "S3KeyPrefix": "Bulk", "InputFormat": "DYNAMODB_JSON"},
        OutputS3Configuration={"S3Bucket": "mine", "S3KeyPrefix": "out", "OutputType": ["ERROR"]},
    )
    ended(east, started)
    assert any(b"RejectedBulk" in path.read_bytes() for path in bucket.rglob("*.json"))
    arn = east.describe_table(TableName="orders")["Table"]["TableArn"]
    export = ended(east, east.export_table_to_point_in_time(TableArn=arn, S3Bucket="mine", S3Prefix="export"))
    assert (export["ExportStatus"], export["ItemCount"]) == ("COMPLETED", 31)


def back_up(regions):
    east = regions.client()
    regions.command("cluster", "backup", "nightly")
    east.restore_table_to_point_in_time(SourceTableName="orders", TargetTableName="copy", UseLatestRestorableTime=True)
    eventually(lambda: east.describe_table(TableName="copy")["Table"]["TableStatus"] == "ACTIVE", timeout=SECONDS)
    assert east.scan(TableName="copy", ConsistentRead=True)["Count"] == 31
    east.delete_table(TableName="copy")


def crash_in_transactions(regions, up):
    """Several writers keep transactions prepared at every moment."""
    east, done, stopped = regions.client(retries={"total_max_attempts": 1}), [], Event()
    pids = [each["pid"] for region in REGIONS for each in regions.run_file(region)["processes"]]

    def write(first):
        for start in count(first, 10):
            if stopped.is_set():
                return
            with suppress(BotoCoreError, ClientError):
                done.append(east.transact_write_items(TransactItems=puts(range(start, start + 10), "Prepared")))

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, 100_000 * number) for number in range(1, 5)]
        try:
            eventually(lambda: len(done) > 8, timeout=SECONDS)
            for pid in (up.process.pid, *pids):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        finally:
            stopped.set()
    assert [each.result() for each in writers] == 4 * [None]
    eventually(lambda: not any(map(is_alive, pids)))


def search(regions, output):
    """By kind of place, the markers that it shows."""
    wanted = [SORT_KEY, SECRET, *(f"{SECRET}{each}{part}" for each in ON_NODES for part in ("Name", "Value"))]
    places = [("output", "\n".join(output).encode())]
    for folder in (regions.data, regions.archive):
        for path in sorted(each for each in folder.rglob("*") if each.is_file()):
            parts = path.relative_to(folder).parts
            if folder == regions.archive:
                kind = "/".join(("archive", parts[2] if parts[0] == "clusters" else parts[0]))
            else:
                kind = "/".join((parts[0], parts[1], parts[3]) if parts[1:2] == ("nodes",) else parts[:2])
            places += [] if kind == "archive/buckets" else [(kind, path.read_bytes().replace(bytes(64), b""))]
    found = {}
    for kind, data in places:
        for text in decoded(data):
            found.setdefault(kind, set()).update(each for each in wanted if each.encode() in text)
    return found


def run(folder, *options):
    regions, kinesis = Regions(folder / "data", folder / "archive"), FakeKinesis("changes")
    with InvokeServer() as functions, kinesis.served() as kinesis_url:
        settings = {"archive": regions.archive.as_uri(), "lambda_endpoint": functions.url}
        settings |= {"kinesis_endpoint": kinesis_url, "log_segment_bytes": 1 << 20}
        options += ("--regions", ",".join(REGIONS), "--routers", "1", "--port", "0", "--data", str(regions.data))
        options += tuple(f"--set={name}={value}" for name, value in settings.items())
        with running(*options) as first:
            first.line_with("Trizone is ready", SECONDS)
            fill_orders(regions, functions, kinesis)
            replicate(regions)
            transfer(regions)
            back_up(regions)
            crash_in_transactions(regions, first)
        found = search(regions, first.lines)
        with running(*options) as second:
            second.line_with("Trizone is ready", SECONDS)
            regions.command("cluster", "backup", "after-the-crash")
    return {kind: markers | found.get(kind, set()) for kind, markers in (found | search(regions, second.lines)).items()}


def test_nothing_shows_a_marker_with_encryption(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    found = run(tmp_path, "--encrypt")
    assert {kind: markers for kind, markers in found.items() if SECRET in markers} == {}
    assert [kind for kind, markers in found.items() if markers and not kind.startswith(REGIONS)] == []


def test_the_same_search_finds_the_markers_without_encryption(tmp_path):
    found = run(tmp_path)
    everything = {f"{SECRET}{each}{part}" for each in ON_NODES for part in ("Name", "Value")}
    assert everything <= found[f"{EAST}/nodes/partitions"] & found[f"{EAST}/nodes/log"]
    assert {f"{SECRET}EventualValue", f"{SECRET}StrongValue"} <= found[f"{WEST}/nodes/partitions"]
    for kind in (
        "archive/data",
        "archive/imports",
        f"{EAST}/logs",
        f"{REGIONS[2]}/nodes/log",
    ):
        assert SECRET in found[kind], kind
    assert SECRET in found["output"]
    for kind in ("archive/data", "archive/manifests", "archive/backups"):
        assert SORT_KEY in found[kind], kind
