"""`trizone table copy`, from a cluster and from a scripted server on loopback."""

import json
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from tests.support.samples.copied_table import fill, items_of, schema_in
from trizone import Cluster
from trizone.__main__ import main
from trizone.data_tools.loading.copy_source import READS, CopySource
from trizone.data_tools.loading.schema import identity_of
from trizone.toolkit.client.identity import identity_for, is_local
from trizone.toolkit.client.target import parse_endpoint

KEYS = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "N"}],
}


pytestmark = pytest.mark.usefixtures("empty_environment")


@pytest.fixture
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


class Emulator(BaseHTTPRequestHandler):
    """Reports no capacity and lacks tags and time to live. Each item is just under two read units."""

    def do_POST(self):
        server, operation = self.server, self.headers["x-amz-target"].partition(".")[2]
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        server.calls.append((operation, self.headers))
        status, answer = 200, {"Table": KEYS}
        if operation == "ListTables":
            names = [name for name in server.tables if name > request.get("ExclusiveStartTableName", "")]
            answer = {"TableNames": names[:100]} | ({"LastEvaluatedTableName": names[99]} if names[100:] else {})
        elif operation == "Scan" and (error := server.errors and server.errors.pop(0)):
            status, answer = 400, {"__type": error}
        elif operation == "Scan":
            start = int(request.get("ExclusiveStartKey", {"id": {"N": -1}})["id"]["N"]) + 1
            ids = [{"id": {"N": str(each)}} for each in range(start, min(server.items, start + request["Limit"]))]
            answer = {"Items": [key | {"v": {"S": "x" * 8_180}} for key in ids]}
            answer |= {"LastEvaluatedKey": ids[-1]} if start + len(ids) < server.items else {}
        elif operation != "DescribeTable":
            status, answer = 400, {"__type": "UnknownOperationException"}
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def emulator():
    with ThreadingHTTPServer(("127.0.0.1", 0), Emulator) as server:
        server.calls, server.errors, server.tables, server.items = [], [], ["one", "two"], 3
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


def copy(source, cluster, *options):
    return main(["table", "copy", "--from", source, "--endpoint", cluster.endpoint, *options])


@pytest.mark.extended
def test_a_copy_is_equal_and_a_second_one_needs_append(cluster, capsys):
    with Cluster() as other:
        original, client = other.client(), cluster.client()
        stream = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
        fill(original, "orders", 30, StreamSpecification=stream, Tags=[{"Key": "a", "Value": "b"}])
        original.update_time_to_live(
            TableName="orders", TimeToLiveSpecification={"Enabled": True, "AttributeName": "t"}
        )
        assert copy(other.endpoint, cluster) == 0
        assert items_of(client, "orders") == items_of(original, "orders")
        assert schema_in(client, "orders") == schema_in(original, "orders")
        fill(original, "added", 1)
        assert copy(other.endpoint, cluster) == 2
        assert "orders already has items" in capsys.readouterr().err
        assert copy(other.endpoint, cluster, "added", "--name", "renamed") == 0
        assert client.list_tables()["TableNames"] == ["orders", "renamed"]
        assert copy(other.endpoint, cluster, "--append") == 0
        assert " exists, and " not in capsys.readouterr().err
        keys = original.describe_table(TableName="orders")["Table"]
        types = [each for each in keys["AttributeDefinitions"] if each["AttributeName"] != "text"]
        client.create_table(
            TableName="bare", KeySchema=keys["KeySchema"], AttributeDefinitions=types, BillingMode="PAY_PER_REQUEST"
        )
        assert copy(other.endpoint, cluster, "orders", "--name", "bare") == 0
        warnings = capsys.readouterr().err
        assert "indexes of its source: global, local" in warnings
        assert "keeps its own time to live" in warnings
        assert copy(other.endpoint, cluster, "absent") == 1
        assert "has no table absent" in capsys.readouterr().err


@pytest.mark.parametrize("options", [["--append"], ["orders", "--name", "second"]])
def test_a_cluster_is_not_copied_onto_itself(cluster, capsys, options):
    fill(cluster.client(), "orders", 1)
    assert copy(cluster.endpoint.replace("127.0.0.1", "localhost"), cluster, *options) == 2
    assert "would write to" in capsys.readouterr().err


def test_a_local_source_needs_no_sdk_and_is_only_read(emulator, cluster, capsys, monkeypatch):
    monkeypatch.setitem(sys.modules, "botocore.session", None)
    assert copy(emulator.url, cluster, "--from-key", "worker1", "--from-region", "local") == 0
    assert {operation for operation, _ in emulator.calls} == set(READS)
    assert all(
        "=worker1/" in each["authorization"] and "/local/" in each["authorization"] for _, each in emulator.calls
    )
    assert capsys.readouterr().err.count("cannot be copied") == 2
    emulator.tables = []
    assert copy(emulator.url, cluster) == 1
    assert "no tables for the access key any in us-east-1" in capsys.readouterr().err
    assert copy(emulator.url, cluster, "--aws") == 2
    assert "trizone[aws]" in capsys.readouterr().err


