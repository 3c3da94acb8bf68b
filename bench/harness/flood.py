"""Closed-loop load with requests and replies of any size, beside one client that measures latency."""

import asyncio
import re
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple, cast
from urllib.parse import urlsplit

WARM_UP_S = 1.0
OTHER_PAUSE_S = 0.01
WATCH_S = 0.1

_LENGTH = re.compile(rb"(?i)content-length: *(\d+)")
_BUFFER = memoryview(bytearray(1 << 20))


class Flooded(NamedTuple):
    """Successful requests a second, other answers, and the 99th percentile of the other client's seconds."""

    rate: float
    refused: int
    other_p99: float


class _Client(asyncio.BufferedProtocol):
    """One connection, which discards the bodies of replies. `answered` gets each status, or 0 if it breaks."""

    def __init__(self) -> None:
        self.answered: Callable[[int], None] = lambda _: None
        self._head = b""
        self._status = self._left = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)  # uvloop's transports are not subclasses

    def get_buffer(self, _: int) -> memoryview:
        return _BUFFER

    def buffer_updated(self, nbytes: int) -> None:
        self._left -= nbytes
        if not self._status:
            self._head += _BUFFER[: min(nbytes, 1024)]
            if (end := self._head.find(b"\r\n\r\n")) < 0:
                return
            self._status = int(self._head[9:12])
            self._left += end + 4 + int(_LENGTH.findall(self._head, 0, end)[0])
        if not self._left:
            status, self._status, self._head = self._status, 0, b""
            self.answered(status)

    def connection_lost(self, _: Exception | None) -> None:
        self.answered(0)

    def leave(self) -> None:
        self.answered = lambda _: None
        self.transport.abort()

    async def seconds_of(self, request: Sequence[bytes]) -> float:
        """How long the request takes; for ever if it fails."""
        status: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self.answered = lambda each: None if status.done() else status.set_result(each)
        began = time.perf_counter()
        self.transport.writelines(request)
        return time.perf_counter() - began if await status == 200 else float("inf")


async def _connect(endpoint: str) -> _Client:
    address = urlsplit(endpoint)
    return (await asyncio.get_running_loop().create_connection(_Client, address.hostname or "", address.port or 80))[1]


async def probe(endpoint: str, requests: Iterator[Sequence[bytes]], other: bytes, pause_s: float = 0.0) -> float:
    """After a pause, the seconds of one of the requests and then of `other`."""
    await asyncio.sleep(pause_s)
    client = await _connect(endpoint)
    seconds = await client.seconds_of(next(requests)) + await client.seconds_of([other])
    client.leave()
    return seconds


async def drained_rate(endpoint: str, requests: Iterator[Sequence[bytes]], connections: int, seconds: float) -> float:
    """Successful requests a second, of clients that send for `seconds` and then wait for their last answers."""
    clients = [await _connect(endpoint) for _ in range(connections)]
    began = time.perf_counter()

    async def send(client: _Client) -> int:
        succeeded = 0
        while time.perf_counter() - began < seconds and await client.seconds_of(next(requests)) < float("inf"):
            succeeded += 1
        client.leave()
        return succeeded

    return sum(await asyncio.gather(*map(send, clients))) / (time.perf_counter() - began)


async def flood(
    endpoint: str,
    requests: Iterator[Sequence[bytes]],
    other: bytes,
    connections: int,
    seconds: float,
    watch: Callable[[], None],
) -> Flooded:
    """Keep every connection busy for a warm-up and `seconds`, then close all in the middle of their requests."""
    succeeded, failed, others = [0], [0], [0.0]

    def keep_busy(client: _Client) -> None:
        def answered(status: int) -> None:
            (succeeded if status == 200 else failed)[0] += 1
            if status:
                client.transport.writelines(next(requests))

        client.answered = answered
        client.transport.writelines(next(requests))

    async def ask_other(client: _Client) -> None:
        while True:
            others.append(-time.perf_counter())
            others[-1] = await client.seconds_of([other])
            await asyncio.sleep(OTHER_PAUSE_S)

    async def watch_for(duration: float) -> None:
        end = time.perf_counter() + duration
        while (left := end - time.perf_counter()) > 0:
            watch()
            await asyncio.sleep(min(left, WATCH_S))

    bystander, *clients = [await _connect(endpoint) for _ in range(connections + 1)]
    for client in clients:
        keep_busy(client)
    asking = asyncio.create_task(ask_other(bystander))
    await watch_for(WARM_UP_S)
    began, succeeded[0] = time.perf_counter(), 0
    await watch_for(seconds)
    ended = time.perf_counter()
    asking.cancel()
    for client in (bystander, *clients):
        client.leave()
    ordered = sorted(each + ended if each < 0 else each for each in others)  # the last one may be unanswered
    return Flooded(succeeded[0] / (ended - began), failed[0], ordered[int(0.99 * len(ordered))])
