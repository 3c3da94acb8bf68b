"""`trizone sql` without a terminal: its formats, errors and commands, on three replicas."""

import json
import os
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from tests.support.launching import called, running, trizone_command
from trizone.cli.shell.backslash import COMMANDS
from trizone.cli.shell.options import ShellOptions
from trizone.cli.shell.shell import Shell
from trizone.errors import CommandError
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import parse_endpoint

DIGITS = "1234567890123456789.0123456789012345678"
EVERY_TYPE = {
    "n": {"N": DIGITS},
    "tiny": {"N": "1E-130"},
    "s": {"S": '=1+1\x1b[2J\x9b\u2028"é\r\n'},
    "empty": {"S": ""},
    "b": {"B": b"\x00\xff"},
    "sets": {"L": [{"SS": ["a", "b"]}, {"NS": ["1", DIGITS]}, {"BS": [b"\x01"]}]},
    "m": {"M": {"$SS": {"L": []}, "S": {"S": "looks typed"}, "null": {"NULL": True}}},
    "truth": {"BOOL": False},
}


def items_of(cluster, table):
    return cluster.client().scan(TableName=table, ConsistentRead=True)["Items"]


def rows(output):
    return [json.loads(line) for line in output.splitlines()]


def piped(cluster, script, *options):
    command = trizone_command("sql", "--endpoint", cluster.endpoint, *options)
    return subprocess.run(command, input=script, capture_output=True, timeout=60, check=False)


@pytest.fixture(scope="module")
def orders(cluster):
    def index(name, *keys):
        schema = [{"AttributeName": key, "KeyType": role} for key, role in zip(keys, ("HASH", "RANGE"), strict=False)]
        return {"IndexName": name, "KeySchema": schema, "Projection": {"ProjectionType": "ALL"}}

    client = cluster.client()
    client.create_table(
        TableName="orders",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=index("", "PK", "SK")["KeySchema"],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("PK", "SK", "kind")],
        GlobalSecondaryIndexes=[index("by_kind", "kind", "SK")],
        LocalSecondaryIndexes=[index("own_kind", "PK", "kind")],
    )
    client.get_waiter("table_exists").wait(TableName="orders", WaiterConfig={"Delay": 0.05, "MaxAttempts": 400})
    for sort in "abz":
        client.put_item(TableName="orders", Item={"PK": {"S": "p"}, "SK": {"S": sort}, "kind": {"S": "k"}})


@pytest.mark.parametrize(
    ("key", "others"),
    [
        ("id", EVERY_TYPE),
        ("Item", {}),
        ("Keys", {"Metadata": {"M": {}}}),
        ("id2", {"Items": {"L": []}, "TableName": {"S": "t"}, "Item": {"M": {}}, "Records": {"L": []}}),
    ],
)
def test_typed_json_imports_to_an_equal_table(key, others, cluster, sql, tmp_path):
    sql(f"\\create from-{key} {key}")
    for number in range(3):
        cluster.client().put_item(TableName=f"from-{key}", Item={key: {"S": str(number)}, **others})
    file = tmp_path / "items.json"
    file.write_text(sql(f'SELECT * FROM "from-{key}"', "--format", "typed-json"))
    imported = called("table", "import", str(file), "--name", f"to-{key}", "--key", key, "--endpoint", cluster.endpoint)
    assert (imported.returncode, imported.stderr) == (0, "")
    assert len(items_of(cluster, f"from-{key}")) == 3
    assert items_of(cluster, f"to-{key}") == items_of(cluster, f"from-{key}")