def test_the_sdk_finds_the_credentials_of_a_profile(emulator, cluster, tmp_path, capsys):
    assert copy(emulator.url, cluster, "--aws") == 2
    assert "No AWS credentials" in capsys.readouterr().err
    assert copy(emulator.url, cluster, "--from-profile", "work") == 2
    (tmp_path / "AWS_CONFIG_FILE").write_text(
        "[profile work]\nregion=eu-north-1\naws_access_key_id=DUMMY\naws_secret_access_key=s\naws_session_token=t\n"
    )
    assert copy(emulator.url, cluster, "--from-profile", "work") == 0
    headers = emulator.calls[-1][1]
    assert headers["authorization"].split("/")[:3:2] == ["AWS4-HMAC-SHA256 Credential=DUMMY", "eu-north-1"]
    assert headers["x-amz-security-token"] == "t"


def test_local_hosts_and_aws_regions_are_recognised():
    assert all(map(is_local, ("127.0.0.1", "::1", "localhost", "dynamodb", "host.docker.internal", "172.17.0.2")))
    assert not any(map(is_local, ("dynamodb.us-east-1.amazonaws.com", "localhost.example.com")))
    assert all(map(is_local, ("db.default.svc.cluster.local", "localhost.", "localhost.localstack.cloud")))
    identity = identity_for(parse_endpoint("https://dynamodb.us-gov-west-1.amazonaws.com"), None, "k", None, aws=False)
    assert identity()["AWS_REGION"] == "us-gov-west-1"


@pytest.mark.parametrize(
    ("url", "looks_up"),
    [
        ("https://dynamodb.eu-west-1.amazonaws.com", True),
        ("https://dynamodb-fips.us-gov-west-1.amazonaws.com.", True),
        ("https://dynamodb.cn-north-1.api.amazonwebservices.com.cn", True),
        ("https://dynamodb.eusc-de-east-1.amazonaws.eu", True),
        ("https://dynamodb.us-iso-east-1.c2s.ic.gov", True),
        ("https://111122223333.ddb.us-east-1.api.aws", True),
        ("https://vpce-1a-2b.dynamodb.us-east-1.vpce.amazonaws.com", True),
        ("http://dynamodb.eu-west-1.amazonaws.com", False),
        ("https://emulator-1.us-east-1.elb.amazonaws.com", False),
        ("https://dynamodb.us-east-1.amazonaws.com.example.com", False),
        ("http://dynamodb.default.svc.cluster.local", False),
        ("https://db.orb.local", False),
        ("http://host.lima.internal", False),
        ("http://localhost.localdomain", False),
        ("http://localhost.", False),
    ],
)
def test_only_dynamodb_itself_gets_the_sdks_credentials_unasked(url, looks_up, monkeypatch):
    """Nothing connects to these hosts."""
    monkeypatch.setattr("trizone.toolkit.client.identity._from_sdk", lambda *_: None)
    assert (identity_for(parse_endpoint(url), None, None, None, aws=False) is None) == looks_up


def test_an_interrupted_copy_says_how_to_complete_it(emulator, cluster, capsys):
    emulator.errors = ["", "AccessDeniedException"]
    assert copy(emulator.url, cluster) == 1
    assert "stopped at two, after 1 of 2 tables" in capsys.readouterr().err
    assert copy(emulator.url, cluster, "--append") == 0  # as releases advised
    assert cluster.client().scan(TableName="two", ConsistentRead=True)["Count"] == 3


def source_of(emulator, read_units, pauses):
    identity = identity_for(parse_endpoint(emulator.url), None, None, None, aws=False)
    return CopySource(parse_endpoint(emulator.url), identity, read_units, print, lambda: sum(pauses), pauses.append)


def count_items(source):
    return sum(len(page["Items"]) for page in source.item_pages("one", identity_of(KEYS)))


def test_all_pages_of_names_are_read(emulator):
    emulator.tables = [f"t{each:04}" for each in range(1_000)]
    assert source_of(emulator, 0, []).names() == emulator.tables


def test_the_limit_holds_without_reported_capacity(emulator):
    emulator.items, pauses = 200, []
    assert count_items(source_of(emulator, 20, pauses)) == 200
    assert 19 <= sum(pauses) <= 20  # 400 units, and the last page is not waited for
    assert max(pauses) <= 1


def test_throttling_makes_the_pauses_longer(emulator):
    emulator.errors, pauses = ["ProvisionedThroughputExceededException"] * 12, []
    assert count_items(source_of(emulator, 0, pauses)) == 3
    assert pauses[:8] == sorted(pauses[:8])
    assert 6 <= pauses[-1] <= 10
