"""Seeds of `trizone up`, `Cluster` and the fixtures."""

import json
import os
import socket
import subprocess
import sys

import boto3
import pytest

from tests.support.launching import finished, running
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.data_tools.loading.seeding import load_seed, seed_cluster
from trizone.errors import CommandError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.terminal.progress import print_progress_to_stderr

KEYS = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
}


def table_in(seed, name, rows):
    (seed / name).mkdir(parents=True, exist_ok=True)
    (seed / name / "table.json").write_text(json.dumps(KEYS))
    (seed / name / "rows.csv").write_text(rows)


def connect(endpoint):
    return boto3.client(
        "dynamodb", "us-east-1", endpoint_url=endpoint, aws_access_key_id="a", aws_secret_access_key="a"
    )


def ids(client, name):
    return sorted(item["id"]["S"] for item in client.scan(TableName=name, ConsistentRead=True)["Items"])


@pytest.fixture
def seed(tmp_path):
    table_in(tmp_path / "seed", "orders", "id\na\nb\n")
    (tmp_path / "seed" / "README.md").write_text("Not data.")
    return tmp_path / "seed"


@pytest.fixture
def options(tmp_path, seed):
    return ["--port", "0", "--data", str(tmp_path / "data"), "--set", "log_segment_bytes=1048576", "--seed", str(seed)]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_part_takes_its_options_from_a_file_beside_it(seed, encoding):
    (seed / "prices.csv").write_text("sku#1,unit price\na,1.5\n")
    (seed / "prices.csv.options").write_text("# the key\r\n--key sku#1\r\n--number 'unit price'\r\n", encoding)
    with Cluster(seed=seed) as cluster:
        (item,) = cluster.client().scan(TableName="prices")["Items"]
    assert item == {"sku#1": {"S": "a"}, "unit price": {"N": "1.5"}}


@pytest.mark.parametrize(
    ("name", "text", "cause"),
    [
        ("orders.options", "--endpoint x", "orders.options is not valid: unrecognized arguments: --endpoint"),
        ("orders.options", "--number 'a", "orders.options is not valid: No closing quotation"),
        ("orders.options", " " * 70_000, "larger than 64 KB"),
        ("order.csv.options", "--trim", "The seed has no order.csv for"),
        ("orders/rows.csv.options", "--trim", "must become orders.options beside it"),
    ],
    ids=["unknown", "quote", "large", "alone", "inside"],
)
def test_wrong_options_end_the_start(seed, name, text, cause):
    (seed / name).write_text(text)
    with pytest.raises(ValueError, match=cause):
        Cluster(seed=seed).start()


def test_a_part_replaces_a_different_row_of_another_only_with_the_option(seed):
    (seed / "orders.csv").write_text("id,total\na,1\n")
    lines = []
    with Cluster() as cluster:
        client = RouterClient(parse_endpoint(cluster.endpoint))
        with pytest.raises(CommandError, match=r"orders\.csv:2: The row replaces a different one"):
            load_seed(client, seed, lambda event: lines.append(event.text))
        assert any("orders.csv.options" in line for line in lines)
        (seed / "orders.csv.options").write_text("--keep-last")
        load_seed(client, seed, print)
        (seed / "users.txt").write_text("id\nu\n")
        with pytest.raises(CommandError, match=r"cannot load .*users\.txt"):
            load_seed(client, seed, print)


@pytest.mark.slow
def test_a_failed_seed_is_undone_and_a_loaded_one_is_not_repeated(seed, options):
    (seed / "unkeyed.csv").write_text("id\nx\n")
    failed = finished("up", *options)
    assert failed.returncode == 1
    assert "unkeyed.csv: The files do not name the table's key" in failed.stderr
    assert "ready" not in failed.stdout
    (seed / "unkeyed.csv").unlink()
    table_in(seed, "orders", "id\nb\nc\n")
    with running(*options) as up:
        client = connect(up.endpoint())
        assert ids(client, "orders") == ["b", "c"]
        client.delete_item(TableName="orders", Key={"id": {"S": "b"}})
    with running(*options) as up:
        assert ids(connect(up.endpoint()), "orders") == ["c"]


