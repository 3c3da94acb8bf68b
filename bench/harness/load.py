"""Closed-loop load: connections, each of which sends its next request when it has the answer to the last one."""

import argparse
import asyncio
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import cast
from urllib.parse import urlsplit

from bench.harness.access import access_to

_LENGTH = b"content-length:"


@dataclass
class Measured:
    """A run's results. Latencies are in seconds. An error is a status other than 200, or a broken connection."""

    latencies: list[float] = field(default_factory=list)
    errors: int = 0
    seconds: float = 0.0
    last_error: bytes = b""
    """The body of the last answer that was an error."""

    def percentile(self, fraction: float) -> float:
        """The latency below which this fraction of the answers stayed, in seconds."""
        ordered = sorted(self.latencies)
        return ordered[min(len(ordered) - 1, int(len(ordered) * fraction))] if ordered else 0.0

    def add(self, more: Measured) -> None:
        """Merge another run of the same load."""
        self.latencies += more.latencies
        self.errors += more.errors
        self.seconds += more.seconds


class _Connection(asyncio.Protocol):
    """One connection. Ends when `next_request` gives None."""

    def __init__(
        self,
        next_request: Callable[[], bytes | None],
        measured: Measured,
        done: asyncio.Future[None],
        accept: Callable[[bytes], bool] | None,
    ) -> None:
        self._next = next_request
        self._measured = measured
        self._done = done
        self._accept = accept
        self._transport: asyncio.Transport | None = None
        self._buffer = b""
        self._sent = 0.0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transports are not subclasses

    def send(self) -> None:
        assert self._transport is not None
        if self._transport.is_closing():
            return
        request = self._next()
        if request is None:
            self._transport.close()
            return
        self._sent = time.perf_counter()
        self._transport.write(request)

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        head_end = self._buffer.find(b"\r\n\r\n")
        if head_end < 0:
            return
        if len(self._buffer) < head_end + 4 + content_length(self._buffer[:head_end]):
            return
        if self._buffer[9:12] == b"200" and (self._accept is None or self._accept(self._buffer[head_end + 4 :])):
            self._measured.latencies.append(time.perf_counter() - self._sent)
        else:
            self._measured.errors += 1
            self._measured.last_error = self._buffer[head_end + 4 :]
        self._buffer = b""
        self.send()

    def connection_lost(self, error: Exception | None) -> None:
        if error is not None or self._next() is not None:
            self._measured.errors += 1
        if not self._done.done():
            self._done.set_result(None)


def content_length(head: bytes) -> int:
    """Return the length of the body that follows an answer's head."""
    start = head.lower().index(_LENGTH) + len(_LENGTH)
    return int(head[start:].split(b"\r\n", 1)[0])


async def run(
    endpoint: str,
    next_request: Callable[[], bytes | None],
    connections: int,
    accept: Callable[[bytes], bool] | None = None,
) -> Measured:
    """Send what `next_request` gives until it gives None to every connection. `accept` checks an answer's body.

    With TLS, the run begins after all handshakes, which would otherwise take much of a short one.
    """
    loop = asyncio.get_running_loop()
    measured = Measured()
    address = urlsplit(endpoint)
    ends = [loop.create_future() for _ in range(connections)]
    started = time.perf_counter()
    tls = access.tls if (access := access_to(endpoint)) else None
    waiting = []
    for end in ends:
        make = partial(_Connection, next_request, measured, end, accept)
        _, connection = await loop.create_connection(make, address.hostname or "", address.port or 80, ssl=tls)
        if tls:
            waiting.append(connection)
            started = time.perf_counter()
        else:
            connection.send()
    for connection in waiting:
        connection.send()
    await asyncio.gather(*ends)
    measured.seconds = time.perf_counter() - started
    return measured


def counts(text: str) -> list[int]:
    """Parse an option such as --connections: positive numbers with commas between them."""
    numbers = [int(each) for each in text.split(",")]
    if min(numbers) < 1:
        raise argparse.ArgumentTypeError("each number must be above 0")
    return numbers


def all_of(requests: list[bytes]) -> Callable[[], bytes | None]:
    """Each request once."""
    left = iter(requests)
    return lambda: next(left, None)


def for_seconds[T](
    requests: Iterator[T], seconds: float, on_start: Callable[[], None] = lambda: None
) -> Callable[[], T | None]:
    """Give requests until they end or the time has passed. It begins with the first, when `on_start` is called."""

    def timed() -> Iterator[T]:
        on_start()
        end = time.perf_counter() + seconds
        for request in requests:
            yield request
            if time.perf_counter() >= end:
                return

    return partial(next, timed(), None)
