"""Closed-loop load over gRPC, from frames that are encoded in advance.

Python's gRPC client would take more CPU than the server that it measures. This one costs about as much as `load.py`.
It knows just enough of HTTP/2 (RFC 9113) for unary calls on one connection.
"""

import asyncio
import ssl
import struct
import time
from collections.abc import Callable
from typing import cast
from urllib.parse import urlsplit

from bench.harness.load import Measured

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _RESET, _SETTINGS, _PING, _WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
_END_STREAM, _ACK, _END_HEADERS = 1, 1, 4
_HEAD = struct.Struct(">BHBBI")  # the length has three bytes
_FIRST_WINDOW, _WINDOW_MAX = 65_535, 2**31 - 1


def _frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return _HEAD.pack(0, len(payload), kind, flags, stream) + payload


def _header_block(method: str, scheme: str, token: str) -> bytes:
    """Encode a call's headers as literals (RFC 7541, 6.2.2). Each name and value must have under 127 bytes."""
    headers = {":method": "POST", ":scheme": scheme, ":path": method, ":authority": "localhost"}
    headers |= {"content-type": "application/grpc", "te": "trailers"} | ({"token": token} if token else {})
    return b"".join(
        b"\0%c%b%c%b" % (len(name), name.encode(), len(value), value.encode()) for name, value in headers.items()
    )


class _Calls(asyncio.Protocol):
    """Keeps `concurrency` calls in flight. A call has succeeded if its reply has a message: an error has none."""

    def __init__(self, headers: bytes, next_message: Callable[[], bytes | None], concurrency: int) -> None:
        self.measured = Measured()
        self.done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._headers = headers
        self._next_message = next_message
        self._concurrency = concurrency
        self._message = next_message()
        self._stream = 1
        self._window = _FIRST_WINDOW
        self._sent_at: dict[int, float] = {}
        self._with_message: set[int] = set()
        self._buffer = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transports are not subclasses
        room = (_WINDOW_MAX - _FIRST_WINDOW).to_bytes(4, "big")
        self._transport.write(_PREFACE + _frame(_SETTINGS, 0, 0) + _frame(_WINDOW_UPDATE, 0, 0, room))
        self._send()

    def data_received(self, data: bytes) -> None:
        buffer, at = self._buffer + data, 0
        while at + _HEAD.size <= len(buffer):
            _, length, kind, flags, stream = _HEAD.unpack_from(buffer, at)  # frames have at most 16 KB
            if (end := at + _HEAD.size + length) > len(buffer):
                break
            self._take(kind, flags, stream, buffer[at + _HEAD.size : end])
            at = end
        self._buffer = buffer[at:]
        self._send()

    def connection_lost(self, _: Exception | None) -> None:
        self.measured.errors += len(self._sent_at)
        self.done.set_result(None)

    def _take(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == _DATA:
            self._with_message.add(stream)
        elif (kind == _RESET or (kind == _HEADERS and flags & _END_STREAM)) and stream in self._sent_at:
            self._end(stream)
        elif kind == _WINDOW_UPDATE and not stream:
            self._window += int.from_bytes(payload, "big")
        elif kind in (_SETTINGS, _PING) and not flags & _ACK:
            self._transport.write(_frame(kind, _ACK, 0, payload if kind == _PING else b""))

    def _end(self, stream: int) -> None:
        seconds = time.perf_counter() - self._sent_at.pop(stream)
        if stream in self._with_message:
            self._with_message.remove(stream)
            self.measured.latencies.append(seconds)
        else:
            self.measured.errors += 1

    def _send(self) -> None:
        frames = []
        while self._message is not None and len(self._sent_at) < self._concurrency:
            data = b"\0" + len(self._message).to_bytes(4, "big") + self._message
            if len(data) > self._window:
                break
            frames.append(_frame(_HEADERS, _END_HEADERS, self._stream, self._headers))
            frames.append(_frame(_DATA, _END_STREAM, self._stream, data))
            self._sent_at[self._stream] = time.perf_counter()
            self._window -= len(data)
            self._stream += 2
            self._message = self._next_message()
        self._transport.write(b"".join(frames))
        if self._message is None and not self._sent_at:
            self._transport.close()


async def run(
    endpoint: str,
    next_message: Callable[[], bytes | None],
    concurrency: int,
    *,
    method: str,
    tls: ssl.SSLContext | None = None,
    token: str = "",
) -> Measured:
    """Call `method` with each message, of under 16 KB, until `next_message` gives None.

    `tls` must offer the protocol h2. The `token` goes into the metadata, where etcd looks for it.
    """
    address, loop = urlsplit(endpoint), asyncio.get_running_loop()
    calls = _Calls(_header_block(method, address.scheme, token), next_message, concurrency)
    started = time.perf_counter()
    await loop.create_connection(lambda: calls, address.hostname or "", address.port or 80, ssl=tls)
    await calls.done
    calls.measured.seconds = time.perf_counter() - started
    return calls.measured
