"""The HTTP/1.1 server: connections, framing and limits. The gateway interprets the requests.

Each client has one connection. Requests may be pipelined, and responses keep their order. Every wait has a timeout.
One timer per listener checks all connections once a second, so a request needs no timer of its own.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable
from email.utils import formatdate
from typing import cast

import httptools

from trizone.cluster.clock import Clock
from trizone.dynamo.errors import internal
from trizone.router.cross_origin import CrossOrigin
from trizone.router.http_bodies import encode, inflate, refusal, too_large
from trizone.router.http_messages import NO_REPLY, HttpRequest, HttpResponse, Respond
from trizone.router.limits import Limits, client_of

_log = logging.getLogger(__name__)

HEADERS_MAX = 16 << 10
BODY_MAX = 16 << 20
PIPELINED_MAX = 32
"""Requests in flight per connection. Beyond that, reading pauses."""
BODIES_MAX = 128 << 20
"""The limit on the bytes of partly received bodies, over all connections."""
COPIED_BYTES_MAX = 32 << 10
"""A longer response body is written without being copied into one buffer with its head."""
LINGER_BODIES = 2
"""Lingering close: how many bodies' worth of bytes are discarded after a rejection. Closing immediately would reset the
connection before a client that is still sending reads the response.
"""

REQUEST_SECONDS = 30
"""The timeout for receiving a whole request, and for the client to read a response."""
IDLE_SECONDS = 300
TICK = 1.0

Handle = Callable[[HttpRequest, Respond], None]


class HttpServer:
    """A router's connections, from all its listeners.

    `handle` gets each request and a response callback, which it must call exactly once, immediately or later.
    """

    def __init__(
        self,
        handle: Handle,
        clock: Clock,
        *,
        headers_max: int = HEADERS_MAX,
        body_max: int = BODY_MAX,
        request_seconds: int = REQUEST_SECONDS,
        idle_seconds: int = IDLE_SECONDS,
        bodies_max: int = BODIES_MAX,
        limits: Limits | None = None,
        cross_origin: CrossOrigin | None = None,
    ) -> None:
        self.handle = handle
        self.limits = limits or Limits()
        self.cross_origin = cross_origin or CrossOrigin()
        self.bodies_max = bodies_max
        self.arriving = 0  # bytes of bodies held by connections
        self.headers_max = headers_max
        self.body_max = body_max
        self.now = 0
        self.preamble = b""
        self._clock = clock
        self._request_seconds = request_seconds
        self._idle_seconds = idle_seconds
        self._connections: set[HttpConnection] = set()
        self._closing = False
        self._gone = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None
        self.tick()

    def __call__(self) -> HttpConnection:
        """The asyncio protocol factory for new connections."""
        if self._timer is None:
            self._arm()
        return HttpConnection(self)

    @property
    def connections(self) -> int:
        """Open connections."""
        return len(self._connections)

    def may_ask(self, address: str) -> bool:
        """Whether the client at this address may make one more request now."""
        return self.limits.take(address, self._clock.boottime())

    def tick(self) -> None:
        """Check all connections for timeouts and update the Date header."""
        self.now = int(self._clock.boottime())
        date = formatdate(self._clock.wall(), usegmt=True).encode()
        self.preamble = b"server: Trizone\r\ndate: " + date + b"\r\n"
        for connection in list(self._connections):
            connection.look(self.now, self._request_seconds, self._idle_seconds)

    async def close(self, seconds: float) -> None:
        """Wait up to `seconds` for requests in flight, then close all connections."""
        self._closing = True
        for connection in list(self._connections):
            connection.finish()
        if self._connections:
            try:
                await asyncio.wait_for(self._gone.wait(), seconds)
            except TimeoutError:
                for connection in list(self._connections):
                    connection.abort()
        if self._timer is not None:
            self._timer.cancel()

    def opened(self, connection: HttpConnection) -> None:
        """Register a connection."""
        self._connections.add(connection)
        if self._closing:
            connection.finish()

    def closed(self, connection: HttpConnection) -> None:
        """Unregister a connection."""
        self._connections.discard(connection)
        if self._closing and not self._connections:
            self._gone.set()

    def _arm(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(TICK, self._ring)

    def _ring(self) -> None:
        self.tick()
        self._arm()


class _Exchange:
    """A request in flight, and its slot in the connection's response queue."""

    __slots__ = ("_connection", "answer", "headers", "keep_alive", "old", "sharing", "unread")

    def __init__(self, connection: HttpConnection, headers: dict[bytes, bytes], keep_alive: bool, old: bool) -> None:
        self.headers = headers  # of the request
        self._connection = connection
        self.keep_alive = keep_alive
        self.old = old  # HTTP/1.0, which needs an explicit keep-alive header
        self.unread = False  # rejected before it was fully received
        self.sharing = connection.sharing()  # CORS header lines
        self.answer: HttpResponse | None = None

    def respond(self, answer: HttpResponse) -> None:
        self.answer = answer
        if answer is NO_REPLY:
            self._connection.abort()
        else:
            self._connection.answered()


