"""aiohttp, set up to send each request once and exactly as given. `http_client.py` imports it on demand."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from contextvars import ContextVar
from io import BytesIO
from typing import Any, Final

import aiohttp
from aiohttp.connector import Connection
from yarl import URL

from trizone.cluster.net.http_proxy import HttpProxy

NEXT_ADDRESS_S: Final = 0.25
"""A name's next address is tried as well if no connection has come about after this, as RFC 8305 recommends."""
IDLE_S: Final = 1.5
"""A connection is not used again after this. Some servers close theirs after 2 s, and a request could be lost."""

type OnConnect = Callable[[asyncio.Transport | None], None]

_on_connect = ContextVar[OnConnect]("on_connect")


class _ReportingConnector(aiohttp.TCPConnector):
    """Tells the current request when it has its connection, whether new or reused."""

    async def connect(self, *args: Any, **kwargs: Any) -> Connection:
        connection = await super().connect(*args, **kwargs)
        _on_connect.get()(connection.transport)
        return connection


async def _without_retry(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """Hide the errors after which aiohttp would repeat a GET or PUT. The server may have executed it."""
    try:
        return await send(request)
    except aiohttp.ServerDisconnectedError:
        raise aiohttp.ClientConnectionError("it closed the connection") from None
    except aiohttp.ClientOSError as error:
        raise aiohttp.ClientConnectionError(getattr(error, "strerror", "") or str(error)) from None


class HttpSession:
    """The connections to the server at `url`. `tls` verifies the server and the proxy."""

    def __init__(self, url: str, tls: ssl.SSLContext | None, proxy: HttpProxy | None) -> None:
        self._origin = str(URL(url).origin())
        self._proxy_url, self._proxy_headers = None, None
        if proxy:
            self._proxy_url = URL.build(scheme="https" if proxy.has_tls else "http", host=proxy.host, port=proxy.port)
            self._proxy_headers = proxy.headers
        connector = _ReportingConnector(
            ssl=tls or True,
            limit=0,
            keepalive_timeout=IDLE_S,
            happy_eyeballs_delay=NEXT_ADDRESS_S,
            resolver=aiohttp.ThreadedResolver(),  # the system's, also where aiodns is installed
            use_dns_cache=False,
        )
        self._session = aiohttp.ClientSession(
            connector=connector,
            timeout=aiohttp.ClientTimeout(),
            middlewares=(_without_retry,),
            cookie_jar=aiohttp.DummyCookieJar(),
            auto_decompress=False,
            skip_auto_headers=("accept", "accept-encoding", "content-type", "user-agent"),
        )

    @asynccontextmanager
    async def send(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes, on_connect: OnConnect
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Yield the response, whose body is still to be read. Raises OSError."""
        reporting = _on_connect.set(on_connect)
        try:
            async with self._session.request(
                method,
                URL(self._origin + path, encoded=True),  # a signature covers the path as it is
                headers=headers,
                data=BytesIO(body) if len(body) > aiohttp.payload.TOO_LARGE_BYTES_BODY else body,
                allow_redirects=False,
                proxy=self._proxy_url,
                proxy_headers=self._proxy_headers,
            ) as response:
                yield response
        except aiohttp.ClientHttpProxyError as error:
            raise ConnectionError(f"the proxy refuses it with the status {error.status}") from None
        except (aiohttp.ClientError, aiohttp.http.HttpProcessingError) as error:
            raise ConnectionError(getattr(error, "message", "") or str(error)) from None
        finally:
            _on_connect.reset(reporting)

    async def aclose(self) -> None:
        """Close all connections."""
        await self._session.close()