def test_csv_imports_to_an_equal_table(cluster, sql, tmp_path):
    sql("\\create sheet id:N")
    cluster.client().put_item(
        TableName="sheet", Item={"id": {"N": DIGITS}, **EVERY_TYPE, "s": {"S": "=1;\n@a\x1b\0\x9b\rb"}}
    )
    (tmp_path / "copy.csv").write_text(sql("SELECT * FROM sheet", "--format", "csv"), newline="")
    assert (
        called("table", "import", str(tmp_path / "copy.csv"), "--key", "id", "--endpoint", cluster.endpoint).returncode
        == 0
    )
    assert items_of(cluster, "copy") == items_of(cluster, "sheet")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_script_from_windows_stops_at_its_first_error(encoding, cluster):
    table = encoding.replace("-", "")
    insert = f"INSERT INTO {table} VALUE"
    lines = [f"\\create {table} id", f"{insert} {{'id': 'é'}};", f"SELECT * FROM {table};", f"{insert} {{'id': 'é'}};"]
    ended = piped(cluster, "\r\n".join([*lines, f"{insert} {{'id': 'late'}};"]).encode(encoding))
    assert (ended.returncode, ended.stdout.decode()) == (1, '{"id": "é"}\n')
    assert ended.stderr.decode().startswith("Line 4: DuplicateItem")
    assert items_of(cluster, table) == [{"id": {"S": "é"}}]


def test_a_script_in_another_encoding_stores_no_wrong_text(cluster):
    ended = piped(cluster, "\\create latin id\nINSERT INTO latin VALUE {'id': 'é'};".encode("latin-1"))
    assert (ended.returncode, ended.stderr) == (1, b"Line 2 is not UTF-8; save the file as UTF-8.\n")
    assert items_of(cluster, "latin") == []


@pytest.mark.parametrize(
    ("statement", "summary"),
    [
        ("SELECT * FROM orders WHERE PK = 'p' AND SK = 'a'", "1 read unit, by key."),
        ("SELECT * FROM orders WHERE PK IN ['p', 'q']", "read units, by key."),
        ("SELECT * FROM orders WHERE PK = 'p' OR kind = 'k'", "by a scan of table orders."),
        ("SELECT * FROM orders WHERE SK = 'a'", "by a scan of table orders."),
        ("SELECT * FROM orders.by_kind WHERE kind = 'k'", "0.5 read units, by key of index by_kind."),
        ("SELECT * FROM orders.by_kind WHERE PK = 'p'", "by a scan of index by_kind."),
        ("SELECT * FROM orders.own_kind WHERE PK = 'p'", "1 read unit, by key of index own_kind."),
        ("\\reads eventual\nSELECT * FROM orders WHERE PK = 'p'", "0.5 read units, by key."),
        ('SELECT * FROM orders WHERE PK = "p"', "by a scan of table orders."),
        ("UPDATE orders SET n = 1 WHERE PK = 'p' AND SK = 'a'", "3 write units."),
    ],
)
@pytest.mark.usefixtures("orders")
def test_the_summary_has_the_capacity_and_tells_a_scan(statement, summary, sql):
    assert sql(statement, "--format", "table").rstrip().endswith(summary)


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("SELECT * FROM ordrs", "There is no table ordrs. Did you mean orders?"),
        ("SELECT * FROM orders LIMIT 3", "DynamoDB has no LIMIT"),
        ("SELECT * FROM orders WHERE PK = ‘p’", "replace the curly quotes"),
        ("SELECT * FROM orders WHERE user = 'a'", 'write "user"'),
        ("SELECT größe FROM orders", "'ö' may stand only inside quotes"),
        ("SELECT * FROM order-lines", 'write "order-lines"'),
        ("INSERT INTO orders (PK, SK) VALUES ('a', 'b')", "INSERT INTO shop VALUE {"),
        ("SELECT * FROM order-lines.v2", 'write "order-lines.v2"'),
        ("SELECT count(*) FROM orders", "no aggregates"),
        ("UPDATE orders SET n = 1 WHERE PK = 'no' AND SK = 'no'", "No item has this key"),
        ("CREATE TABLE t (id text)", "see \\create"),
        ("SELECT * FROM orders WHERE PK = '\udcff'", "cannot be sent"),
        ("\\tabels", "Did you mean \\tables?"),
        ("\\", "\\help lists them"),
        ("\\create t", "Write it as: \\create TABLE KEY [SORT_KEY]"),
        ("\\create abc id:number", "must be S, N or B"),
        ("\\create abc id id:N", "different names"),
        ("\\create orders id", "ResourceInUseException"),
        ("\\describe 'orders", "A quote is not closed"),
        ("\\locate orders a b c", "must consist of PK, and optionally SK"),
        ("\\locate orders/by_knd k", "Did you mean by_kind?"),
        ("\\format xml", "The formats are"),
        ("\\kill us-east-1a-1", "There is no command \\kill"),
    ],
)
@pytest.mark.usefixtures("orders")
def test_a_mistake_gets_one_line_of_advice(text, advice, sql):
    (line,) = sql(text, fails=True).splitlines()
    assert advice in line


