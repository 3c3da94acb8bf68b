"""The tables and requests of the benchmark. A change here needs a new baseline."""

import base64
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import count, cycle
from random import Random
from typing import Any, Final

import orjson

from bench.cost import pages
from bench.harness.requests import create_table, http_request
from trizone.cluster.security.signing import SigningKey, signed_headers

REGION: Final = "us-east-1"
CREDENTIALS: Final = ("TRIZBENCHMARKEXAMPLE", "a secret that protects nothing")
STARTED_AT: Final = 1_800_000_000.0
ITEMS: Final = 1_500
ITEM_BYTES: Final = 960
LISTS: Final = 20
LIST_ITEMS: Final = 20
LIST_ITEM_BYTES: Final = 160
BATCH_ITEMS: Final = 25
CLAUSES: Final = 40
COLLECTIONS: Final = 8
MEMBERS: Final = 500
INDEXED_ATTRIBUTES: Final = ("author", "day")

type Json = dict[str, Any]


class Requests:
    """Makes HTTP requests from a seed. It uses the items in turns, so that those of a wave never conflict."""

    def __init__(self, seed: str, *, is_signed: bool = False) -> None:
        self._is_signed = is_signed
        self._random = Random(seed)
        self._existing = cycle(self._random.sample(range(ITEMS), ITEMS))
        self._numbers = count()
        self.shard_iterator = ""

    def create_tables(self, *, with_indexed: bool) -> list[bytes]:
        """Return the requests that create the table `plain`, and perhaps `indexed`."""
        indexed = create_table("indexed")
        indexed["GlobalSecondaryIndexes"] = [_index(name) for name in INDEXED_ATTRIBUTES]
        for name in INDEXED_ATTRIBUTES:
            indexed["AttributeDefinitions"].append({"AttributeName": name, "AttributeType": "S"})
        tables = [create_table("plain"), indexed] if with_indexed else [create_table("plain")]
        return [self._request("CreateTable", **table) for table in tables]

    def fill_tables(self, *, with_indexed: bool) -> Iterator[bytes]:
        """Yield the batches that write the items to the tables, and the lists for queries to the plain one."""
        items = [self._item(_key(number)) for number in range(ITEMS)]
        list_keys = [_key(f"list-{number}", place) for number in range(LISTS) for place in range(LIST_ITEMS)]
        yield from self._batches("plain", items + [self._item(key, LIST_ITEM_BYTES) for key in list_keys])
        if with_indexed:
            yield from self._batches("indexed", items)

    def get(self) -> bytes:
        return self._request("GetItem", TableName="plain", Key=self._existing_key(), ConsistentRead=True)

    def eventual_get(self) -> bytes:
        return self._request("GetItem", TableName="plain", Key=self._existing_key())

    def projected_get(self) -> bytes:
        return self._request(
            "GetItem",
            TableName="plain",
            Key=self._existing_key(),
            ProjectionExpression="author, #data",
            ExpressionAttributeNames={"#data": "data"},
            ReturnConsumedCapacity="TOTAL",
        )

    def batch_get(self, keys: int) -> bytes:
        wanted = {"Keys": [self._existing_key() for _ in range(keys)]}
        return self._request("BatchGetItem", RequestItems={"plain": wanted})

    def scan(self, **options: Any) -> bytes:
        return self._request("Scan", TableName=pages.TABLE, **options)

    def get_records(self) -> bytes:
        return pages.for_streams(self._request("GetRecords", ShardIterator=self.shard_iterator))

    def get_missing(self) -> bytes:
        key = _key(f"missing-{next(self._numbers)}")
        return self._request("GetItem", TableName="plain", Key=key, ConsistentRead=True)

    def query(self) -> bytes:
        return self._request(
            "Query",
            TableName="plain",
            KeyConditionExpression="pk = :pk",
            ExpressionAttributeValues={":pk": {"S": f"list-{self._random.randrange(LISTS)}"}},
        )

    def put(self) -> bytes:
        return self._request("PutItem", TableName="plain", Item=self._item(self._existing_key()))

    def put_new(self) -> bytes:
        return self._request("PutItem", TableName="plain", Item=self._item(_key(f"new-{next(self._numbers)}")))

    def put_and_get_in_turns(self) -> bytes:
        return self.get() if next(self._numbers) % 2 else self.put()

    def indexed_put(self) -> bytes:
        return self._request("PutItem", TableName="indexed", Item=self._item(self._existing_key()))

    def update(self) -> bytes:
        return self._request(
            "UpdateItem",
            TableName="plain",
            Key=self._existing_key(),
            UpdateExpression="ADD n :one",
            ExpressionAttributeValues={":one": {"N": "1"}},
        )

    def transaction(self) -> bytes:
        puts = [{"Put": {"TableName": "plain", "Item": self._item(self._existing_key())}} for _ in range(2)]
        return self._request("TransactWriteItems", ClientRequestToken=self._token(), TransactItems=puts)

    def update_clauses(self) -> bytes:
        numbers = range(CLAUSES)
        return self._request(
            "UpdateItem",
            TableName="plain",
            Key=_key(f"record-{next(self._numbers) % COLLECTIONS}"),
            UpdateExpression="SET " + ", ".join(f"#a{number} = :v{number}" for number in numbers),
            ExpressionAttributeNames={f"#a{number}": f"field{number}" for number in numbers},
            ExpressionAttributeValues={f":v{number}": {"S": self._token()} for number in numbers},
        )

    def update_collections(self) -> bytes:
        """Return a small change to a large set, list and map. The first requests put the items that have them."""
        number = next(self._numbers)
        key, members = _key(f"collections-{number % COLLECTIONS}"), [str(2 * each) for each in range(MEMBERS)]
        if number < COLLECTIONS:
            values = {member: {"N": member} for member in members}
            collections = {"ids": {"NS": members}, "events": {"L": list(values.values())}, "totals": {"M": values}}
            return self._request("PutItem", TableName="plain", Item=key | collections)
        new = str(2 * number + 1)
        return self._request(
            "UpdateItem",
            TableName="plain",
            Key=key,
            UpdateExpression="ADD ids :id SET events = list_append(events, :event), totals.newest = :n",
            ConditionExpression="size(events) > :n",
            ExpressionAttributeValues={":id": {"NS": [new]}, ":event": {"L": [{"N": new}]}, ":n": {"N": new}},
        )

    def statement_get(self) -> bytes:
        return self._request("ExecuteStatement", Statement=f"SELECT * FROM plain {self._where_existing()}")

    def statement_insert(self) -> bytes:
        attributes = ", ".join(f"'a{place}': {self._random.randrange(1_000)}" for place in range(100))
        item = f"{{'pk': 'inserted-{next(self._numbers)}', 'sk': '0', {attributes}}}"
        return self._request("ExecuteStatement", Statement=f"INSERT INTO plain VALUE {item}")

    def statement_batch(self) -> bytes:
        texts = [f"UPDATE plain SET n = {next(self._numbers)} {self._where_existing()}" for _ in range(BATCH_ITEMS)]
        return self._request("BatchExecuteStatement", Statements=[{"Statement": text} for text in texts])

    def _where_existing(self) -> str:
        return f"WHERE pk = '{next(self._existing)}' AND sk = '0'"

    def _batches(self, table: str, items: list[Json]) -> Iterator[bytes]:
        for start in range(0, len(items), BATCH_ITEMS):
            puts = [{"PutRequest": {"Item": item}} for item in items[start : start + BATCH_ITEMS]]
            yield self._request("BatchWriteItem", RequestItems={table: puts})

    def _request(self, operation: str, **body: Any) -> bytes:
        """Encode a request, with the headers by which a partition recognises an SDK's retries."""
        if self._is_signed:
            return _signed(operation, body, {"amz-sdk-invocation-id": self._token(), "amz-sdk-request": "attempt=1"})
        headers = f"amz-sdk-invocation-id: {self._token()}\r\namz-sdk-request: attempt=1\r\n"
        return http_request("http://localhost", operation, body, headers)

    def _token(self) -> str:
        return self._random.randbytes(18).hex()

    def _existing_key(self) -> Json:
        return _key(next(self._existing))

    def _item(self, key: Json, data_bytes: int = ITEM_BYTES) -> Json:
        data = base64.b64encode(self._random.randbytes(data_bytes)).decode()[:data_bytes]
        indexed = {name: {"S": str(self._random.randrange(1_000))} for name in INDEXED_ATTRIBUTES}
        return {**key, **indexed, "data": {"S": data}}


