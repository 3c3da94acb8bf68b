"""Every process's monitoring server: GET /metrics, /healthz and /readyz."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass
from urllib.parse import parse_qs

from prometheus_client import CollectorRegistry, Metric
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.registry import Collector

from trizone.cluster.net.listener import bind_failure

HEAD_BYTES_MAX = 16 << 10
LARGE_FAMILY_SAMPLES = 200
READ_SECONDS = 5.0
_REASONS = {200: "OK", 400: "Bad Request", 404: "Not Found", 405: "Method Not Allowed", 503: "Service Unavailable"}
_TEXT = "text/plain; charset=utf-8"
_IGNORED_MAX = 8
"""So many unknown forms of /readyz are logged. They are not refused: probes may add parameters of their own."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class _StatusResponse:
    status: int
    body: bytes
    content_type: str = _TEXT


class StatusServer:
    """Serves a process's metrics and health.

    /readyz asks `ready`, which depends on no peer of the same kind, so processes can be started one by one.
    /readyz?synced also asks `waiting_for`, which says what the process's replicas still lack, if anything.
    /readyz?connected also asks `isolation`, which says why the process reaches none of the peers that it needs.
    """

    def __init__(
        self,
        registry: CollectorRegistry,
        ready: Callable[[], bool],
        waiting_for: Callable[[], str] = lambda: "",
        isolation: Callable[[], Awaitable[str]] | None = None,
    ) -> None:
        self.before_metrics: Callable[[], Awaitable[None]] | None = None
        """Brings up to date what is measured only on demand."""
        self.unready_reason = "not ready yet"
        """What /readyz says while `ready` is false."""
        self._registry = registry
        self._ready = ready
        self._waiting_for = waiting_for
        self._isolation = isolation
        self._server: asyncio.Server | None = None
        self._address = ""
        self._ignored: set[str] = set()

    @property
    def address(self) -> str:
        """Where it listens, with the real port; empty before `start`."""
        return self._address

    async def start(self, address: str) -> None:
        """Listen on "host:port". Raises OSError when the port is taken."""
        host, _, port = address.rpartition(":")
        try:
            self._server = await asyncio.start_server(self._serve, host.strip("[]"), int(port), limit=HEAD_BYTES_MAX)
        except OSError as error:
            raise await bind_failure(address) from error
        self._address = f"{host}:{self._server.sockets[0].getsockname()[1]}"

    async def stop(self) -> None:
        """Stop listening."""
        if self._server is not None:
            self._server.close()

    async def metrics(self) -> bytes:
        """Return what /metrics serves."""
        if self.before_metrics is not None:
            await self.before_metrics()
        return await _exposition(self._registry)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(READ_SECONDS):
                head = await reader.readuntil(b"\r\n\r\n")
            answer = await self._answer(head)
        except TimeoutError, asyncio.LimitOverrunError:
            answer = _StatusResponse(400, b"the request's head did not come whole\n")
        except asyncio.IncompleteReadError, ConnectionError:
            writer.close()
            return
        try:
            writer.write(_bytes(answer))
            await writer.drain()
        except ConnectionError:
            pass
        finally:
            writer.close()

    async def _answer(self, head: bytes) -> _StatusResponse:
        parts = head.split(b"\r\n", 1)[0].split(b" ")
        if len(parts) != 3:
            return _StatusResponse(400, b"not an HTTP request\n")
        if parts[0] != b"GET":
            return _StatusResponse(405, b"only GET is served here\n")
        path, _, query = parts[1].partition(b"?")
        match path:
            case b"/metrics":
                return _StatusResponse(200, await self.metrics(), CONTENT_TYPE_LATEST)
            case b"/healthz":
                return _StatusResponse(200, b"ok\n")
            case b"/readyz":
                return await self._readiness(parse_qs(query.decode("latin-1"), keep_blank_values=True))
        return _StatusResponse(404, b"there are /metrics, /healthz and /readyz\n")

    async def _readiness(self, forms: Collection[str]) -> _StatusResponse:
        for form in forms:
            if form not in ("connected", "synced", *self._ignored) and len(self._ignored) < _IGNORED_MAX:
                self._ignored.add(form)
                _log.warning("/readyz ignores the parameter %.40r; use ?connected or ?synced", form)
        if not self._ready():
            return _StatusResponse(503, f"{self.unready_reason}\n".encode())
        if "connected" in forms and self._isolation is not None and (reason := await self._isolation()):
            return _StatusResponse(503, f"{reason}\n".encode())
        if "synced" in forms and (reason := self._waiting_for()):
            return _StatusResponse(503, f"{reason}\n".encode())
        return _StatusResponse(200, b"ready\n")


@dataclass(frozen=True)
class _Family(Collector):
    metric: Metric

    def collect(self) -> list[Metric]:
        return [self.metric]


async def _exposition(registry: CollectorRegistry) -> bytes:
    """The metrics of one moment as text. Large families, such as those by table, get a turn of the event loop each."""
    parts = []
    for metric in list(registry.collect()):
        if len(metric.samples) > LARGE_FAMILY_SAMPLES:
            await asyncio.sleep(0)
        parts.append(generate_latest(_Family(metric)))
    return b"".join(parts)


def _bytes(answer: _StatusResponse) -> bytes:
    head = (
        f"HTTP/1.1 {answer.status} {_REASONS[answer.status]}\r\nContent-Type: {answer.content_type}\r\n"
        f"Content-Length: {len(answer.body)}\r\nConnection: close\r\n\r\n"
    )
    return head.encode() + answer.body
