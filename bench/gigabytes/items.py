"""Writes, deletes and checks the benchmark's items. An item follows from its number and version, so none is kept."""

import asyncio
import random
from binascii import b2a_base64
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager, closing, suppress
from hashlib import shake_128
from itertools import cycle
from typing import Any
from urllib.parse import urlsplit

import orjson

from bench.harness.load import content_length
from bench.harness.requests import http_request
from trizone.dynamo.backoff import Backoff

ITEM_BYTES = 1_000
VALUE_BYTES = ITEM_BYTES - len("pk" + "sk" + "0" + "data") - 16
WRITE_BATCH, READ_BATCH = 25, 100
CONNECTIONS = 16
ATTEMPTS = 10
SAMPLE = 1_000
PROBE_TIMEOUT_S = 1.0
"""A new probe starts this often, so that the router's growing delays between retries do not count."""
_SCRAMBLE = 0x9E3779B97F4A7C15  # odd, so different numbers have different keys
_UNSCRAMBLE = pow(_SCRAMBLE, -1, 2**64)

type Post = Callable[[str, dict[str, Any]], Awaitable[dict[str, Any]]]


class WrongItemsError(Exception):
    """The table does not hold what was acknowledged."""


def key_of(number: int) -> dict[str, Any]:
    """Return an item's key. Consecutive numbers lie far apart."""
    return {"pk": {"S": f"{number * _SCRAMBLE % 2**64:016x}"}, "sk": {"S": "0"}}


def number_of(item: dict[str, Any]) -> int:
    """Return the number whose key an item has."""
    return int(item["pk"]["S"], 16) * _UNSCRAMBLE % 2**64


def item_of(number: int, version: int) -> dict[str, Any]:
    """Return an item of `ITEM_BYTES` whose value does not compress."""
    value = shake_128(b"%d %d" % (number, version)).digest(VALUE_BYTES)
    return key_of(number) | {"data": {"B": b2a_base64(value, newline=False).decode()}}


def batches(numbers: Sequence[int], size: int) -> Iterator[Sequence[int]]:
    """Cut the numbers into batches."""
    return (numbers[first : first + size] for first in range(0, len(numbers), size))


@asynccontextmanager
async def connection(endpoint: str) -> AsyncIterator[Post]:
    """Yield a function that sends a request until all of it is served. It raises OSError or EOFError at a cut."""
    address = urlsplit(endpoint)
    reader, writer = await asyncio.open_connection(address.hostname, address.port)

    async def post(operation: str, body: dict[str, Any]) -> dict[str, Any]:
        request, backoff = http_request(endpoint, operation, body), Backoff(0.05, 2.0)
        for _ in range(ATTEMPTS):
            if writer.is_closing():  # uvloop would raise a RuntimeError
                raise ConnectionResetError("The router has closed the connection.")
            writer.write(request)
            head = await reader.readuntil(b"\r\n\r\n")
            answer: dict[str, Any] = orjson.loads(await reader.readexactly(content_length(head)))
            if head[9:12] == b"200" and not answer.get("UnprocessedItems") and not answer.get("UnprocessedKeys"):
                return answer
            await asyncio.sleep(backoff.next())
        raise ConnectionError(f"{operation} failed {ATTEMPTS} times: {answer.get('message', 'a part is unprocessed')}")

    with closing(writer):
        yield post


