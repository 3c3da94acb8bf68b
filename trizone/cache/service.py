"""Assembles the cache for DAX clients: its listening port, its connections, and the router behind it.

The cache's own process (`__main__.py`) and `trizone.Cluster` (`embedded.py`) both run a `CacheService`. One port serves
DAX clients and the commands of `control.py`: flush, advance the clock, and statistics. A cache that listens beyond
loopback needs TLS and routers that enforce authentication.
"""

import asyncio
import ipaddress
import socket
from contextlib import suppress
from typing import Any, Final, cast

import msgspec

from trizone.cache.backend import RouterBackend
from trizone.cache.cache import DaxCache
from trizone.cache.connection import DaxConnection
from trizone.cache.control import GREETING, LINE_BYTES_MAX, CacheAnswer, CacheCommand
from trizone.cache.ports import Announced
from trizone.cluster.cache_routes import CONTROL_ACTION
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.ids import zones_of
from trizone.cluster.net.handshakes import FailedHandshakes
from trizone.cluster.net.listener import Listener, bind
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.security.https import HttpsContext
from trizone.cluster.settings import SettingsError
from trizone.dynamo.errors import ApiError

CONNECTIONS_MAX: Final = 4_096
FIRST_BYTES_TIMEOUT_S: Final = 30.0
"""How long a new connection may stay silent, or take for its command."""
CERTIFICATE_CHECK_INTERVAL_S: Final = 1.0
ROUTER_RETRY_INTERVAL_S: Final = 0.5
ROUTER_START_S: Final = 2.0
"""How long routers that start with the cache may take before it warns."""
_NEEDS_TLS: Final = "A cache beyond loopback needs dax_certificate and dax_key, because signatures can be replayed."
_NEEDS_AUTH: Final = 'A cache beyond loopback needs routers with auth = "enforce".'


class CacheService:
    """One cache with its port. `cache` is the `DaxCache` that answers the calls.

    `in_image` says that the container image started it, so it may serve all addresses while routers do without auth.
    """

    def __init__(
        self,
        settings: CacheSettings,
        clock: Clock,
        *,
        in_image: bool = False,
        backend: type[RouterBackend] = RouterBackend,
    ) -> None:
        """Build the parts, without listening yet. Raises SettingsError."""
        # Exposed means listening beyond loopback. That is assumed until `start` knows the address.
        self._settings, self._in_image, self._is_exposed = settings, in_image, True
        self.tls = HttpsContext(settings.dax_certificate, settings.dax_key, "dax") if settings.dax_certificate else None
        self._backend = backend(settings, clock, self._refusal_reason)
        self.cache = DaxCache(
            self._backend,
            clock.boottime,
            self._backend.steps,
            bytes_max=settings.dax_bytes_max,
            record_ttl_s=settings.dax_record_ttl,
            query_ttl_s=settings.dax_query_ttl,
            refresh_delay_s=settings.dax_refresh_delay,
        )
        self.transports: set[asyncio.Transport] = set()  # all open connections
        self.handshakes = FailedHandshakes(clock.boottime, "dax")
        self.endpoint = ""
        """The URL for clients, while it listens."""
        self._advertised: Announced | None = None
        self._listener: Listener | None = None
        self._tasks = Tasks()

    async def start(self) -> None:
        """Start to listen. Raises SettingsError, and OSError when the port is taken."""
        if self._settings.dax_advertise:
            self._advertised = await self._resolve_advertised(self._settings.dax_advertise)
        bound = await bind(self._settings.listen)
        self._is_exposed = not _is_loopback(bound)
        if self._is_exposed and self.tls is None and not self._in_image:
            bound.close()
            raise SettingsError(_NEEDS_TLS)
        # Connections inherit it. Idle ones stay open, so those of vanished hosts would fill the limit for good.
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        self._listener = Listener(bound, lambda: _CachePortConnection(self), self.tls, self.handshakes)
        host = self._settings.listen.rpartition(":")[0]
        self.endpoint = f"dax{'s' if self.tls else ''}://{host}:{self._listener.port}"
        if self.tls is not None:
            self._tasks.repeating("dax_certificate", self._refresh_certificate, lambda: CERTIFICATE_CHECK_INTERVAL_S)

    async def check_router(self) -> None:
        """Wait until a router answers. Raises SettingsError if the cache cannot work with it."""
        self._backend.expect_outage(ROUTER_START_S)
        while True:
            with suppress(ApiError):
                return await self._backend.check()
            await asyncio.sleep(ROUTER_RETRY_INTERVAL_S)

    async def stop(self) -> None:
        """Close the port and all connections."""
        if self._listener is not None:
            self._listener.close()
        self._listener, self.endpoint = None, ""
        for transport in list(self.transports):
            transport.abort()
        await self._tasks.stop()
        await self.cache.close()
        await self._backend.aclose()

    def announce(self, local: Any) -> Announced:
        """Return the node address that discovery gives a client: `dax_advertise`, or the `local` one it reached."""
        return self._advertised or self._node(local[0], local[0], local[1])

    def answer_command(self, line: bytes, transport: asyncio.Transport) -> None:
        """Run the command in this JSON line in the background, write its answer, and close the connection."""

        async def answer() -> None:
            peer, secure = transport.get_extra_info("peername") or ("",), self.tls is not None
            result = await self._command(line, peer[0], secure)
            if not transport.is_closing():
                transport.write(msgspec.json.encode(result) + b"\n")
                transport.close()

        self._tasks.restarting("cache_command", answer)

    async def _command(self, line: bytes, address: str, secure: bool) -> CacheAnswer:
        """Authorize and run a command. Every command that succeeds returns the statistics."""
        try:
            command = msgspec.json.decode(line, type=CacheCommand)
            await self._backend.authorize(command.signature, CONTROL_ACTION, address, secure)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            return CacheAnswer(error=("ValidationException", f"It is not valid: {error}"))
        except ApiError as error:
            return CacheAnswer(error=(error.type, error.message))
        if command.name == "flush":
            self.cache.flush()
        elif command.name == "advance":
            self.cache.advance(command.seconds)
        return CacheAnswer(msgspec.to_builtins(self.cache.statistics()))

    def _refusal_reason(self, auth: str) -> str:
        """Return why the cache must not serve while the routers have this auth mode, or "" if it may."""
        if not self._is_exposed:
            return ""
        if auth != "enforce":
            return "" if self._in_image and auth == "off" else _NEEDS_AUTH
        return _NEEDS_TLS if self.tls is None else ""

    async def _refresh_certificate(self) -> None:
        assert self.tls is not None
        self.tls.refresh()

    async def _resolve_advertised(self, address: str) -> Announced:
        """Resolve the HOST:PORT of the setting `dax_advertise`. Raises SettingsError."""
        host, _, port = address.rpartition(":")
        try:
            found = await asyncio.get_running_loop().getaddrinfo(host, None, family=socket.AF_INET)
        except OSError, UnicodeError:
            raise SettingsError(f"dax_advertise names {host}, which has no IPv4 address here.") from None
        if not int(port):
            raise SettingsError("dax_advertise needs the port that clients connect to, not 0.")
        return self._node(host, str(found[0][4][0]), int(port))

    def _node(self, host: str, address: str, port: int) -> Announced:
        return Announced(host, ipaddress.ip_address(address).packed, port, zones_of(self._settings.region)[0])