@pytest.mark.slow
def test_a_table_with_items_needs_append(options):
    with running(*options[:-2]) as up:
        client = connect(up.endpoint())
        client.create_table(TableName="orders", BillingMode="PAY_PER_REQUEST", **KEYS)
        client.get_waiter("table_exists").wait(TableName="orders", WaiterConfig={"Delay": 1})
        client.put_item(TableName="orders", Item={"id": {"S": "mine"}})
    for _ in range(2):
        assert "orders already has items" in finished("up", *options).stderr
    with running(*options, "--append") as up:
        assert ids(connect(up.endpoint()), "orders") == ["a", "b", "mine"]


@pytest.mark.slow
def test_the_port_is_closed_during_a_seed_and_a_killed_one_starts_over(seed, options, tmp_path):
    table_in(seed, "pages", "id\n" + "\n".join(map(str, range(300_000))))
    with running(*options) as up:
        up.line_with("into orders")
        port = int(json.loads((tmp_path / "data" / "run.json").read_text())["endpoint"].rpartition(":")[2])
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port))
        up.process.kill()
        eventually(lambda: up.process.poll() is not None)
    table_in(seed, "pages", "id\nonly\n")
    with running(*options) as up:
        assert ids(connect(up.endpoint()), "pages") == ["only"]


def test_a_cluster_has_its_seed_also_after_a_reset(seed):
    (seed / "orders.csv").write_text("id\nc\n")
    with Cluster(credentials=("key", "secret"), seed=seed) as cluster:
        cluster.client().put_item(TableName="orders", Item={"id": {"S": "d"}})
        assert ids(cluster.client(), "orders") == ["a", "b", "c", "d"]
        cluster.reset()
        assert ids(cluster.client(), "orders") == ["a", "b", "c"]


def test_definitions_come_first_and_each_file_goes_to_its_own_table(seed):
    (seed / "tables").mkdir()
    for file, name in [("schema.json", "users"), ("tables/a.json", "carts"), ("tables/b.json", "notes")]:
        (seed / file).write_text(json.dumps({"TableName": name, **KEYS}))
    (seed / "batch.json").write_text(json.dumps({"users": [{"PutRequest": {"Item": {"id": {"S": "u"}}}}]}))
    (seed / "carts.csv").write_text("id\nc\n")
    with Cluster(seed=seed) as cluster:
        found = {name: ids(cluster.client(), name) for name in cluster.client().list_tables()["TableNames"]}
    assert found == {"carts": ["c"], "notes": [], "orders": ["a", "b"], "users": ["u"]}


def test_the_dump_of_one_table_is_a_seed(seed):
    with Cluster(seed=seed / "orders") as cluster:
        assert ids(cluster.client(), "orders") == ["a", "b"]


def test_an_update_in_a_request_file_spares_a_table_with_items(seed, tmp_path):
    update = {"TableName": "orders", "Key": {"id": {"S": "new"}}, "UpdateExpression": "REMOVE a"}
    (tmp_path / "update.json").write_text(json.dumps({"TransactItems": [{"Update": update}]}))
    with Cluster(seed=seed) as cluster:
        with pytest.raises(CommandError, match="already has items"):
            seed_cluster(tmp_path / "update.json", tmp_path, parse_endpoint(cluster.endpoint), print, append=False)
        assert ids(cluster.client(), "orders") == ["a", "b"]


def load(cluster, seed, *, append=False):
    seed_cluster(seed, seed.parent, parse_endpoint(cluster.endpoint), print_progress_to_stderr, append=append)


def fail_to_load(cluster, seed):
    (seed / "unkeyed.csv").write_text("id\nx\n")
    with pytest.raises(CommandError, match="do not name the table's key"):
        load(cluster, seed)
    (seed / "unkeyed.csv").unlink()