class Items:
    """The items that a table must hold: the numbers in `present`, each at its entry in `versions`."""

    def __init__(self, table: str, count: int) -> None:
        self.table = table
        self.present = range(count)
        self.versions = bytearray(count)

    async def load(self, endpoint: str) -> None:
        """Put all items."""
        await each_task(endpoint, batches(self.present, WRITE_BATCH), lambda post, batch: self._put(post, batch, 0))

    async def overwrite_until_cut(self, endpoint: str, seconds: float, cut: Callable[[], None]) -> range:
        """Put version 1 of the items, and call `cut` in the middle of that. Return the numbers that were sent."""
        loop, sent, was_cut = asyncio.get_running_loop(), 0, False
        end = loop.time() + seconds

        async def put(post: Post, batch: Sequence[int]) -> None:
            nonlocal sent, was_cut
            sent += len(batch)
            if not was_cut and (loop.time() > end or sent == len(self.present)):
                was_cut = True
                cut()
            await self._put(post, batch, 1)

        try:
            await each_task(endpoint, batches(self.present, WRITE_BATCH), put)
        except OSError, EOFError:
            if not was_cut:
                raise
        return self.present[:sent]

    async def delete_nine_tenths(self, endpoint: str) -> None:
        """Delete items all over the table."""
        kept = len(self.present) // 10

        async def delete(post: Post, batch: Sequence[int]) -> None:
            deletes = [{"DeleteRequest": {"Key": key_of(number)}} for number in batch]
            await post("BatchWriteItem", {"RequestItems": {self.table: deletes}})

        await each_task(endpoint, batches(self.present[kept:], WRITE_BATCH), delete)
        self.present = self.present[:kept]

    def traffic(self, endpoint: str) -> Iterator[bytes]:
        """Return endless puts and strong gets, in turns, that leave the items as they are."""
        requests = []
        for number in self._sample(10 * SAMPLE):
            put = {"TableName": self.table, "Item": item_of(number, self.versions[number])}
            get = {"TableName": self.table, "Key": key_of(number), "ConsistentRead": True}
            requests += [http_request(endpoint, "PutItem", put), http_request(endpoint, "GetItem", get)]
        return cycle(requests)

    async def are_served(self, endpoint: str) -> bool:
        """Return whether strong reads succeed now, of enough keys to reach all of a few partitions."""
        with suppress(OSError, EOFError):
            async with asyncio.timeout(PROBE_TIMEOUT_S), connection(endpoint) as post:
                return bool(await self._get(post, self._sample(READ_BATCH)))
        return False

    async def check(self, endpoint: str, overwritten: Sequence[int] = ()) -> None:
        """Raise unless a strong scan counts all items, and a sample and all `overwritten` ones have their values.

        No other keys were ever put, so the count shows that none is missing. A put without an answer may have happened.
        """
        count = 0

        async def compare(post: Post, batch: Sequence[int]) -> None:
            found = await self._get(post, batch)
            for number in batch:
                item = found.get(key_of(number)["pk"]["S"])
                if item != item_of(number, self.versions[number]):
                    if number not in overwritten or item != item_of(number, 1):
                        raise WrongItemsError(f"Item {number} of {self.table} is {'wrong' if item else 'missing'}.")
                    self.versions[number] = 1

        async def scan(post: Post, segment: int) -> None:
            nonlocal count
            body = {"TableName": self.table, "Select": "COUNT", "ConsistentRead": True}
            body |= {"Segment": segment, "TotalSegments": CONNECTIONS}
            while True:
                page = await post("Scan", body)
                count += page["Count"]
                if "LastEvaluatedKey" not in page:
                    return
                body["ExclusiveStartKey"] = page["LastEvaluatedKey"]

        for numbers in (overwritten, self._sample(SAMPLE)):
            await each_task(endpoint, batches(numbers, READ_BATCH), compare)
        await each_task(endpoint, range(CONNECTIONS), scan)
        if count != len(self.present):
            raise WrongItemsError(f"{self.table} has {count:,} items instead of {len(self.present):,}.")

    def _sample(self, count: int) -> list[int]:
        return random.Random(1).sample(self.present, min(count, len(self.present)))

    async def _put(self, post: Post, batch: Sequence[int], version: int) -> None:
        puts = [{"PutRequest": {"Item": item_of(number, version)}} for number in batch]
        await post("BatchWriteItem", {"RequestItems": {self.table: puts}})
        for number in batch:
            self.versions[number] = version

    async def _get(self, post: Post, batch: Sequence[int]) -> dict[str, Any]:
        keys = {"Keys": [key_of(number) for number in batch], "ConsistentRead": True}
        answer = await post("BatchGetItem", {"RequestItems": {self.table: keys}})
        return {item["pk"]["S"]: item for item in answer["Responses"][self.table]}


async def each_task[Task](endpoint: str, tasks: Iterable[Task], work: Callable[[Post, Task], Awaitable[None]]) -> None:
    """Do the tasks on `CONNECTIONS` connections. Raise the first error once all have ended, so no answer is missed."""
    left = iter(tasks)

    async def serve() -> None:
        async with connection(endpoint) as post:
            for task in left:
                await work(post, task)

    for error in await asyncio.gather(*(serve() for _ in range(CONNECTIONS)), return_exceptions=True):
        if error is not None:
            raise error
