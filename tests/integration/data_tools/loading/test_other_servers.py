"""`trizone table export` and `import` with a small server that is not Trizone."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.support.launching import called

pytestmark = pytest.mark.usefixtures("empty_environment")

TAGS = [{"Key": "a", "Value": "1"}, {"Key": "b", "Value": "2"}]
TABLE = {
    "TableName": "orders",
    "TableStatus": "ACTIVE",
    "TableArn": "arn:aws:dynamodb:us-east-1:000000000000:table/orders",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
}


class Handler(BaseHTTPRequestHandler):
    """Has one table without a TableId, whose tags take two pages."""

    def do_GET(self):
        self.reply(self.server.root_status, {})

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        operation = self.headers["x-amz-target"].partition(".")[2]
        if operation == "Scan" and self.server.is_recreated_by_a_scan:
            self.server.table["CreationDateTime"] += 1
        tags = {"Tags": TAGS[1:]} if "NextToken" in request else {"Tags": TAGS[:1], "NextToken": "more"}
        answers = {"DescribeTable": {"Table": self.server.table}, "ListTagsOfResource": tags}
        self.reply(200, (answers | {"Scan": {"Items": [{"id": {"S": "one"}}]}}).get(operation, {}))

    def reply(self, status, content):
        body = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.table, server.root_status, server.is_recreated_by_a_scan = TABLE | {"CreationDateTime": 1}, 200, False
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize("root_status", [200, 400, 404])
def test_an_export_has_all_tags_and_needs_no_table_id(server, root_status):
    server.root_status = root_status
    result = called("table", "export", "orders", "dump", server.url)
    assert result.stdout.startswith("Exported 1 item of orders"), result.stderr
    (schema,) = Path("dump").rglob("table.json")
    assert json.loads(schema.read_text())["Tags"] == TAGS


def test_an_export_notices_a_new_table_by_its_time_of_creation(server):
    server.is_recreated_by_a_scan = True
    result = called("table", "export", "orders", "dump", server.url)
    assert (result.returncode, "created again" in result.stderr) == (1, True)


@pytest.mark.parametrize(
    ("file", "content", "unused"),
    [("a.json", '{"id": "a"}', {"--delimiter", "--trim", "--sheet"}), ("a.csv", "id\na\n", {"--sheet"})],
)
def test_an_import_names_the_options_that_its_files_do_not_use(server, file, content, unused):
    server.table["ItemCount"] = 1
    Path(file).write_text(content)
    options = ("--name", "orders", "--append", "--delimiter", ";", "--trim", "--sheet", "first")
    result = called("table", "import", file, server.url, *options)
    assert result.returncode == 0, result.stderr
    lines = [line for line in (result.stdout + result.stderr).splitlines() if "is not used" in line]
    assert {word for line in lines for word in line.split() if word.startswith("--")} == unused
