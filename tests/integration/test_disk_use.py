"""The bytes that the status and the metrics show add up to what `du` finds, and are of the right tables and kinds."""

import json
import subprocess
from base64 import b16encode
from contextlib import ExitStack, closing, contextmanager
from random import Random
from urllib.request import urlopen

import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.support.launching import called, running
from tests.support.waiting import eventually
from trizone.cluster.disk_use import TABLE_KINDS
from trizone.faults import Faults
from trizone.storagenode.disk_metrics import DIVIDED_TABLES_MAX
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

MB = 1 << 20
STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}
KEYS = [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}]
BY_OTHER = {"AttributeName": "other", "KeyType": "RANGE"}
ALL = {"Projection": {"ProjectionType": "ALL"}}
LOCAL = {"LocalSecondaryIndexes": [{"IndexName": "local", "KeySchema": [KEYS[0], BY_OTHER], **ALL}]}
GLOBAL = {"GlobalSecondaryIndexes": [{"IndexName": "global", "KeySchema": [BY_OTHER | {"KeyType": "HASH"}], **ALL}]}


@contextmanager
def cluster(data, *settings, flags=()):
    with running("--port=0", f"--data={data}", *flags, *(f"--set={each}" for each in settings)) as up:
        endpoint = up.line_with("is ready at ", timeout=120).partition("is ready at ")[2].split()[0]
        with closing(RouterClient(parse_endpoint(endpoint), {})) as api:
            yield api


def definition(name, **more):
    names = ["pk", "sk"] + ["other"] * any("Indexes" in each for each in more)
    attributes = [{"AttributeName": each, "AttributeType": "S"} for each in names]
    return {"TableName": name, "KeySchema": KEYS, "AttributeDefinitions": attributes, **more} | {
        "BillingMode": "PAY_PER_REQUEST"
    }


def key(number):
    return {"pk": {"S": str(number)}, "sk": {"S": "a"}}


def write(api, table, requests, at_once=25):
    for at in range(0, len(requests), at_once):
        left = {table: requests[at : at + at_once]}
        while left:
            left = api.call("BatchWriteItem", RequestItems=left)["UnprocessedItems"]