class HttpConnection(asyncio.Protocol):
    """One client's connection."""

    __slots__ = (
        "_address",
        "_body",
        "_body_size",
        "_client",
        "_discarded",
        "_ended",
        "_headers",
        "_in_head",
        "_parser",
        "_pending",
        "_reading",
        "_refused",
        "_secure",
        "_server",
        "_since",
        "_stopping",
        "_target",
        "_transport",
        "_unused",
        "_writable",
    )

    def __init__(self, server: HttpServer) -> None:
        self._server = server
        self._transport: asyncio.Transport | None = None
        self._address = ""  # of the client, as policies see it
        self._client: str | None = None  # as limits count it; None: not counted
        self._secure = False
        self._parser = httptools.HttpRequestParser(self)
        self._pending: deque[_Exchange] = deque()
        self._headers: dict[bytes, bytes] = {}
        self._target = b""
        self._body: list[bytes] = []
        self._body_size = 0
        self._unused = 0  # bytes that have come since the last whole request or part of a body
        self._in_head = True
        self._discarded = 0
        self._ended = False  # the client has half-closed
        self._refused = False  # parsing has stopped: the rest is malformed or not allowed
        self._stopping = False  # close after the pending responses
        self._reading = True
        self._writable = True
        self._since = server.now  # start of the wait that `look` times out

    # --- asyncio ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Set up a new connection."""
        self._transport = cast(
            asyncio.Transport, transport
        )  # uvloop's transports have the interface but are not subclasses
        self._address, client = client_of(transport.get_extra_info("peername"))
        self._secure = transport.get_extra_info("sslcontext") is not None
        self._server.opened(self)
        if self._server.limits.opened(client):
            self._client = client
        else:
            self._refused = True
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        """Release the connection. Pending responses are discarded."""
        self._transport = None
        self._pending.clear()
        self._release_body()
        if self._client is not None:
            self._server.limits.closed(self._client)
            self._client = None
        self._server.closed(self)

    def eof_received(self) -> bool:
        """The client has half-closed: send the pending responses, then close."""
        self._ended = True
        self._stopping = True
        return bool(self._pending) and not self._secure  # TLS has no half-close

    def pause_writing(self) -> None:
        """Back-pressure: stop reading while the client does not read its responses."""
        self._writable = False
        self._since = self._server.now
        self._regulate()

    def resume_writing(self) -> None:
        """The client reads its responses again."""
        self._writable = True
        self._since = self._server.now
        self._regulate()

    def data_received(self, data: bytes) -> None:
        """Process received bytes."""
        if self._refused:
            self._discard(len(data))
            return
        if self._in_head and not self._unused:
            self._since = self._server.now
        self._unused += len(data)
        try:
            self._feed(data)
        except httptools.HttpParserError:
            self._stop_after(refusal(400, "The request is not HTTP/1.1."))
        if self._unused > self._server.headers_max:
            self._stop_after(refusal(400, "The headers are too long."))

    # --- httptools ---

    def on_message_begin(self) -> None:
        """A request begins."""
        self._headers = {}
        self._target = b""
        if self._body_size:
            self._release_body()

    def on_url(self, url: bytes) -> None:
        """A part of the request's target."""
        self._target += url

    def on_header(self, name: bytes, value: bytes) -> None:
        """Store a header. Repeated headers are joined into a list, and trailers are ignored."""
        if not self._in_head:
            return
        name = name.lower()
        headers = self._headers
        if name in headers:
            value = headers[name].strip() + b"," + value.strip()
        headers[name] = value

    def on_headers_complete(self) -> None:
        """Check the size of the head and the headers that describe the body."""
        self._in_head = False
        if self._refused:
            return
        headers_max = self._server.headers_max
        # The received bytes may include a body, so count exactly only if they could exceed the limit.
        if not 0 < self._unused <= headers_max and self._size_of_head() > headers_max:
            self._stop_after(refusal(400, "The headers are too long."))
        elif self._announced() > self._server.body_max:
            self._stop_after(too_large())
        elif b"expect" in self._headers:
            self._continue()

    def on_body(self, body: bytes) -> None:
        """A part of the body."""
        if self._refused:
            return
        self._unused = 0
        self._body_size += len(body)
        self._server.arriving += len(body)
        if self._body_size > self._server.body_max:
            self._stop_after(too_large())
        elif self._server.arriving > self._server.bodies_max:
            self._stop_after(refusal(503, "Too many large requests arrive at once.", "ServiceUnavailable"))
        else:
            self._body.append(body)

    def on_message_complete(self) -> None:
        """Dispatch a complete request."""
        self._in_head = True
        self._unused = 0
        self._since = self._server.now
        if self._refused or self._stopping:
            return
        parser = self._parser
        if parser.should_upgrade():
            return  # without its body yet: see _feed
        keep_alive = parser.should_keep_alive()
        # An HTTP/1.0 connection stays open only on request.
        old = keep_alive and b"connection" in self._headers and parser.get_http_version() == "1.0"
        exchange = _Exchange(self, self._headers, keep_alive, old)
        self._pending.append(exchange)
        if not exchange.keep_alive:
            self._refused = True
        if len(self._pending) >= PIPELINED_MAX:
            self._regulate()
        body = self._body[0] if len(self._body) == 1 else b"".join(self._body)
        self._release_body()
        if self._server.limits.by_rate and not self._server.may_ask(self._client or ""):
            text = "Rate of requests exceeds the allowed throughput."
            exchange.respond(refusal(400, text, "ThrottlingException"))
            return
        sent = body
        coding = self._headers.get(b"content-encoding")
        if coding is not None:
            inflated = inflate(body, coding, self._server.body_max)
            if isinstance(inflated, HttpResponse):
                exchange.respond(inflated)
                return
            body = inflated
        received = HttpRequest(
            parser.get_method(), self._target, self._headers, body, sent, self._address, self._secure
        )
        try:
            self._server.handle(received, exchange.respond)
        except Exception:  # the parser would report it as a client error
            _log.exception("a request failed")
            if exchange.answer is None:
                exchange.respond(refusal(500, internal().message, "InternalServerError"))
            else:
                self.abort()

    # --- answers ---

    def answered(self) -> None:
        """Write the finished responses at the front of the queue."""
        pending = self._pending
        transport = self._transport
        while pending and (answer := pending[0].answer) is not None:
            exchange = pending.popleft()
            if transport is None:
                continue
            last = not exchange.keep_alive or (self._stopping and not pending)
            lines = b"connection: close\r\n" if last else b"connection: keep-alive\r\n" if exchange.old else b""
            head, body = encode(answer, exchange.headers, self._server.preamble, lines + exchange.sharing)
            if len(body) < COPIED_BYTES_MAX:
                transport.write(head + body)
            else:
                transport.writelines((head, body))
            self._since = self._server.now
            if last:
                self._close_after(exchange)
                return
        if not self._reading:
            self._regulate()

    def sharing(self) -> bytes:
        """The CORS header lines for the latest request, if its origin is allowed."""
        return self._server.cross_origin.lines(self._headers) if b"origin" in self._headers else b""

    # --- closing and limits ---

    def finish(self) -> None:
        """Close after the pending responses."""
        self._stopping = True
        if not self._pending and self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        """Close at once."""
        if self._transport is not None:
            self._transport.abort()
            self._pending.clear()
            self._refused = True

    def look(self, now: int, request_seconds: int, idle_seconds: int) -> None:
        """Close if the client has kept us waiting too long. `now` is in seconds."""
        waited = now - self._since
        if not self._writable:
            if waited > request_seconds:
                self.abort()
        elif self._pending:
            return  # the client is waiting for us
        elif waited > (idle_seconds if self._in_head and not self._unused else request_seconds):
            self.abort()

    def _stop_after(self, answer: HttpResponse) -> None:
        """Stop reading, and close after the pending responses and this one."""
        if self._refused:
            return
        self._refused = True
        self._stopping = True
        self._release_body()
        exchange = _Exchange(self, self._headers, keep_alive=False, old=False)
        exchange.unread = True
        self._pending.append(exchange)
        exchange.respond(answer)

    def _release_body(self) -> None:
        self._server.arriving -= self._body_size
        self._body_size = 0
        self._body = []

    def _close_after(self, exchange: _Exchange) -> None:
        """Close the connection after its last response was written."""
        assert self._transport is not None
        if exchange.unread and not self._ended:
            # TLS has no half-closed connections: there the client closes once it has read the answer, or `look` does.
            if not self._secure:
                self._transport.write_eof()
        else:
            self._transport.close()

    def _discard(self, size: int) -> None:
        """Discard a limited amount of input after a rejection. `look` limits the time."""
        self._discarded += size
        if self._discarded > LINGER_BODIES * self._server.body_max and self._transport is not None:
            self._transport.abort()

    def _feed(self, data: bytes) -> None:
        """Parse input. Upgrade offers (h2c, from Java's client) are declined: the parser would stop at one, so it gets
        the request again without the offer.
        """
        while True:
            try:
                self._parser.feed_data(data)
                return
            except httptools.HttpParserUpgrade as upgrade:
                if self._parser.get_method() == b"CONNECT":
                    raise httptools.HttpParserError("no proxy") from None
                data = self._head_without_offer() + data[upgrade.args[0] :]
                self._parser = httptools.HttpRequestParser(self)

    def _head_without_offer(self) -> bytes:
        parser = self._parser
        lines = [b"%b %b HTTP/%b" % (parser.get_method(), self._target, parser.get_http_version().encode())]
        offer = (b"connection", b"upgrade", b"http2-settings")
        lines += [b"%b: %b" % header for header in self._headers.items() if header[0] not in offer]
        return b"\r\n".join(lines) + b"\r\n\r\n"

    def _regulate(self) -> None:
        """Pause reading while the client does not read its responses or has too many requests in flight."""
        if self._transport is None or self._transport.is_closing():
            return
        reading = self._writable and len(self._pending) < PIPELINED_MAX
        if reading != self._reading:
            self._reading = reading
            if reading:
                self._transport.resume_reading()
            else:
                self._transport.pause_reading()

    def _continue(self) -> None:
        """Send 100 Continue to a client that expects it."""
        expected = self._headers[b"expect"].lower() == b"100-continue"
        if expected and not self._pending and self._transport is not None:
            self._transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")

    def _size_of_head(self) -> int:
        return len(self._target) + sum(len(name) + len(value) + 4 for name, value in self._headers.items())

    def _announced(self) -> int:
        length = self._headers.get(b"content-length", b"")
        return int(length) if length.isdigit() else 0
