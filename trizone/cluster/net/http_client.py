"""An HTTP/1.1 client on the event loop. A request that waits holds a connection, but no thread."""

import asyncio
import socket
import ssl
import struct
from collections.abc import AsyncIterable, Mapping
from contextlib import suppress
from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import urlsplit

from trizone.cluster.net.trust import trusting

if TYPE_CHECKING:
    from trizone.cluster.net.http_proxy import HttpProxy
    from trizone.cluster.net.http_session import HttpSession

CONNECT_S: Final = 5.0
ANSWER_BYTES_MAX: Final = 16 << 20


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


@cache
def _system_trust() -> ssl.SSLContext:
    return trusting()  # loading the authorities blocks the event loop


class HttpClient:
    """Requests to the server at `url`, whose path is the `prefix`. It follows no redirect, and never retries.

    It uses no proxy but the given one. A client that has sent a request must be closed.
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
        self._session: HttpSession | None = None

    async def request(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes, seconds: float
    ) -> HttpAnswer:
        """The answer within `seconds` of connecting. `path` and `headers` are printable ASCII. Raises HttpError."""
        fields = {"host": self.authority, **headers, "content-length": str(len(body))}
        if self._proxy and not self._tls:
            fields |= self._proxy.headers
        texts = (path, *fields, *fields.values())
        assert all(text.isascii() and text.isprintable() for text in texts), "text must not act as a header"
        session = self._session or await self._open_session()
        transport: asyncio.Transport | None = None

        def on_connect(opened: asyncio.Transport | None) -> None:
            nonlocal transport
            transport = opened
            timeout.reschedule(asyncio.get_running_loop().time() + seconds)

        try:
            async with (
                asyncio.timeout(CONNECT_S) as timeout,
                session.send(method, path, fields, body, on_connect) as response,
            ):
                content = await self._bounded(response.content.iter_any())
        except (OSError, UnicodeError) as error:
            if transport is None:
                reason = str(error) or "no connection in time"
                raise HttpError(f"{self.url} cannot be reached: {reason}", was_sent=False) from None
            _reset_if_closing(transport)
            if timeout.expired():
                raise HttpError(f"{self.url} did not answer in {seconds:g} s", past_limit=True) from None
            raise HttpError(f"{self.url} gave no valid answer: {error}") from None
        except asyncio.CancelledError:
            if transport is not None:
                _reset_if_closing(transport)
            raise
        received = {name.decode("latin-1").lower(): value.decode("latin-1") for name, value in response.raw_headers}
        return HttpAnswer(response.status, received, content)

    async def aclose(self) -> None:
        """Close all connections. A later request opens new ones."""
        session, self._session = self._session, None
        if session is not None:
            await session.aclose()

    async def _open_session(self) -> HttpSession:
        # The first import of aiohttp would hold the event loop for a fifth of a second.
        module = await asyncio.to_thread(import_module, "trizone.cluster.net.http_session")
        if self._session is None:
            tls = self._tls or (_system_trust() if self._proxy and self._proxy.has_tls else None)
            try:
                self._session = module.HttpSession(self.url, tls, self._proxy)
            except ValueError as error:
                raise HttpError(f"{self.url} cannot be reached: {error}", was_sent=False) from None
        return self._session

    async def _bounded(self, parts: AsyncIterable[bytes]) -> bytes:
        """Join the parts of a body. Raises HttpError if they are too large."""
        received, size = [], 0
        async for part in parts:
            if (size := size + len(part)) > self._answer_bytes_max:
                raise HttpError(f"The answer has more than {self._answer_bytes_max >> 20} MB", past_limit=True)
            received.append(part)
        return b"".join(received)


def _reset_if_closing(transport: asyncio.Transport) -> None:
    """Turn the close of a connection into a reset. The server then knows that nobody waits, and gets no more bytes."""
    if not transport.is_closing():  # the answer was complete, and another request may have the connection by now
        return
    with suppress(OSError, ValueError):  # it is closed already, for which uvloop raises the latter
        if (opened := transport.get_extra_info("socket")) is not None:
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    transport.abort()
