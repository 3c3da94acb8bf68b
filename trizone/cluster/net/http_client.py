"""An HTTP/1.1 client on the event loop. A request that waits holds a connection, but no thread."""

import asyncio
import socket
import ssl
import struct
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import urlsplit

import aiohappyeyeballs
import httptools

from trizone.cluster.net.trust import trusting

if TYPE_CHECKING:
    from trizone.cluster.net.http_proxy import HttpProxy

CONNECT_S: Final = 5.0
NEXT_ADDRESS_S: Final = 0.25
"""A name's next address is tried as well if no connection has come about after this, as RFC 8305 recommends."""
IDLE_S: Final = 1.5
"""An unused connection is closed after this. Some servers close theirs after 2 s, and a request could be lost."""
IDLE_MAX: Final = 32
ANSWER_BYTES_MAX: Final = 16 << 20
READ_BYTES: Final = 1 << 18


class HttpError(Exception):
    """No valid answer came. `past_limit`: the server took too long, or sent too much.

    Unless `was_sent`, the server has not seen the request.
    """

    def __init__(self, text: str, *, past_limit: bool = False, was_sent: bool = True) -> None:
        super().__init__(text)
        self.past_limit = past_limit
        self.was_sent = was_sent


class HttpAnswer(NamedTuple):
    """The names of `headers` are in lower case."""

    status: int
    headers: dict[str, str]
    body: bytes


class _HttpStreams(NamedTuple):
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter


@cache
def _system_trust() -> ssl.SSLContext:
    return trusting()  # loading the authorities blocks the event loop


class HttpClient:
    """Requests to the server at `url`, whose path is the `prefix`. It follows no redirect.

    It uses no proxy but the given one.
    """

    def __init__(
        self,
        url: str,
        trusted: ssl.SSLContext | None = None,
        answer_bytes_max: int | None = None,
        proxy: HttpProxy | None = None,
    ) -> None:
        self._proxy = proxy
        self._answer_bytes_max = answer_bytes_max or ANSWER_BYTES_MAX
        parts = urlsplit(url)
        self.url, self.authority, self.prefix = url.rstrip("/"), parts.netloc, parts.path.rstrip("/")
        self._tls = (trusted or _system_trust()) if parts.scheme == "https" else None
        self._address = parts.hostname, parts.port or (443 if self._tls else 80)
        self._idle: dict[_HttpStreams, asyncio.TimerHandle] = {}

    async def request(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes, seconds: float
    ) -> HttpAnswer:
        """The answer within `seconds` of connecting. `path` and `headers` are printable ASCII. Raises HttpError."""
        fields = {"host": self.authority, **headers, "content-length": str(len(body))}
        if self._proxy and not self._tls:
            path, fields = f"http://{self.authority}{path}", fields | self._proxy.headers
        head = _head(method, path, fields)
        connection, is_reusable = await self._connect(), False
        try:
            async with asyncio.timeout(seconds):
                connection.writer.writelines((head, body))
                answer, is_reusable = await _Response().read(connection.reader, self._answer_bytes_max)
                return answer
        except TimeoutError:
            raise HttpError(f"{self.url} did not answer in {seconds:g} s", past_limit=True) from None
        except (OSError, httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            raise HttpError(f"{self.url} gave no valid answer: {error}") from None
        except asyncio.CancelledError:
            _reset_at_close(connection.writer)
            raise
        finally:
            if is_reusable and len(self._idle) < IDLE_MAX:
                self._idle[connection] = asyncio.get_running_loop().call_later(IDLE_S, self._expire, connection)
            else:
                connection.writer.transport.abort()

    def close(self) -> None:
        """Close the idle connections."""
        for connection in list(self._idle):
            self._expire(connection)

    def _expire(self, connection: _HttpStreams) -> None:
        self._idle.pop(connection).cancel()
        connection.writer.transport.abort()

    async def _connect(self) -> _HttpStreams:
        while self._idle:
            connection, timer = self._idle.popitem()
            timer.cancel()
            if not (connection.reader.at_eof() or connection.writer.is_closing()):
                return connection
            connection.writer.transport.abort()
        try:
            async with asyncio.timeout(CONNECT_S):
                if self._proxy:
                    return await self._connect_through(self._proxy)
                return await _open(*self._address, self._tls)
        except (OSError, UnicodeError, EOFError, asyncio.LimitOverrunError) as error:
            reason = getattr(error, "strerror", "") or str(error) or "no connection in time"
            raise HttpError(f"{self.url} cannot be reached: {reason}", was_sent=False) from None

    async def _connect_through(self, proxy: HttpProxy) -> _HttpStreams:
        """Connect to the proxy. For HTTPS, have it open a tunnel to the server."""
        tls = (self._tls or _system_trust()) if proxy.has_tls else None
        reader, writer = await _open(proxy.host, proxy.port, tls)
        if self._tls:
            host, port = self._address
            target = f"[{host}]:{port}" if ":" in str(host) else f"{host}:{port}"
            try:
                writer.write(_head("CONNECT", target, {"host": target, **proxy.headers}))
                status = (await reader.readuntil(b"\r\n\r\n")).partition(b" ")[2][:3]
                if not status.startswith(b"2"):
                    raise ConnectionError(f"the proxy refuses it with the status {status.decode()}")
                await writer.start_tls(self._tls, server_hostname=host)
            except BaseException:
                writer.transport.abort()
                raise
        return _HttpStreams(reader, writer)


async def _open(host: str | None, port: int, tls: ssl.SSLContext | None) -> _HttpStreams:
    """Connect to the first address of `host` that answers. uvloop lacks asyncio's `happy_eyeballs_delay`."""
    addresses = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    opened = await aiohappyeyeballs.start_connection(addresses, happy_eyeballs_delay=NEXT_ADDRESS_S)
    name = host if tls else None
    return _HttpStreams(*await asyncio.open_connection(sock=opened, ssl=tls, server_hostname=name, limit=READ_BYTES))


def _head(method: str, target: str, fields: Mapping[str, str]) -> bytes:
    lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items())]
    assert all(line.isascii() and line.isprintable() for line in lines), "text must not act as a header"
    return "\r\n".join((*lines, "", "")).encode()


