"""The source and the destination of a copy: clusters behind proxies on loopback, whose responses a test can change."""

import http.client
import json
import threading
import zlib
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from trizone.__main__ import main
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

PAGE_ITEMS = 10


class Refusal(Exception):  # noqa: N818
    """A hook raises it to answer with an error."""

    def __init__(self, kind, status=400):
        self.kind, self.status = kind, status


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self._answer(200, b"healthy: dynamodb.us-east-1.amazonaws.com ", self.server.health_headers)

    def do_POST(self):
        proxy, operation = self.server, self.headers["x-amz-target"].partition(".")[2]
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        proxy.calls.append((operation, request))
        proxy.last_headers = self.headers
        if operation == "Scan":
            request["Limit"] = min(request["Limit"], PAGE_ITEMS)
        try:
            proxy.before.get(operation, lambda _: None)(request)
            with closing(http.client.HTTPConnection(proxy.client.endpoint.address)) as connection:
                connection.request("POST", "/", json.dumps(request), {"x-amz-target": self.headers["x-amz-target"]})
                response = connection.getresponse()
                status, body = response.status, response.read()
            if status == 200 and operation in proxy.after:
                proxy.after[operation](content := json.loads(body))
                body = json.dumps(content).encode()
        except Refusal as refusal:
            status, body = refusal.status, json.dumps({"__type": f"x#{refusal.kind}", "message": "No"}).encode()
        self._answer(status, proxy.damage(body), {"x-amz-crc32": zlib.crc32(body)})

    def _answer(self, status, body, headers):
        with suppress(ConnectionError):  # a test has killed the command
            self.send_response_only(status)
            for header in {"content-length": len(body), **headers}.items():
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(body)


class Proxy(ThreadingHTTPServer):
    """`before` and `after` have a hook for an operation's request and response. `client` bypasses the proxy."""

    request_queue_size = 64

    def __init__(self, cluster):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.client, self.url = RouterClient(parse_endpoint(cluster.endpoint)), f"http://127.0.0.1:{self.server_port}"
        self.calls, self.before, self.after, self.damage = [], {}, {}, lambda body: body
        self.health_headers = {"server": "Trizone"}
        threading.Thread(target=self.serve_forever, args=(0.005,)).start()

    def stop(self):
        self.shutdown()
        self.server_close()
        self.client.close()

    def create(self, name="orders", items=(), **members):
        request = {"TableName": name, "KeySchema": keys("id"), "AttributeDefinitions": strings("id")}
        self.client.create_and_wait(request | {"BillingMode": "PAY_PER_REQUEST"} | members)
        for at in range(0, len(items), 25):
            self.client.write_all({name: [{"PutRequest": {"Item": item}} for item in items[at : at + 25]]})

    def recreate(self, items=()):
        self.delete()
        self.create("orders", items)

    def delete(self):
        self.client.call("DeleteTable", TableName="orders")
        while "orders" in self.names():
            self.client.pause(0.005)

    def names(self):
        return self.client.call("ListTables")["TableNames"]

    def table(self, name="orders"):
        return self.client.call("DescribeTable", TableName=name)["Table"]

    def items(self, name="orders", **members):
        found = self.client.listed(
            "Scan", "Items", "Key", TableName=name, ConsistentRead="IndexName" not in members, **members
        )
        return sorted(found, key=lambda item: item["id"]["S"])

    def count(self, operation):
        return sum(each == operation for each, _ in self.calls)


class CopySides:
    """`copy` runs the command in this process, and keeps its output in `out` and `err`."""

    def __init__(self, source, destination, capsys):
        self.source, self.destination, self._capsys = Proxy(source), Proxy(destination), capsys
        self.words = ["table", "copy", "--from", self.source.url, "--endpoint", self.destination.url]

    def copy(self, *options):
        return self.run(*self.words, *options)

    def run(self, *words):
        code = main(list(words))
        self.out, self.err = self._capsys.readouterr()
        return code


def on_calls(numbers, action):
    """Return a hook that raises a Refusal, or calls a function, at these calls, of which the first is 1."""
    calls = iter(range(1, 10**6))

    def hook(_):
        if next(calls) in numbers:
            if isinstance(action, Refusal):
                raise action
            action()

    return hook


def keys(*names):
    return [{"AttributeName": name, "KeyType": role} for name, role in zip(names, ("HASH", "RANGE"), strict=False)]


def strings(*names):
    return [{"AttributeName": name, "AttributeType": "S"} for name in names]


def index(name, *attributes):
    return {"IndexName": name, "KeySchema": keys(*attributes), "Projection": {"ProjectionType": "KEYS_ONLY"}}


def orders(count, total="100"):
    return [{"id": {"S": f"{each:03}"}, "total": {"N": total}, "owner": {"S": "a"}} for each in range(count)]


INDEXED = {"AttributeDefinitions": strings("id", "owner"), "GlobalSecondaryIndexes": [index("owners", "owner")]}
