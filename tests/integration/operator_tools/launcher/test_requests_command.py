"""`trizone requests`, and how unsupported operations show."""

import os
import signal
import subprocess
import sys

import pytest

from tests.integration.api.streams import create, failure, key
from tests.integration.threaded_services import ThreadedServices
from trizone import Cluster
from trizone.cli.requests import Watcher
from trizone.errors import AccessError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended


@pytest.mark.rotating
def test_requests_are_printed_as_they_come(trizone_cluster, trizone_client):
    client = trizone_client
    create(client, name="orders")
    command = [sys.executable, "-m", "trizone", "requests", trizone_cluster.endpoint]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as process:
        try:
            assert process.stdout.readline().split() == ["time", "operation", "table", "status", "ms", "error"]
            client.batch_get_item(RequestItems={"orders": {"Keys": [key("a")]}})
            client.execute_statement(Statement="SELECT * FROM orders")
            failure(client.execute_statement, Statement="SELEC")
            failure(client.get_item, TableName="a\x1b[2J\n\x9b", Key=key("a"))
            lines = [process.stdout.readline().rstrip("\n") for _ in range(4)]
        finally:
            process.send_signal(signal.SIGTERM)
    assert [line.split()[1:4] for line in lines] == [
        ["BatchGetItem", "orders", "200"],
        ["ExecuteStatement", "orders", "200"],
        ["ExecuteStatement", "-", "400"],
        ["GetItem", r"a\x1b[2J\n\x9b", "400"],
    ]
    assert "ValidationException: " in lines[3]
    assert lines[3].isprintable()


def test_verbose_lines_have_the_key_with_its_control_characters_escaped(trizone_cluster, trizone_client):
    create(trizone_client, name="orders")
    command = [sys.executable, "-m", "trizone", "requests", "--verbose", trizone_cluster.endpoint]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            process.stdout.readline()
            trizone_client.get_item(TableName="orders", Key=key("a\x9b"))
            _, units, shown_key = (process.stdout.readline().strip() for _ in range(3))
        finally:
            process.terminate()
    assert units == "orders: 0.5 RCU"
    assert r'"a\x9b"' in shown_key


def test_watching_needs_credentials_where_requests_do(monkeypatch, capsys):
    monkeypatch.setenv("AWS_REGION", "us-east-1")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "ADMIN")
    monkeypatch.delenv("AWS_SESSION_TOKEN", raising=False)
    with Cluster(credentials=("ADMIN", "right")) as cluster:
        for secret in ("", "wrong"):
            monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", secret)
            with pytest.raises(AccessError, match="refused the request"):
                Watcher(RouterClient(parse_endpoint(cluster.endpoint)))
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "right")
        watcher = Watcher(RouterClient(parse_endpoint(cluster.endpoint)))
        cluster.client().list_tables()
        assert [record.operation for record in watcher.poll()] == ["ListTables"]
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
        cluster.client().list_tables()
        assert watcher.poll() == watcher.poll() == []
    assert capsys.readouterr().err.count("Still trying") == 1


def test_an_unsupported_operation_is_logged_once_and_counted_by_name(caplog):
    with ThreadedServices() as cluster:
        target = {"X-Amz-Target": "DynamoDB_20120810.SortTables"}
        cluster.client.meta.events.register("before-call", lambda params, **_: params["headers"].update(target))
        for _ in range(3):
            failure(cluster.client.list_tables)
        samples = [sample for family in cluster.services.router.requests.collect() for sample in family.samples]
    labels = {"operation": "SortTables", "status": "400", "error": "UnknownOperationException"}
    assert [sample.value for sample in samples if sample.labels == labels] == [3]
    assert sum("SortTables" in message for message in caplog.messages) == 1