@pytest.mark.usefixtures("orders")
def test_tables_are_listed_and_described(sql):
    sql("\\create typed id:N 'a b:B'")
    listed = {row["table"]: row for row in rows(sql("show tables"))}
    assert (listed["typed"]["partition_key"], listed["typed"]["sort_key"]) == ("id (N)", "a b (B)")
    described = [(row["name"], row["kind"], row["partition_key"]) for row in rows(sql("DESCRIBE orders;"))]
    assert described == [
        ("orders", "table", "PK (S)"),
        ("by_kind", "global index", "kind (S)"),
        ("own_kind", "local index", "PK (S)"),
    ]


@pytest.mark.usefixtures("orders")
def test_locate_follows_splits_inside_a_partition_key(cluster, sql):
    def partitions(words):
        found = rows(sql(f"\\locate {words}"))
        ids = {row["partition"] for row in found}
        assert len({(row["partition"], row["zone"]) for row in found}) == len(found) == 3 * len(ids)
        return ids

    sql("\\create lines PK SK:N")
    left, right = cluster.split("lines", ["p", 10])
    assert [partitions(f"lines p {sort}") for sort in ("9", "10", "11", "")] == [
        {left},
        {right},
        {right},
        {left, right},
    ]
    _, right = cluster.split("orders", "p")
    assert partitions("orders/own_kind p k") == partitions("orders p") == {right}
    left, right = cluster.split("orders/by_kind", ["k", "b"])
    assert [partitions(f"orders/by_kind k {sort}") for sort in ("a", "b", "")] == [{left}, {right}, {left, right}]


def test_a_write_whose_reply_is_lost_is_not_repeated_but_a_throttled_one_is(cluster, sql):
    sql("\\create counters id\nINSERT INTO counters VALUE {'id': 'a', 'n': 0}")
    assert called("fault", "add", "lost-reply", "--table", "counters", "--next", "1", cluster.endpoint).returncode == 0
    add = "UPDATE counters SET n = n + 1 WHERE id = 'a' RETURNING ALL NEW *"
    assert "may have been applied" in sql(add, fails=True)
    assert called("fault", "add", "throttle", "--table", "counters", "--next", "2", cluster.endpoint).returncode == 0
    ended = called("sql", cluster.endpoint, "-e", add)
    assert ended.stderr.startswith("Retrying after")
    assert rows(ended.stdout) == [{"id": "a", "n": 2}]


@pytest.mark.parametrize(("limit_s", "code"), [(60, 0), (0, 1)])
@pytest.mark.usefixtures("orders")
def test_a_failed_read_is_retried_only_within_the_time_limit(limit_s, code, cluster, monkeypatch):
    monkeypatch.setattr("trizone.cli.shell.statements.RETRY_S", limit_s)
    fault = ("internal-error", "--operation", "ExecuteStatement", "--next", "1")
    assert called("fault", "add", *fault, cluster.endpoint).returncode == 0
    assert called("sql", cluster.endpoint, "-e", "SELECT * FROM orders").returncode == code


@pytest.mark.usefixtures("orders")
def test_only_the_first_csv_has_a_byte_order_mark(sql):
    output = sql("SELECT absent FROM orders; SELECT PK FROM orders; SELECT SK FROM orders", "--format", "csv")
    assert (output.count("(S)"), output.rfind("\ufeff")) == (2, 0)


def test_an_open_shell_does_not_follow_its_port_to_another_cluster(monkeypatch):
    monkeypatch.setattr("trizone.cli.shell.shell.IDLE_S", 0)
    with running("--single-process", "--port", "0") as first:
        endpoint = parse_endpoint(first.endpoint())
        shell = Shell(connect(endpoint), ShellOptions("json", is_consistent=True), COMMANDS)
        shell.run("\\create abc id")
    with pytest.raises(CommandError, match=f"The cluster at {endpoint} does not answer"):
        shell.run("\\tables")
    with running("--single-process", "--port", str(endpoint.port)) as second:
        second.endpoint()
        for text in ("DELETE FROM abc WHERE id = 'a'", "\\create abc id"):
            with pytest.raises(CommandError, match="Another server has taken over"):
                shell.run(text)
        shell.run("\\quit")
    assert shell.has_quit