def _signed(operation: str, body: Json, further: dict[str, str]) -> bytes:
    content = orjson.dumps(body)
    headers = {
        "host": "localhost",
        "x-amz-target": f"DynamoDB_20120810.{operation}",
        "content-type": "application/x-amz-json-1.0",
        "content-length": str(len(content)),
    }
    headers = signed_headers(SigningKey(*CREDENTIALS, REGION), STARTED_AT, "POST", "/", headers | further, content)
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"POST / HTTP/1.1\r\n{lines}\r\n".encode() + content


def _key(name: int | str, place: int = 0) -> Json:
    return {"pk": {"S": str(name)}, "sk": {"S": str(place)}}


def _index(attribute: str) -> Json:
    return {
        "IndexName": attribute,
        "KeySchema": [{"AttributeName": attribute, "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
    }


@dataclass(frozen=True)
class ClusterSetup:
    """How a workload's cluster differs from that of `trizone up`. Signed requests come from a user with a policy."""

    is_signed: bool = False
    leaders: str = "gathered"
    partitions: int = 3
    has_pages: bool = False


DEFAULT: Final = ClusterSetup()
SIGNED: Final = ClusterSetup(is_signed=True, leaders="spread")
STATEMENTS: Final = ClusterSetup(partitions=2)
WIDE: Final = ClusterSetup(leaders="spread", partitions=100)
PAGES: Final = ClusterSetup(partitions=1, has_pages=True)


@dataclass(frozen=True)
class Workload:
    """Requests that arrive in waves, one on each connection. The pauses give about the rate of a small machine."""

    make_request: Callable[[Requests], bytes]
    connections: int = 64
    waves: int = 10
    pause_s: float = 0.02
    setup: ClusterSetup = DEFAULT

    def make_waves(self, requests: Requests, waves: int) -> list[list[bytes]]:
        """Return the requests of this many waves."""
        return [[self.make_request(requests) for _ in range(self.connections)] for _ in range(waves)]


WORKLOADS: Final = {
    "get": Workload(Requests.get, pause_s=0.01),
    "get-missing": Workload(Requests.get_missing, pause_s=0.01),
    "query": Workload(Requests.query, waves=5),
    "put": Workload(Requests.put),
    "put-new": Workload(Requests.put_new),
    "update": Workload(Requests.update),
    "lone-put": Workload(Requests.put, connections=1, waves=100, pause_s=0.004),
    "lone-put-and-get": Workload(Requests.put_and_get_in_turns, connections=1, waves=200, pause_s=0.002),
    "transaction": Workload(Requests.transaction, connections=32, pause_s=0.04),
    "indexed-put": Workload(Requests.indexed_put, waves=8, pause_s=0.05),
    "signed-get": Workload(Requests.eventual_get, pause_s=0.01, setup=SIGNED),
    "signed-put": Workload(Requests.put, waves=5, setup=SIGNED),
    "wide-get": Workload(Requests.eventual_get, pause_s=0.01, setup=WIDE),
    "wide-put": Workload(Requests.put, setup=WIDE),
    "signed-projected-get": Workload(Requests.projected_get, waves=5, pause_s=0.01, setup=SIGNED),
    "signed-batch-get-1": Workload(partial(Requests.batch_get, keys=1), waves=5, pause_s=0.01, setup=SIGNED),
    "wide-projected-get": Workload(Requests.projected_get, waves=5, setup=WIDE),
    "wide-batch-get-20": Workload(partial(Requests.batch_get, keys=20), waves=2, pause_s=0.05, setup=WIDE),
    "wide-batch-get-100": Workload(partial(Requests.batch_get, keys=100), 8, waves=2, pause_s=0.05, setup=WIDE),
    "wide-update-clauses": Workload(Requests.update_clauses, COLLECTIONS, waves=4, setup=WIDE),
    "wide-update-collections": Workload(Requests.update_collections, COLLECTIONS, waves=4, setup=WIDE),
    "filtered-scan": Workload(partial(Requests.scan, **pages.FILTER), 2, waves=2, setup=PAGES),
    "projected-scan": Workload(partial(Requests.scan, **pages.PROJECTION), 2, waves=2, setup=PAGES),
    "get-records": Workload(Requests.get_records, 2, waves=2, setup=PAGES),
    "partiql-select": Workload(Requests.statement_get, waves=5, pause_s=0.01, setup=STATEMENTS),
    "partiql-insert": Workload(Requests.statement_insert, 16, waves=4, setup=STATEMENTS),
    "partiql-batch": Workload(Requests.statement_batch, 4, waves=4, pause_s=0.05, setup=STATEMENTS),
}
"""They run in this order on a cluster for each setup. Add new ones at the end, where they change no other counts."""