class _Response:
    """Reads one response. httptools calls the `on_` methods while it parses."""

    def __init__(self) -> None:
        self._parser = httptools.HttpResponseParser(self)
        self._headers: dict[str, str] = {}
        self._body: list[bytes] = []
        self._status, self._is_complete, self._keeps_alive = 0, False, False

    async def read(self, reader: asyncio.StreamReader, bytes_max: int) -> tuple[HttpAnswer, bool]:
        """The answer, and whether the connection can be used again. Raises OSError and the parser's errors."""
        try:
            await self._parse(reader, bytes_max)
        finally:
            del self._parser  # it refers to this object, and the cycle would hold the body
        return HttpAnswer(self._status, self._headers, b"".join(self._body)), self._keeps_alive

    async def _parse(self, reader: asyncio.StreamReader, bytes_max: int) -> None:
        size = 0
        while not self._is_complete:
            if not (data := await reader.read(READ_BYTES)):
                if self._status < 200 or self._headers.keys() & {"content-length", "transfer-encoding"}:
                    raise ConnectionError("it closed the connection")
                break  # a body without a declared length ends with the connection
            if (size := size + len(data)) > bytes_max:
                raise HttpError(f"The answer has more than {bytes_max >> 20} MB", past_limit=True)
            self._parser.feed_data(data)

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers[name.decode("latin-1").lower()] = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        self._status = self._parser.get_status_code()

    def on_body(self, body: bytes) -> None:
        self._body.append(body)

    def on_message_complete(self) -> None:
        self._is_complete = self._status >= 200  # the real response follows one with a status of 1xx
        self._keeps_alive = self._is_complete and self._parser.should_keep_alive()


def _reset_at_close(writer: asyncio.StreamWriter) -> None:
    """Have the close reset the connection. The server then knows that nobody waits, and unsent bytes stay unsent."""
    if (opened := writer.get_extra_info("socket")) is not None:
        with suppress(OSError):  # it is closed already
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
