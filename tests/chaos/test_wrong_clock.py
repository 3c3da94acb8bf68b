"""A real storage node whose calendar libfaketime shifts. The machine's clock stays as it is."""

import json
import signal
import sys
import time
from pathlib import Path
from urllib.request import urlopen

import boto3
import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.support.endpoint import key, new_table
from tests.support.launching import Up, called
from tests.support.waiting import eventually
from trizone.dynamo.keys import partition_hash

LIBRARY = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
NODE = "us-east-1a-1"
HOUR = 3_600
OFFSETS = (2 * HOUR, 400 * 24 * HOUR, -48 * HOUR)
"""The node starts with the first, and jumps to the others."""

pytestmark = [
    pytest.mark.extended,
    pytest.mark.skipif(LIBRARY is None, reason="libfaketime is not installed (Debian: faketime)"),
]


def shift(folder, seconds):
    written = folder / "offset.new"
    written.write_text(f"{seconds:+}\n")
    written.rename(folder / "offset")  # the node reads all of it or nothing


@pytest.fixture
def endpoint(tmp_path):
    shift(tmp_path, OFFSETS[0])
    variables = {
        "LD_PRELOAD": str(LIBRARY),
        "FAKETIME_TIMESTAMP_FILE": str(tmp_path / "offset"),
        "FAKETIME_NO_CACHE": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_FORCE_MONOTONIC_FIX": "0",  # with that workaround, threads spin and the node loses its leases
    }
    options = ["--data", str(tmp_path / "data"), "--leaders", "spread", "--environments", json.dumps({NODE: variables})]
    options += ["--tuned", json.dumps({"ttl_sweep_interval": 0.1, "log_segment_bytes": 1 << 20})]
    up = Up(*options, command=(sys.executable, "-m", "tests.chaos.harness.tuned_up"))
    try:
        yield up.endpoint()
    finally:
        up.stop(signal.SIGTERM)


def status(endpoint):
    return json.loads(called("status", "--json", "--endpoint", endpoint).stdout)


def wrong_clocks(endpoint):
    return {each["process"]: round(each["offset_seconds"]) for each in status(endpoint).get("clocks", ())}


def keys_led_by_the_node(endpoint, table):
    led = [each["range"] for each in status(endpoint)["partitions"] if (each["table"], each["leader"]) == (table, NODE)]
    names = map(str, range(100))
    return [name for name in names if any(low <= partition_hash("S", name).hex() <= high for low, high in led)]


def samples(endpoint, name):
    (address,) = (each["metrics"] for each in status(endpoint)["processes"] if each["name"] == NODE)
    with urlopen(f"http://{address}/metrics") as page:
        families = text_string_to_metric_families(page.read().decode())
    return [each for family in families for each in family.samples if each.name == name]


@pytest.mark.rotating
def test_a_leader_with_a_wrong_clock_expires_only_what_is_due_and_is_named(endpoint, tmp_path):
    def put(name, seconds_left):
        client.put_item(TableName=table, Item=key(id=name) | {"ends": {"N": str(int(time.time()) + seconds_left)}})

    def stored():
        return {item["id"]["S"] for item in client.scan(TableName=table, ConsistentRead=True)["Items"]}

    client = boto3.client(
        "dynamodb", "us-east-1", endpoint_url=endpoint, aws_access_key_id="any", aws_secret_access_key="any"
    )
    table = "sessions"
    client.create_table(**new_table(table, "id:S"))
    client.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 0.05, "MaxAttempts": 600})
    client.update_time_to_live(TableName=table, TimeToLiveSpecification={"Enabled": True, "AttributeName": "ends"})
    due, *living = eventually(lambda: keys_led_by_the_node(endpoint, table))
    for name in living:
        put(name, HOUR)

    for offset in OFFSETS:
        shift(tmp_path, offset)
        put(due, -1)
        eventually(lambda: due not in stored())
        assert stored() == set(living)
        eventually(lambda offset=offset: wrong_clocks(endpoint) == {NODE: offset})
        (sample,) = samples(endpoint, "trizone_clock_offset_seconds")
        assert (sample.labels["process"], round(sample.value)) == (NODE, offset)

    expired_here = samples(endpoint, "trizone_storagenode_table_items_expired_total")
    assert sum(each.value for each in expired_here) == len(OFFSETS)
    shift(tmp_path, 0)
    eventually(lambda: not wrong_clocks(endpoint))
