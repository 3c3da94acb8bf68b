"""Twenty of the largest bodies at once, and of ten times that size, against a router that may use 1 GiB."""

import gzip
import json
import re
import socket
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from http.client import HTTPResponse
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from bench.harness.server import running_cluster
from trizone.api.http.server import BODY_MAX
from trizone.router.apis.registry import APIS

pytestmark = pytest.mark.slow

CLIENTS = 20
MEMORY_MAX = 1 << 30  # as in deploy/helm/trizone/values.yaml
FORM = "content-type: application/x-www-form-urlencoded"
JSON = "content-type: application/json"
VALIDATE = "Action=ValidateTemplate&Version=2010-05-15&"
SCHEMA = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
}


def target(name):
    return "POST /", f"x-amz-target: {name}"


def filled(start, unit, end="", size=BODY_MAX):
    return (start + unit * ((size - len(start) - len(end)) // len(unit)) + end).encode()


def largest_batch(value):
    """Return a valid BatchWriteItem whose lists repeat `value` as often as it fits. Its first item is only text."""
    count = (BODY_MAX - 100_000) // 24 // (len(json.dumps(value, separators=(",", ":"))) + 1)
    items = [{"id": {"S": str(n)}, "a": {"L": [value] * count} if n else {"S": "x" * 70_000}} for n in range(25)]
    body = {"RequestItems": {"large": [{"PutRequest": {"Item": item}} for item in items]}}
    return json.dumps(body, separators=(",", ":")).encode()


JSON_ROUTES = {
    "dynamodb": target("DynamoDB_20120810.PutItem"),
    "streams": target("DynamoDBStreams_20120810.GetRecords"),
    "scaling": target("AnyScaleFrontendService.RegisterScalableTarget"),
    "lambda": ("POST /2015-03-31/event-source-mappings", JSON),
    "/faults": ("PUT /trizone/faults", JSON),
    "/commands": ("PUT /trizone/commands/Throttling", JSON),
    "/cache": ("PUT /trizone/cache/StoreList", JSON),
    "/triggers": ("PUT /trizone/triggers/any/save", JSON),
}
OWN_LIMITS = {"lambda": 1 << 19, "/faults": 1 << 16, "/commands": 1 << 16, "/cache": 2 << 20, "/triggers": 8 << 20}
UNITS = {"lists": "[],", "chains": '{"":' * 100 + "0" + "}" * 100 + ",", "nesting": "["}
"""Chains of objects take the most memory for each byte."""
CASES = {
    **{
        f"{api} {shape}": (route, partial(filled, '{"a":[', unit, "0]}", OWN_LIMITS.get(api, BODY_MAX)))
        for api, route in JSON_ROUTES.items()
        for shape, unit in UNITS.items()
    },
    **{f"{api} above its limit": (JSON_ROUTES[api], partial(filled, "[", UNITS["chains"], "0]")) for api in OWN_LIMITS},
    "dynamodb batch of numbers": (target("DynamoDB_20120810.BatchWriteItem"), partial(largest_batch, {"N": "1"})),
    "dynamodb batch of lists": (
        target("DynamoDB_20120810.BatchWriteItem"),
        partial(largest_batch, {"L": [{"S": "abc"}]}),
    ),
    "dynamodb statement": (target("DynamoDB_20120810.ExecuteStatement"), lambda: filled('{"Statement":"', "(", '"}')),
    "cloudformation escapes": (("POST /", FORM), lambda: filled(VALIDATE + "TemplateBody=", "%23")),
    "cloudformation largest": (("POST /", FORM), lambda: (VALIDATE + "TemplateBody=" + "%23" * (1 << 20)).encode()),
    "cloudformation fields": (("POST /", FORM), lambda: filled(VALIDATE, "a=&")),
    "sts fields": (("POST /", FORM), lambda: filled("Action=GetCallerIdentity&Version=2011-06-15&", "a=&")),
}


@pytest.fixture(scope="module")
def router(tmp_path_factory):
    """Provide the address of a router in its own process, and a function that returns its peak memory."""
    data = tmp_path_factory.mktemp("bodies") / "data"
    with running_cluster(data, ["--routers", "1"]) as (url, _):
        address = urlsplit(url).hostname, urlsplit(url).port
        table = json.dumps({"TableName": "large", **SCHEMA}).encode()
        assert send(address, target("DynamoDB_20120810.CreateTable"), table) == 200
        (pid,) = (p["pid"] for p in json.loads((data / "run.json").read_text())["processes"] if p["role"] == "router")
        yield address, lambda: int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) << 10


def send(address, route, body, times=1, more=""):
    """Send the body, repeated `times` times, and return the response's status. The router may answer early."""
    head = (
        f"{route[0]} HTTP/1.1\r\nhost: {address[0]}\r\n{route[1]}\r\n{more}content-length: {len(body) * times}\r\n\r\n"
    )
    with socket.create_connection(address, timeout=60) as connection, HTTPResponse(connection) as response:
        with suppress(BrokenPipeError, ConnectionResetError):
            for part in (head.encode(), *[body] * times):
                connection.sendall(part)
        response.begin()
        return response.status


def at_once(*arguments):
    with ThreadPoolExecutor(CLIENTS) as threads:
        return Counter(threads.map(lambda _: send(*arguments), range(CLIENTS)))


def test_the_cases_cover_every_api():
    assert len({name.split()[0] for name in CASES if not name.startswith("/")}) == len(APIS)


@pytest.mark.parametrize("case", CASES)
def test_the_largest_bodies_are_served_or_refused_within_the_memory(router, case):
    (address, peak), (route, make) = router, CASES[case]
    statuses = at_once(address, route, make())
    assert statuses.keys() <= {200, 400, 413, 503}
    assert statuses.keys() - {503}
    assert statuses[200] or not case.startswith("dynamodb batch")
    assert peak() < MEMORY_MAX


@pytest.mark.parametrize("api", [*JSON_ROUTES, "cloudformation"])
@pytest.mark.parametrize("is_compressed", [False, True])
def test_ten_times_the_largest_size_is_refused(router, api, is_compressed):
    (address, peak), route, body = router, JSON_ROUTES.get(api, ("POST /", FORM)), b" " * BODY_MAX
    if is_compressed:
        statuses = at_once(address, route, gzip.compress(body * 10, 1), 1, "content-encoding: gzip\r\n")
    else:
        statuses = at_once(address, route, body, 10)
    assert statuses == {413: CLIENTS}
    assert peak() < MEMORY_MAX
