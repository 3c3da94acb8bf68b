"""Open-loop load: small gets and puts that arrive at random times, however late the earlier ones are.

The clients have a process of their own, so that nothing else in the benchmark delays them.
"""

import asyncio
import multiprocessing
import random
import selectors
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing.connection import Connection
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from bench.harness.load import content_length
from bench.harness.requests import http_request, key_of

TABLE = "small"
KINDS = ("get", "put")
KEYS = 25
PUT_SHARE = 0.25
CONNECTIONS_MAX = 512
"""Further requests wait for a connection. `select` handles only 1,024 descriptors."""
WARM_UP_S = 1.0
TIMEOUT_S = 60.0

type NextPut = Callable[[], dict[str, Any]]
"""Returns the body of a put to another table. It must be picklable."""


class Sample(NamedTuple):
    """One request. `seconds` are counted from `due_at`, on the monotonic clock that all processes share."""

    kind: str
    due_at: float
    seconds: float
    has_failed: bool


@contextmanager
def arriving(
    endpoint: str, rate: float, seed: int, put_share: float = PUT_SHARE, next_put: NextPut | None = None
) -> Iterator[list[Sample]]:
    """Send `rate` requests a second during the block. Afterwards, the list has those that were due in it."""
    context = multiprocessing.get_context("spawn")
    ours, theirs = context.Pipe()
    process = context.Process(target=_run, args=(endpoint, rate, seed, put_share, next_put, theirs), daemon=True)
    process.start()
    theirs.close()
    try:
        ours.recv()
        samples: list[Sample] = []
        began = time.monotonic()
        yield samples
        ended = time.monotonic()
        ours.send("stop")
        samples += [each for each in ours.recv() if began <= each.due_at <= ended]
    finally:
        process.kill()
        process.join()
        ours.close()


def _run(endpoint: str, rate: float, seed: int, put_share: float, next_put: NextPut | None, parent: Connection) -> None:
    # epoll rounds each wait up to a millisecond, which would count as latency.
    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(selectors.SelectSelector())) as runner:
        parent.send(runner.run(_Clients(endpoint, random.Random(seed), next_put).run(rate, put_share, parent)))


class _Clients:
    """A pool of connections that grows whenever a request finds none idle."""

    def __init__(self, endpoint: str, dice: random.Random, next_put: NextPut | None = None) -> None:
        self._next_put = next_put
        self._endpoint = endpoint
        self._dice = dice
        self._idle: deque[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = deque()
        self._room = asyncio.Semaphore(CONNECTIONS_MAX)
        self._samples: list[Sample] = []

    async def run(self, rate: float, put_share: float, parent: Connection) -> list[Sample]:
        """Tell the parent when the warm-up is over, and send requests until it answers or ends."""
        loop, stop = asyncio.get_running_loop(), asyncio.Event()
        loop.call_later(WARM_UP_S, parent.send, "warm")
        loop.add_reader(parent, stop.set)
        due_at = time.monotonic()
        async with asyncio.TaskGroup() as tasks:
            while not stop.is_set():
                due_at += self._dice.expovariate(rate)
                kind = "put" if self._dice.random() < put_share else "get"
                request = self._request(kind)
                await asyncio.sleep(due_at - time.monotonic())
                tasks.create_task(self._measure(kind, due_at, request))
            loop.remove_reader(parent)
        for _, writer in self._idle:
            writer.close()
        return self._samples

    def _request(self, kind: str) -> bytes:
        key = key_of(self._dice.randrange(KEYS))
        if kind == "get":
            return http_request(self._endpoint, "GetItem", {"TableName": TABLE, "Key": key, "ConsistentRead": True})
        if self._next_put is not None:
            return http_request(self._endpoint, "PutItem", self._next_put())
        item = key | {"data": {"S": self._dice.randbytes(100).hex()}}
        return http_request(self._endpoint, "PutItem", {"TableName": TABLE, "Item": item})

    async def _measure(self, kind: str, due_at: float, request: bytes) -> None:
        try:
            async with asyncio.timeout(TIMEOUT_S), self._room:
                has_failed = await self._send(request) != 200
        except OSError, asyncio.IncompleteReadError:
            has_failed = True
        self._samples.append(Sample(kind, due_at, time.monotonic() - due_at, has_failed))

    async def _send(self, request: bytes) -> int:
        """Return the status of the answer."""
        address = urlsplit(self._endpoint)
        reader, writer = (
            self._idle.pop() if self._idle else await asyncio.open_connection(address.hostname, address.port)
        )
        writer.write(request)
        try:
            head = await reader.readuntil(b"\r\n\r\n")
            await reader.readexactly(content_length(head))
        except BaseException:  # including the timeout's cancellation
            writer.close()
            raise
        self._idle.append((reader, writer))
        return int(head[9:12])
