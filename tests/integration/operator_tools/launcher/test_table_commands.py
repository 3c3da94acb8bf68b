"""`trizone table list`, `describe` and `delete`."""

import http.server
import json
import socket
import threading

import pytest

from tests.support.endpoint import connect
from trizone import Cluster
from trizone.__main__ import main
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.table import Index, KeySchema

INDEX = Index("by_day", KeySchema(("day",), ("id",)), "INCLUDE", ("total",))
ORDERS = TableSpec(KeySchema(("id",)), {"id": "S", "day": "N"}, "orders", global_indexes=(INDEX,), tags={"a": "b"})


@pytest.fixture
def cluster():
    with Cluster(lazy_partitions=False) as started:
        yield started


@pytest.fixture
def client(cluster):
    client = connect(cluster.endpoint)
    client.create_table(**ORDERS.request)
    client.put_item(TableName="orders", Item={"id": {"S": "1"}})
    return client


@pytest.fixture
def table(cluster, capsys):
    def run(line, code=0):
        assert main(["table", *line.split(), "--endpoint", cluster.endpoint]) == code
        return "".join(capsys.readouterr())

    return run


def answer_with(monkeypatch, answer):
    monkeypatch.setattr("trizone.toolkit.terminal.text.can_ask", lambda: True)
    monkeypatch.setattr("trizone.toolkit.terminal.text.is_confirmed", answer)


def test_list_and_describe(client, table):
    client.update_time_to_live(TableName="orders", TimeToLiveSpecification={"Enabled": True, "AttributeName": "e\x1b"})
    assert [each["name"] for each in json.loads(table("list --json"))] == ["orders"]
    lines = {" ".join(line.split()) for line in table("describe orders").splitlines()}
    assert lines >= {"partition key id (S)", "capacity on demand", "time to live e\\x1b", "tags a=b"}
    assert "by_day global ACTIVE day (N) id (S) INCLUDE total" in lines
    assert TableSpec.from_json(json.loads(table("describe orders --json")), lambda _: None).table == ORDERS.table
    assert "Did you mean orders?" in table("describe order", code=1)


def test_items_are_deleted_only_with_consent(client, table, monkeypatch):
    assert "add --delete-items" in table("delete orders", code=1)
    answer_with(monkeypatch, lambda _: False)
    table("delete orders", code=1)
    assert client.scan(TableName="orders", ConsistentRead=True)["Count"] == 1
    answer_with(monkeypatch, lambda question: "orders" in question)
    table("delete orders")
    assert "There is no table orders" in table("delete orders", code=1)


def test_an_empty_table_needs_no_consent(client, table):
    client.delete_item(TableName="orders", Key={"id": {"S": "1"}})
    assert json.loads(table("delete orders --json"))["TableDescription"]["TableName"] == "orders"
    assert client.list_tables()["TableNames"] == []


@pytest.mark.parametrize("fault", ["throttle", "empty-page"])
def test_a_fault_does_not_make_a_table_look_empty(fault, cluster, client, table):
    assert main(["fault", "add", fault, "--table", "orders", cluster.endpoint]) == 0
    assert "add --delete-items" in table("delete orders", code=1)
    table("delete orders --delete-items")
    assert client.list_tables()["TableNames"] == []


def test_a_protected_table_stays(client, table):
    client.update_table(TableName="orders", DeletionProtectionEnabled=True)
    assert "has deletion protection" in table("delete orders --delete-items", code=1)
    assert client.list_tables()["TableNames"] == ["orders"]


def test_a_table_that_was_created_again_during_the_question_stays(client, table, monkeypatch):
    answer_with(
        monkeypatch, lambda _: client.delete_table(TableName="orders") and client.create_table(**ORDERS.request)
    )
    assert "created again" in table("delete orders", code=1)
    assert client.list_tables()["TableNames"] == ["orders"]


def test_another_server_is_refused(capsys):
    class Other(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Other) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert main(["table", "delete", "orders", "--endpoint", f"http://127.0.0.1:{server.server_port}"]) == 1
    assert "is not Trizone" in capsys.readouterr().err


def test_a_name_of_aws_is_refused_before_it_is_looked_up(cluster, monkeypatch, capsys):
    monkeypatch.setattr("trizone.toolkit.client.destination.aws_region_in", lambda _: "us-east-1")
    monkeypatch.setattr(socket, "gethostbyname", lambda _: pytest.fail("it looked the name up"))
    assert main(["table", "delete", "orders", "--endpoint", cluster.endpoint]) == 1
    assert "is DynamoDB on AWS" in capsys.readouterr().err
