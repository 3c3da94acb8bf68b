"""Clients that get and put items at a steady rate beside a step, in a process of their own, and check every answer.

A request's latency counts from when it was due. Clients make up for only a second of a stall, so a long one shows in
the slowest request rather than in the percentiles.
"""

import asyncio
import multiprocessing
import random
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import count
from multiprocessing.connection import Connection
from pathlib import Path

import uvloop

from bench.gigabytes.items import Post, WrongItemsError, connection, key_of
from bench.gigabytes.life.items import OVERWRITTEN, TABLE, VersionedItems
from bench.gigabytes.usage import run_file
from bench.harness.load import Measured

GETS_PER_SECOND, PUTS_PER_SECOND = 3_000, 1_000
"""What DynamoDB promises for a partition, with items of 1 KB."""
CLIENTS = 64
BEHIND_MAX_S = 1.0
"""After an outage, a client makes up for at most this much time."""
RECONNECT_S = 0.1


@dataclass
class Served:
    """The requests of one step. An error is a request that had to be sent again on a new connection."""

    gets: Measured = field(default_factory=Measured)
    puts: Measured = field(default_factory=Measured)
    wrong: list[int] = field(default_factory=list)


@contextmanager
def clients(data: Path, versions: Path, loaded: int, share: float) -> Iterator[Served]:
    """Send this share of DynamoDB's rates to the first `loaded` items during the block, and then fill in the result.

    Raises WrongItemsError if a get has returned anything but the last acknowledged item.
    """
    context = multiprocessing.get_context("spawn")
    near, far = context.Pipe()
    process = context.Process(target=_serve_until_told, args=(far, data, versions, loaded, share))
    process.start()
    far.close()
    served = Served()
    try:
        near.recv()
        yield served
        near.send(None)
        vars(served).update(vars(near.recv()))
    finally:
        process.kill()
        process.join()
    if served.wrong:
        raise WrongItemsError(f"{len(served.wrong)} gets were wrong, the first of item {served.wrong[0]}.")


def _serve_until_told(pipe: Connection, data: Path, versions: Path, loaded: int, share: float) -> None:
    async def serve() -> Served:
        told = asyncio.ensure_future(asyncio.to_thread(pipe.poll, None))
        traffic, began = _Traffic(data, VersionedItems(versions), loaded, told), time.monotonic()
        interval_s = CLIENTS / (share * (GETS_PER_SECOND + PUTS_PER_SECOND))
        pipe.send(None)
        await asyncio.gather(*(traffic.run(client, interval_s) for client in range(CLIENTS)))
        traffic.served.gets.seconds = traffic.served.puts.seconds = time.monotonic() - began
        return traffic.served

    with suppress(KeyboardInterrupt, BrokenPipeError):
        pipe.send(uvloop.run(serve()))


class _Traffic:
    """Each client has its own items, and repeats a request until it is answered."""

    def __init__(self, data: Path, items: VersionedItems, loaded: int, told: asyncio.Future[bool]) -> None:
        self.served = Served()
        self._data = data
        self._items = items
        self._loaded = loaded
        self._told = told

    async def run(self, client: int, interval_s: float) -> None:
        """Send one client's requests until the step ends."""
        requests = self._requests(client, interval_s)
        request = next(requests, None)
        while request:
            try:
                async with connection(run_file(self._data)["endpoint"].rstrip("/")) as post:
                    while request:
                        await self._send(post, *request)
                        request = next(requests, None)
            except OSError, EOFError, KeyError:  # the last means that no cluster runs
                (self.served.puts if request and request[1] else self.served.gets).errors += 1
                await asyncio.sleep(RECONNECT_S)

    def _requests(self, client: int, interval_s: float) -> Iterator[tuple[int, bool, float]]:
        """Yield each request's number, whether it is a put, and when it is due."""
        chance, own = random.Random(), range(client, self._loaded, CLIENTS)
        due = time.monotonic() + interval_s * client / CLIENTS
        for turn in count(client):
            if self._told.done():
                return
            while (number := chance.choice(own)) % OVERWRITTEN == 0:
                pass
            is_put = turn * PUTS_PER_SECOND % (GETS_PER_SECOND + PUTS_PER_SECOND) < PUTS_PER_SECOND
            yield number, is_put, due
            due = max(due + interval_s, time.monotonic() - BEHIND_MAX_S)

    async def _send(self, post: Post, number: int, is_put: bool, due: float) -> None:
        await asyncio.sleep(due - time.monotonic())
        began = min(due, time.monotonic())  # a timer may fire early
        before = self._items.current(number)
        if is_put and before:
            await post("PutItem", {"TableName": TABLE, "Item": self._items.next(number)})
            self._items.acknowledge(number)
            self.served.puts.latencies.append(time.monotonic() - began)
            return
        answer = await post("GetItem", {"TableName": TABLE, "Key": key_of(number), "ConsistentRead": True})
        self.served.gets.latencies.append(time.monotonic() - began)
        allowed = (before,) if before else (None, self._items.current(number), self._items.next(number))
        if answer.get("Item") not in allowed:  # an absent item may just be loading
            self.served.wrong.append(number)