def test_aws_is_refused_without_a_connection(monkeypatch):
    monkeypatch.setattr("socket.getaddrinfo", lambda *_: pytest.fail("it connected"))
    monkeypatch.setattr("trizone.toolkit.local.discovery.find_directory", lambda *_: None)
    ended = called("sql", "--endpoint", "https://dynamodb.us-east-1.amazonaws.com", "-e", "SELECT * FROM abc")
    assert (ended.returncode, "works only on Trizone" in ended.stderr) == (2, True)


def test_only_the_prompt_imports_prompt_toolkit(cluster):
    command = trizone_command("sql", cluster.endpoint, "-e", "\\tables")
    ended = subprocess.run(command, env={**os.environ, "PYTHONPROFILEIMPORTTIME": "1"}, capture_output=True, check=True)
    assert b"trizone.cli.shell.batch" in ended.stderr
    assert b"prompt_toolkit" not in ended.stderr


class TestTheVariableOfTheSdks:
    @pytest.fixture(autouse=True)
    def _in_an_application(self, cluster, tmp_path, monkeypatch):
        monkeypatch.chdir(tmp_path)
        monkeypatch.setenv("AWS_ENDPOINT_URL_DYNAMODB", cluster.endpoint)

    @pytest.mark.parametrize("line", ["sql -e \\tables", "status --json", "table describe orders --json", "fault list"])
    @pytest.mark.usefixtures("orders")
    def test_the_shell_and_reading_commands_follow_it_and_say_so(self, line, cluster):
        ended = called(*line.split())
        assert ended.stderr == f"Using the cluster at {cluster.endpoint}, which AWS_ENDPOINT_URL_DYNAMODB names.\n"
        assert ended.returncode == 0

    @pytest.mark.parametrize(
        "line", ["table delete orders --delete-items", "throttling dynamodb", "fault clear", "tables --data data"]
    )
    def test_changing_commands_and_named_folders_do_not(self, line):
        assert called(*line.split()).stderr.startswith("There is no cluster in")

    def test_a_stopped_cluster_in_the_default_folder_comes_first(self, tmp_path):
        (tmp_path / "data").mkdir()
        stopped = {"cluster_id": "c", "region": "us-east-1", "zones": ["us-east-1a"], "nodes_per_zone": 1}
        (tmp_path / "data" / "cluster.json").write_text(json.dumps({"format": 1, **stopped}))
        assert "is not running" in called("sql", "-e", "\\tables").stderr

    @pytest.mark.parametrize("url", ["http://192.0.2.1:8000", "http://localhost.invalid:8000", "nonsense"])
    def test_no_other_machine_is_asked(self, url, monkeypatch):
        monkeypatch.setenv("AWS_ENDPOINT_URL_DYNAMODB", url)
        for name in ("getaddrinfo", "gethostbyname"):
            monkeypatch.setattr(f"socket.{name}", lambda *_: pytest.fail("it connected"))
        assert called("sql", "-e", "\\tables").stderr.startswith("There is no cluster in")

    def test_another_server_on_loopback_gets_neither_credentials_nor_statements(self, monkeypatch):
        seen = []

        class Other(BaseHTTPRequestHandler):
            def do_GET(self):
                seen.append(self.headers.get("authorization"))
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_):
                pass

        with HTTPServer(("127.0.0.1", 0), Other) as server:
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            monkeypatch.setenv("AWS_ENDPOINT_URL_DYNAMODB", f"http://127.0.0.1:{server.server_port}")
            monkeypatch.setenv("AWS_ACCESS_KEY_ID", "any")
            monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "any")
            ended = called("sql", "-e", "DELETE FROM abc WHERE id = 1")
            server.shutdown()
        assert ended.stderr.startswith("There is no cluster in")
        assert seen == [None]
