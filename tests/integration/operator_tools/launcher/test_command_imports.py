"""Commands start quickly, because each imports only the client that it needs. They run here against a real cluster."""

import json
import os
import shlex
import signal
import subprocess
import sys

import pytest

from tests.support.launching import running
from trizone.__main__ import parser

pytestmark = pytest.mark.extended

PROCESSES = ("grpc", "google.protobuf", "lmdb", "uvloop", "trizone.router", "trizone.storagenode", "trizone.autoadmin")
UNUSED = ("asyncio", "boto3", "botocore", "cryptography", "numpy", "prompt_toolkit")
WITH_EVENT_LOOP = ("table export", "trigger run")
TABLE = {
    "BillingMode": "PAY_PER_REQUEST",
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
}
FILES = {
    "orders.csv": "id,city\na,Oslo\n",
    "shop.json": json.dumps({"Resources": {"Carts": {"Type": "AWS::DynamoDB::Table", "Properties": TABLE}}}),
    "app.py": "def handler(event, context):\n    pass\n",
    "noting.py": "notes = open('notes.txt', 'w')\ndef note(item):\n    notes.write(item['id'])\n",
}

# Each story is a list of commands with their arguments. It begins with the table `orders`.
STORIES = {
    "items": [
        ("sql", "-e 'SELECT * FROM orders' -e '\\describe orders'"),
        ("table describe", "orders"),
        ("table hot", "orders"),
        ("table export", "orders dump"),
    ],
    "copies": [
        ("table import", "orders.csv --name more --key id"),
        ("table copy", "more --from {endpoint} {single_process}"),
        ("table delete", "more --delete-items"),
    ],
    "backfills": [
        ("table backfill", "orders --set label={{city}} --write-units 1000 --undo-file undo.jsonl"),
        ("table undo-backfill", "orders undo.jsonl --write-units 1000"),
    ],
    "stacks": [
        ("stack plan", "shop.json --name shop"),
        ("stack deploy", "shop.json --name shop"),
        ("stack list", ""),
        ("stack delete", "shop"),
    ],
    "triggers": [
        ("trigger run", "orders --handler app.handler --enable-stream"),
        ("trigger list", ""),
        ("trigger failures", "orders"),
        ("trigger delete", "orders"),
    ],
    "faults": [("fault add throttle", "--table orders --next 1"), ("fault list", ""), ("fault clear", "")],
    "advice": [("design init", "--table orders"), ("design advise", "--seconds 1"), ("requests", "--recent")],
}
EXIT_CODES = {"design advise": 1}  # it has seen no request
FOR_TEST_SERVERS = [("clock advance", "1"), ("reset", "")]
# These read the status or call auto-admin. Their messages are protobuf even if a router relays them.
FOR_OPERATORS = (
    *("status", "tables", "table list", "table throttle", "table discard-stream", "jobs", "throttling", "console"),
    *("node", "partition", "regions", "cluster", "archive", "support-bundle", "user", "key", "scenario"),
)
WITHOUT_HTTP = ("stop", "logs", "cache")


def imports_of(folder, command, arguments):
    """Run a command to its end, and return the names of the modules that it has imported."""
    words = [sys.executable, "-X", "importtime", "-m", "trizone", *command.split(), *shlex.split(arguments)]
    environment = os.environ | {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any"}
    lines = []
    with subprocess.Popen(
        words, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        for line in process.stdout:
            lines.append(line)
            if command == "trigger run" and "Ctrl-C" in line:
                process.send_signal(signal.SIGTERM)
    printed = [line for line in lines if not line.startswith("import time:")]
    assert process.returncode == EXIT_CODES.get(command, 0), (command, printed)
    return {line.rpartition("|")[2].strip() for line in lines if line.startswith("import time:")}


def check_only_http(folder, command, arguments):
    modules = imports_of(folder, command, arguments)
    assert "http.client" in modules
    allowed = {"asyncio"} if command in WITH_EVENT_LOOP else set()
    assert modules & {*PROCESSES, *UNUSED} <= allowed, command


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("commands")
    for name, text in FILES.items():
        (folder / name).write_text(text)
    return folder


@pytest.fixture(scope="module")
def endpoint(folder):
    """The endpoint of a cluster that the commands also find in ./data."""
    with running("--data", f"{folder}/data", "--port", "0", "--set", "log_segment_bytes=1048576") as up:
        endpoint = up.endpoint()
        imports_of(folder, "table import", "orders.csv --key id")
        yield endpoint


@pytest.fixture(scope="module")
def single_process():
    """The option that names a test server, which commands reach only through its endpoint."""
    with running("--single-process", "--port", "0") as up:
        yield f"--endpoint {up.endpoint()}"


@pytest.mark.parametrize("story", STORIES)
def test_a_command_that_only_sends_http_imports_neither_grpc_nor_protobuf(folder, endpoint, single_process, story):
    for command, arguments in STORIES[story]:
        check_only_http(folder, command, arguments.format(endpoint=endpoint, single_process=single_process))


def test_neither_do_the_commands_for_a_test_server(folder, single_process):
    for command, arguments in FOR_TEST_SERVERS:
        check_only_http(folder, command, f"{arguments} {single_process}")


@pytest.mark.parametrize("command", ["table list", "throttling"])
def test_a_command_that_a_router_relays_imports_no_grpc(folder, single_process, command):
    assert imports_of(folder, command, single_process) & {*PROCESSES} == {"google.protobuf"}


@pytest.mark.usefixtures("endpoint")
def test_the_status_needs_neither_http_nor_the_operators_commands(folder):
    modules = imports_of(folder, "status", "")
    assert "grpc" in modules
    assert not modules & {"http.client", "trizone.cluster.clients.commands", "trizone.dynamo.expressions"}


@pytest.mark.usefixtures("endpoint")
def test_the_quick_exit_still_flushes_a_file_that_a_users_function_left_open(folder):
    imports_of(folder, "table backfill", "orders --transform noting.py:note --write-units 1000 --dry-run")
    assert set((folder / "notes.txt").read_text()) == {"a"}


def test_a_temporary_server_needs_no_client(folder):
    modules = imports_of(folder, "run", "-- true")
    assert "trizone.storagenode.node" in modules
    assert not modules & {"grpc", "http.client", "trizone.operator_tools.launcher.composition"}


def test_each_command_that_takes_a_cluster_is_listed_here():
    tried = [command for story in (*STORIES.values(), FOR_TEST_SERVERS) for command, _ in story]
    listed = tuple(f"trizone {name} " for name in (*tried, "fault add", *FOR_OPERATORS, *WITHOUT_HTTP))
    commands = [f"{each.prog} " for each in parser().walk() if "--endpoint" in each.format_usage()]
    assert "trizone sql " in commands
    assert not [command for command in commands if not command.startswith(listed)]
