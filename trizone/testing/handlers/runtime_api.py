"""Serves Lambda's Runtime API on loopback, from which one handler's process fetches events and posts results.

Every path begins with a secret that only the process's environment has. So other users of the machine and web pages can
neither read an event nor post a result.
"""

import asyncio
import hmac
import secrets
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from trizone.cluster.runtime.tasks import Tasks

RESULT_BYTES_MAX: Final = 6_291_556
"""Lambda's limit."""
AUTHENTICATION_TIMEOUT_S: Final = 5.0
"""How long a connection may stay without showing the secret."""
CONNECTIONS_MAX: Final = 64


class Posted(NamedTuple):
    """The JSON of a result, or of an error."""

    body: bytes
    is_error: bool


@dataclass
class Invocation:
    """One call. `is_taken` once the process has been sent the event, and `followed` once it asks for the next."""

    request_id: str
    function_arn: str
    deadline_ms: int
    event: bytes
    is_taken: bool = False
    posted: asyncio.Future[Posted] = field(default_factory=asyncio.Future)
    followed: asyncio.Future[None] = field(default_factory=asyncio.Future)


class RuntimeApi:
    """The HTTP server for one process.

    `loaded` gets None when the process first asks for an event, or else the error from loading the handler. `broken`
    is called with a reason if the process must be killed.
    """

    def __init__(self, broken: Callable[[str], None]) -> None:
        self.loaded: asyncio.Future[Posted | None] = asyncio.Future()
        self._broken = broken
        self._secret = secrets.token_hex(16)
        self._invocation: Invocation | None = None
        self._offered = asyncio.Event()
        self._server: asyncio.Server | None = None
        self._connections: set[asyncio.StreamWriter] = set()
        self._tasks = Tasks()

    async def start(self) -> str:
        """Listen, and return the value of AWS_LAMBDA_RUNTIME_API. Raises OSError."""
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        return f"127.0.0.1:{self._server.sockets[0].getsockname()[1]}/{self._secret}"

    def offer(self, invocation: Invocation) -> None:
        """Make the invocation the process's next event."""
        self._invocation = invocation
        self._offered.set()

    async def close(self) -> None:
        """Stop listening, and close all connections."""
        if self._server is not None:
            self._server.close()
        for writer in self._connections:
            writer.transport.abort()
        await self._tasks.stop()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if len(self._connections) >= CONNECTIONS_MAX:
            writer.transport.abort()
        else:
            self._connections.add(writer)
            self._tasks.essential(self._serve(reader, writer))

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        seconds: float | None = AUTHENTICATION_TIMEOUT_S
        with suppress(OSError, EOFError, ValueError, asyncio.LimitOverrunError):
            while True:
                async with asyncio.timeout(seconds):
                    method, target, headers = _parse(await reader.readuntil(b"\r\n\r\n"))
                secret, _, path = target.removeprefix("/").partition("/")
                if not hmac.compare_digest(secret.encode(), self._secret.encode()) or "origin" in headers:
                    writer.write(_response("403 Forbidden"))
                    break
                seconds = None  # an authenticated connection may be idle
                size = int(headers.get("content-length", 0))
                if size > RESULT_BYTES_MAX:
                    self._broken(f"returned {size:,} bytes, and Lambda allows {RESULT_BYTES_MAX:,}")
                    break
                body = await reader.readexactly(size)
                route = f"{method} {path.removeprefix('2018-06-01/runtime/')}"
                writer.write(await self._answer(route, body))
                await writer.drain()
        self._connections.discard(writer)
        writer.close()

    async def _answer(self, route: str, body: bytes) -> bytes:
        if route == "GET invocation/next":
            return await self._next()
        if route == "POST init/error" and not self.loaded.done():
            self.loaded.set_result(Posted(body, is_error=True))
            return _response("202 Accepted")
        call = self._invocation
        if call is not None and not call.posted.done():
            kind = route.removeprefix(f"POST invocation/{call.request_id}/")
            if kind in ("response", "error"):
                call.posted.set_result(Posted(body, kind == "error"))
                return _response("202 Accepted")
        return _response("404 Not Found")

    async def _next(self) -> bytes:
        """Wait for the next invocation, and return the response that carries its event."""
        if not self.loaded.done():
            self.loaded.set_result(None)
        previous = self._invocation
        if previous is not None and previous.posted.done():
            previous.followed.set_result(None)
            self._invocation = None
        while (call := self._invocation) is None or call.is_taken:
            self._offered.clear()
            await self._offered.wait()
        call.is_taken = True
        headers = (
            f"Lambda-Runtime-Aws-Request-Id: {call.request_id}\r\n"
            f"Lambda-Runtime-Deadline-Ms: {call.deadline_ms}\r\n"
            f"Lambda-Runtime-Invoked-Function-Arn: {call.function_arn}\r\n"
            f"Lambda-Runtime-Trace-Id: {_trace_id()}\r\n"
        )
        return _response("200 OK", headers, call.event)


def _trace_id() -> str:
    """Return a new trace header in X-Ray's format. It is not sampled, so tracing libraries send nothing."""
    return f"Root=1-{int(time.time()):08x}-{secrets.token_hex(12)};Parent={secrets.token_hex(8)};Sampled=0"


def _parse(head: bytes) -> tuple[str, str, dict[str, str]]:
    """Return a request's method, target and headers. Raises ValueError."""
    first, *lines = head.decode("latin-1").split("\r\n")
    method, target, _ = first.split(" ")
    headers = {}
    for line in lines:
        name, _, value = line.partition(":")
        headers[name.lower()] = value.strip()
    return method, target, headers


def _response(status: str, headers: str = "", body: bytes = b"{}") -> bytes:
    head = f"HTTP/1.1 {status}\r\n{headers}Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    return head.encode() + body
