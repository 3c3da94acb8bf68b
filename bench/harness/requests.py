"""Requests serialized in advance, so that the client uses little CPU during a measurement."""

import base64
import random
import secrets
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import cycle
from typing import Any
from urllib.parse import urlsplit

import orjson

from bench.harness.access import access_to

ITEMS = 5_000
ITEM_BYTES = 1_024
QUERY_PARTITIONS = 100
QUERY_ITEMS = 20
QUERY_ITEM_BYTES = 200
PREPARED = 2_000
BATCH_GET_KEYS = (1, 20, 100)
AUTHORIZATION = (
    "AWS4-HMAC-SHA256 Credential=bench/20260101/us-east-1/dynamodb/aws4_request, SignedHeaders=host, Signature=0"
)
TOKEN = "<a new token for every request sent>"
DATE = "20260101T000000Z"


def http_request(
    endpoint: str, operation: str, body: dict[str, Any], header_lines: str = "", service: str = "DynamoDB"
) -> bytes:
    """Encode one request of DynamoDB's protocol. Each of the further `header_lines` ends with CRLF."""
    content = orjson.dumps(body)
    head = (
        f"POST / HTTP/1.1\r\nHost: {urlsplit(endpoint).netloc}\r\nX-Amz-Target: {service}_20120810.{operation}\r\n"
        f"Content-Type: application/x-amz-json-1.0\r\nAuthorization: {AUTHORIZATION}\r\nX-Amz-Date: {DATE}\r\n"
        f"{header_lines}Content-Length: {len(content)}\r\n\r\n"
    )
    return head.encode() + content


def with_new_tokens(requests: Iterator[bytes]) -> Iterator[bytes]:
    """Replace `TOKEN` in each request. A repeated token would measure a replay, which writes nothing."""
    placeholder, run = TOKEN.encode(), secrets.token_hex(8).encode()
    for number, request in enumerate(requests):
        yield request.replace(placeholder, run + b"%0*d" % (len(placeholder) - len(run), number), 1)


def create_table(table: str) -> dict[str, Any]:
    """The body that creates the harness's table."""
    return {
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
        "AttributeDefinitions": [
            {"AttributeName": "pk", "AttributeType": "S"},
            {"AttributeName": "sk", "AttributeType": "S"},
        ],
    }


def key_of(number: int) -> dict[str, Any]:
    """The key of one of `ITEMS` items."""
    return {"pk": {"S": f"item-{number:06}"}, "sk": {"S": "0"}}


def _item(key: dict[str, Any], size: int, random_bytes: Callable[[int], bytes]) -> dict[str, Any]:
    """An item of `size` DynamoDB bytes."""
    used = sum(len(name) + len(value["S"]) for name, value in key.items()) + len("data")
    filling = base64.b64encode(random_bytes(size)).decode()[: size - used]
    return {**key, "data": {"S": filling}}


def item_of(number: int, random_bytes: Callable[[int], bytes]) -> dict[str, Any]:
    """One of `ITEMS` items."""
    return _item(key_of(number), ITEM_BYTES, random_bytes)


@dataclass(frozen=True)
class Requests:
    """All requests of a run against `endpoint` and `table`, from one seed."""

    endpoint: str
    table: str
    seed: int = 1

    def raw(self, operation: str, body: dict[str, Any]) -> bytes:
        """A request of this body, signed if the endpoint needs that."""
        request, access = http_request(self.endpoint, operation, body), access_to(self.endpoint)
        return access.sign(request) if access else request

    def _bytes(self, operation: str, **members: Any) -> bytes:
        return self.raw(operation, {"TableName": self.table, **members})

    def loading(self) -> list[bytes]:
        """The requests that fill the table."""
        dice = random.Random(self.seed)
        items = [item_of(number, dice.randbytes) for number in range(ITEMS)]
        for partition in range(QUERY_PARTITIONS):
            for number in range(QUERY_ITEMS):
                key = {"pk": {"S": f"list-{partition:03}"}, "sk": {"S": f"{number:03}"}}
                items.append(_item(key, QUERY_ITEM_BYTES, dice.randbytes))
        return [self._bytes("PutItem", Item=item) for item in items]

    def workload(
        self, name: str, make: Callable[[Requests, random.Random], bytes], variety: int = 1
    ) -> Iterator[bytes]:
        """The requests of a workload, without end. They repeat after `variety` times `PREPARED`."""
        dice = random.Random(f"{self.seed} {name}")
        prepared = [make(self, dice) for _ in range(variety * PREPARED)]
        access = access_to(self.endpoint)
        if TOKEN.encode() not in prepared[0]:
            return access.repeating(prepared) if access else cycle(prepared)
        unique = with_new_tokens(cycle(prepared))
        return map(access.sign, unique) if access else unique

    def _put(self, dice: random.Random) -> bytes:
        return self._bytes("PutItem", Item=item_of(dice.randrange(ITEMS), dice.randbytes))

    def _get_strong(self, dice: random.Random) -> bytes:
        return self._bytes("GetItem", Key=key_of(dice.randrange(ITEMS)), ConsistentRead=True)

    def _get_eventual(self, dice: random.Random) -> bytes:
        return self._bytes("GetItem", Key=key_of(dice.randrange(ITEMS)))

    def _get_projected(self, dice: random.Random) -> bytes:
        return self._bytes(
            "GetItem",
            Key=key_of(dice.randrange(ITEMS)),
            ConsistentRead=True,
            ProjectionExpression="pk, #data",
            ExpressionAttributeNames={"#data": "data"},
            ReturnConsumedCapacity="TOTAL",
        )

    def _batch_get(self, dice: random.Random, count: int) -> bytes:
        keys = [key_of(number) for number in dice.sample(range(ITEMS), min(count, ITEMS))]
        return self.raw("BatchGetItem", {"RequestItems": {self.table: {"Keys": keys, "ConsistentRead": True}}})

    def _query(self, dice: random.Random) -> bytes:
        return self._bytes(
            "Query",
            KeyConditionExpression="pk = :pk",
            ExpressionAttributeValues={":pk": {"S": f"list-{dice.randrange(QUERY_PARTITIONS):03}"}},
        )


type Make = Callable[[Requests, random.Random], bytes]
"""Makes one request of a workload."""
WORKLOADS: dict[str, Make] = {
    "put 1 KB": Requests._put,
    "get strong": Requests._get_strong,
    "get eventual": Requests._get_eventual,
    "get projected": Requests._get_projected,
    **{f"batch get {count}": partial(Requests._batch_get, count=count) for count in BATCH_GET_KEYS},
    "query of 20": Requests._query,
}


def _has_items(answer: bytes, count: int) -> bool:
    return answer.count(b'"sk"') == min(count, ITEMS) and b'"Keys"' not in answer


def _is_projected(answer: bytes) -> bool:
    return b'"pk"' in answer and b'"sk"' not in answer and b'"CapacityUnits"' in answer


ANSWER_CHECKS: dict[Make, Callable[[bytes], bool]] = {
    WORKLOADS["get strong"]: partial(_has_items, count=1),
    WORKLOADS["get projected"]: _is_projected,
    **{WORKLOADS[f"batch get {count}"]: partial(_has_items, count=count) for count in BATCH_GET_KEYS},
}
"""A missing item and an unprocessed key also have the status 200. Parsing the answers would take too much CPU."""