def test_only_the_seeds_own_tables_are_undone(seed, capsys):
    with Cluster() as cluster:
        fail_to_load(cluster, seed)
        cluster.client().create_table(TableName="mine", BillingMode="PAY_PER_REQUEST", **KEYS)
        load(cluster, seed)
        assert cluster.client().list_tables()["TableNames"] == ["mine", "orders"]
    assert "an unfinished seed has created: orders.\n" in capsys.readouterr().err


@pytest.mark.slow
def test_nothing_is_undone_after_a_start_without_the_seed(seed, options):
    (seed / "unkeyed.csv").write_text("id\nx\n")
    assert finished("up", *options).returncode == 1
    (seed / "unkeyed.csv").unlink()
    with running(*options[:-2]) as up:
        connect(up.endpoint()).put_item(TableName="orders", Item={"id": {"S": "mine"}})
    assert "changed orders, and cannot be undone because the cluster has served" in finished("up", *options).stderr
    with running(*options[:-2]) as up:
        client = connect(up.endpoint())
        assert ids(client, "orders") == ["a", "b", "mine"]
        client.delete_table(TableName="orders")
        client.get_waiter("table_not_exists").wait(TableName="orders", WaiterConfig={"Delay": 1})
    with running(*options) as up:
        assert ids(connect(up.endpoint()), "orders") == ["a", "b"]


def test_its_own_rows_in_an_older_table_do_not_stop_a_repaired_seed(seed, capsys):
    with Cluster() as cluster:
        cluster.client().create_table(TableName="orders", BillingMode="PAY_PER_REQUEST", **KEYS)
        for _ in range(2):
            fail_to_load(cluster, seed)
        load(cluster, seed)
        assert ids(cluster.client(), "orders") == ["a", "b"]
    assert "has written stay in orders" in capsys.readouterr().err


def test_an_update_of_an_older_table_is_not_repeated(seed):
    key = {"id": {"S": "a"}}
    update = {"Key": key, "UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": {"N": "1"}}}
    (seed / "add.json").write_text(json.dumps({"TableName": "counts", **update}))
    with Cluster() as cluster:
        client = cluster.client()
        client.create_table(TableName="counts", BillingMode="PAY_PER_REQUEST", **KEYS)
        client.get_waiter("table_exists").wait(TableName="counts", WaiterConfig={"Delay": 1})
        fail_to_load(cluster, seed)
        with pytest.raises(CommandError, match="changed counts, and cannot be undone"):
            load(cluster, seed, append=True)
        assert client.get_item(TableName="counts", Key=key, ConsistentRead=True)["Item"]["n"] == {"N": "1"}


def test_a_bad_seed_names_the_file_and_the_cause(seed, tmp_path):
    (seed / "orders.jsonl").write_text('{"id": "c"}\n{"other": 1}\n')
    (tmp_path / "empty").mkdir()
    for folder, message in [
        ("seed", r"orders\.jsonl:2: .*key id"),
        ("empty", "has no files"),
        ("no", "cannot be read"),
    ]:
        with pytest.raises(ValueError, match=message):
            Cluster(seed=tmp_path / folder).start()


@pytest.mark.rotating
@pytest.mark.usefixtures("seed")
def test_the_fixtures_follow_the_seed_fixture_and_the_marker(tmp_path):
    table_in(tmp_path / "other", "users", "id\na\n")
    (tmp_path / "pytest.ini").write_text("[pytest]\n")
    (tmp_path / "conftest.py").write_text(
        "import pytest\n@pytest.fixture(scope='session')\ndef trizone_seed():\n    return 'seed'\n"
    )
    (tmp_path / "test_it.py").write_text(
        "import pytest\n"
        "def test_default(trizone_client, trizone): assert trizone_client.list_tables()['TableNames'] == ['orders']\n"
        "@pytest.mark.trizone_seed('other')\n"
        "def test_marker(trizone_client): assert trizone_client.list_tables()['TableNames'] == ['users']\n"
        "@pytest.mark.trizone_seed(None)\n"
        "def test_none(trizone_client): assert trizone_client.list_tables()['TableNames'] == []\n"
    )
    command = [sys.executable, "-m", "pytest", "-p", "trizone.pytest_plugin", "--strict-markers"]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert "3 passed" in done.stdout, done.stdout
