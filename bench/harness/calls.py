"""Single requests, outside of any measurement."""

import json
import sys
import time
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import Request, urlopen

from bench.harness.access import access_to
from bench.harness.requests import AUTHORIZATION, DATE, create_table

TIMEOUT_S = 60.0
CREATE_SECONDS = 30.0


def call_raw(endpoint: str, operation: str, body: dict[str, Any], service: str = "DynamoDB") -> bytes:
    """One request; the body of its answer. Raises HTTPError, with the body in its text, for any but 200."""
    headers = {
        "X-Amz-Target": f"{service}_20120810.{operation}",
        "Content-Type": "application/x-amz-json-1.0",
        "Authorization": AUTHORIZATION,
        "X-Amz-Date": DATE,
    }
    sent, tls = json.dumps(body).encode(), None
    if access := access_to(endpoint):
        headers, tls = access.headers(headers | {"Host": urlsplit(endpoint).netloc}, sent), access.tls
    try:
        with urlopen(Request(endpoint, sent, headers), timeout=TIMEOUT_S, context=tls) as answer:
            content: bytes = answer.read()
    except HTTPError as error:
        with error:
            error.msg = f"{operation} was answered with {error.read().decode(errors='replace')}"
        raise
    return content


def call(endpoint: str, operation: str, body: dict[str, Any], service: str = "DynamoDB") -> dict[str, Any]:
    """One request and its answer. Raises as `call_raw`."""
    content: dict[str, Any] = json.loads(call_raw(endpoint, operation, body, service))
    return content


def prepare(endpoint: str, table: str, **members: Any) -> None:
    """Make the table, and wait until it is there."""
    call(endpoint, "CreateTable", create_table(table) | members)
    deadline = time.monotonic() + CREATE_SECONDS
    while call(endpoint, "DescribeTable", {"TableName": table})["Table"]["TableStatus"] != "ACTIVE":
        if time.monotonic() > deadline:
            sys.exit("The table did not become active.")
        time.sleep(0.1)