def _is_loopback(bound: socket.socket) -> bool:
    return ipaddress.ip_address(bound.getsockname()[0]).is_loopback


class _CachePortConnection(asyncio.Protocol):
    """A connection to the cache's port. Its first byte shows whether a DAX client or a command has connected."""

    def __init__(self, service: CacheService) -> None:
        self._service = service
        self._dax: asyncio.Protocol | None = None  # set if a DAX client has connected; it gets all events
        self._received = b""  # a command's bytes so far

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._address = (transport.get_extra_info("peername") or ("",))[0]
        self._timer = asyncio.get_running_loop().call_later(FIRST_BYTES_TIMEOUT_S, self._transport.abort)
        self._service.transports.add(self._transport)
        if len(self._service.transports) > CONNECTIONS_MAX:
            self._transport.abort()

    def data_received(self, data: bytes) -> None:
        if self._dax is not None:
            self._dax.data_received(data)
        elif self._received or data[0] == GREETING[0]:
            self._add_to_command(data)
        else:
            if self._service.tls is None:
                self._service.handshakes.add_if_tls(data, self._address)
            self._timer.cancel()
            self._dax = DaxConnection(self._service.cache, self._service.announce)
            self._dax.connection_made(self._transport)
            self._dax.data_received(data)

    def _add_to_command(self, data: bytes) -> None:
        """Collect a command, which is `GREETING` and one line, and run it once it is complete. Ignore later input."""
        if b"\n" in self._received:
            return
        self._received += data
        if len(self._received) > LINE_BYTES_MAX or not GREETING.startswith(self._received[: len(GREETING)]):
            self._transport.abort()
        elif b"\n" in data:
            self._timer.cancel()
            self._transport.pause_reading()
            self._service.answer_command(self._received[len(GREETING) :], self._transport)

    def eof_received(self) -> bool | None:
        return None if self._dax is None else self._dax.eof_received()

    def pause_writing(self) -> None:
        if self._dax is not None:
            self._dax.pause_writing()

    def resume_writing(self) -> None:
        if self._dax is not None:
            self._dax.resume_writing()

    def connection_lost(self, error: Exception | None) -> None:
        self._timer.cancel()
        self._service.transports.discard(self._transport)
        if self._dax is not None:
            self._dax.connection_lost(error)
            self._dax = None