def put(api, table, numbers, size=1000, at_once=25):
    """Write items of which deflating saves nearly half."""
    random = Random(1)
    texts = ({"text": {"S": b16encode(random.randbytes(size // 2)).decode()}} for _ in numbers)
    items = [key(number) | {"other": {"S": str(number)}} | text for number, text in zip(numbers, texts, strict=True)]
    write(api, table, [{"PutRequest": {"Item": each}} for each in items], at_once)


def status(*arguments):
    shown = called("status", *arguments)
    assert shown.returncode == 0, shown.stderr
    return shown.stdout


def disk_use(target):
    processes = json.loads(status("--json", target))["processes"]
    return sorted((each["disk_use"] for each in processes if "disk_use" in each), key=lambda each: each["node"])


def settled(data, check, timeout=60, only=None):
    """Wait until each node's bytes add up to its folder's and pass `check`, which asserts. Return the first node's.

    In a larger cluster, `only` names the three nodes to look at.
    """
    failures = []

    def attempt():
        nodes = [each for each in disk_use(f"--data={data}") if only is None or each["node"] in only]
        try:
            assert len(nodes) == 3
            for node in nodes:
                assert node["kinds"], node
                counted = subprocess.run(["du", "-sk", data / "nodes" / node["node"]], capture_output=True).stdout
                folder, kinds, tables = 1024 * int(counted.split()[0]), node["kinds"], node["tables"]
                assert sum(kinds.values()) == node["used_bytes"]
                assert node["used_bytes"] - kinds["other"] == pytest.approx(folder, rel=0.1)
                for kind in set(TABLE_KINDS) - {"log"}:
                    assert sum(each.get(kind, 0) for each in tables.values()) == kinds.get(kind, 0)
                check(tables)
        except (AssertionError, KeyError) as error:
            failures.append((error, str(node)[:2000]))
            return None
        print(f"{node['node']}: du {folder:,}, shown {node['used_bytes']:,}: {kinds}")
        return nodes[0]

    try:
        return eventually(attempt, timeout=timeout, step=0.5)
    except AssertionError:
        raise AssertionError(failures[-1][1]) from failures[-1][0]


def scraped(data):
    """Return the first node's samples of each metric."""
    processes = json.loads(status("--json", f"--data={data}"))["processes"]
    address = next(each["metrics"] for each in processes if each["role"] == "storagenode")
    with urlopen(f"http://{address}/metrics") as page:
        families = text_string_to_metric_families(page.read().decode())
    return {each.name.removeprefix("trizone_storagenode_"): each.samples for each in families}


@pytest.mark.timeout(240)
@pytest.mark.parametrize(
    "is_large", [pytest.param(False, marks=pytest.mark.extended), pytest.param(True, marks=pytest.mark.rotating)]
)
def test_the_bytes_add_up_after_writes_deletes_and_a_restart(tmp_path, is_large):
    data, settings = tmp_path / "data", ["large_store_bytes=100000"] * is_large
    # A plain item of 1,000 bytes takes about half a page. A deflated one takes a sixth after a compaction, but the
    # first ones of a large store stay plain until then.
    low, high = 0.6 if is_large else 1.3, 2.4

    def assert_written(tables):
        assert low * 2 * MB < tables["plain"]["items"] < high * 2 * MB
        assert not {"indexes", "stream", "for_index"} & tables["plain"].keys()
        assert tables["plain"]["log"] > 2 * MB
        for name in ("local", "global"):
            assert low * MB < tables[name]["indexes"] < high * MB
            assert low * MB < tables[name]["items"] < high * MB
        assert_streamed(tables["overwritten"])
        assert tables["overwritten"]["items"] < MB / 4

    def assert_streamed(sizes):
        # Each record has two images. The first ones stay plain, until a store has noticed that it is large.
        least, most = (0.55, 0.95) if is_large else (0.95, 1.1)
        assert least < sizes["stream"] / (2 * 200 * 20_000) < most

    def assert_thinned(tables, streamed="overwritten"):
        assert 0 < tables["plain"]["items"] < MB  # until a compaction, each of 210 items may have a page to itself
        assert_streamed(tables[streamed])

    def assert_deleted(tables):
        assert_thinned(tables, "overwritten (deleted)")
        assert tables.keys() >= {"plain", "global", "overwritten (deleted)"}
        assert not {"local", "overwritten"} & tables.keys()

    with cluster(data, *settings) as api:
        for name, more in {"plain": {}, "local": LOCAL, "global": GLOBAL, "overwritten": STREAM}.items():
            api.create_and_wait(definition(name, **more))
        put(api, "plain", range(2100))
        put(api, "local", range(1050))
        put(api, "global", range(1050))
        put(api, "overwritten", [0, 1, 2, 3] * 50, size=20_000, at_once=4)
        node = settled(data, assert_written)
        metrics = scraped(data)
        assert sum(each.value for each in metrics["disk_used_bytes"]) == pytest.approx(node["used_bytes"], rel=0.1)
        assert {each.labels["table"] for each in metrics["table_stored_bytes"]} == node["tables"].keys()
        divided = {(each.labels["table"], each.labels["kind"]): each.value for each in metrics["table_disk_bytes"]}
        assert_streamed({"stream": divided["overwritten", "stream"]})
        lines = status("--table=overwritten", f"--endpoint={api.endpoint}").partition("on disk of")[2].splitlines()
        assert "stream" in lines[0]
        assert [line.split()[0] for line in lines[1:4]] == ["overwritten"] * 3

        api.call("UpdateTable", TableName="overwritten", StreamSpecification={"StreamEnabled": False})
        write(api, "plain", [{"DeleteRequest": {"Key": key(number)}} for number in range(2100) if number % 10])
        settled(data, assert_thinned)
        for name in ("local", "overwritten"):
            api.call("DeleteTable", TableName=name)
        assert settled(data, assert_deleted)["kinds"]["trash"] > MB
    with cluster(data, *settings):
        settled(data, assert_deleted)


def assert_changes_wait(data, api, table, kind, faults, only=None):
    """Write while `faults` hold up a reader. Its changes count as `kind` until they end."""

    def assert_waiting(tables):
        assert tables[table][kind] == pytest.approx(200 * 6 * 4096, rel=0.1)  # each change fills six pages
        assert tables[table].keys().isdisjoint({"stream", "for_index", "for_region"} - {kind})

    def assert_delivered(tables):
        assert tables[table].get(kind, 0) < MB / 4

    with ExitStack() as stack:
        for fault in faults:
            stack.enter_context(fault)
        put(api, table, range(200), size=22_000, at_once=4)  # an index would skip overwritten changes
        settled(data, assert_waiting, only=only)
    settled(data, assert_delivered, only=only)


@pytest.mark.rotating
@pytest.mark.timeout(240)
def test_changes_count_for_an_index_while_they_wait_for_it(tmp_path):
    data = tmp_path / "data"
    with cluster(data, "partitions_per_table=1", flags=["--nodes-per-zone=2"]) as api:
        api.create_and_wait(definition("indexed", **GLOBAL))
        partitions = json.loads(status("--json", f"--data={data}"))["partitions"]
        nodes = {each["table"]: {replica["node"] for replica in each["replicas"]} for each in partitions}
        # The index loses its quorum, and the table keeps all its nodes.
        killed = sorted(nodes["indexed/global"] - nodes["indexed"])[:2]
        assert len(killed) == 2, nodes
        kills = [Faults(str(api.endpoint)).kill(each) for each in killed]
        assert_changes_wait(data, api, "indexed", "for_index", kills, only=nodes["indexed"])


@pytest.mark.rotating
@pytest.mark.timeout(240)
def test_changes_count_for_a_region_while_they_wait_for_it(tmp_path):
    with running("--port=0", f"--data={tmp_path}/data", "--regions=us-east-1,eu-west-1") as up:
        endpoint, data = up.endpoint(), tmp_path / "data/us-east-1"
        with closing(RouterClient(parse_endpoint(endpoint), {})) as api:
            api.create_and_wait(definition("replicated"))
            api.call("UpdateTable", TableName="replicated", ReplicaUpdates=[{"Create": {"RegionName": "eu-west-1"}}])
            eventually(lambda: api.call("DescribeTable", TableName="replicated")["Table"]["TableStatus"] == "ACTIVE")
            assert_changes_wait(data, api, "replicated", "for_region", [Faults(endpoint).cut_region()])


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_they_add_up_on_a_node_with_a_thousand_tables(tmp_path):
    data, names = tmp_path / "data", [f"table-{number}" for number in range(1000)]

    def assert_all_have_items(tables):
        assert all(tables[name]["items"] > 1000 for name in names)

    with cluster(data) as api:
        for name in names:
            api.create_and_wait(definition(name))
            put(api, name, range(6))
        settled(data, assert_all_have_items, timeout=180)
        metrics = scraped(data)
        assert {each.labels["table"] for each in metrics["table_stored_bytes"]} >= set(names)
        assert len({each.labels["table"] for each in metrics["table_disk_bytes"]}) == DIVIDED_TABLES_MAX
