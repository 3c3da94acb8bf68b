"""One client's HTTP/1.1 connection: parsing, framing, and back-pressure in both directions.

Requests may be pipelined, and responses keep their order.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable
from typing import Literal, Protocol, cast

import httptools

from trizone.cluster.net.tls_transport import READ_AHEAD_BYTES, PacedTlsTransport
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.errors import internal, overloaded
from trizone.router.http.bodies import encode, refusal, too_large
from trizone.router.http.buffers import SMALL_BODY_BYTES, BodyIntake, Reservation, UnsentReplies
from trizone.router.http.cross_origin import CrossOrigin
from trizone.router.http.heads import announced, head_without_offer, joined, size_of_head
from trizone.router.http.limits import Limits, client_of
from trizone.router.http.messages import NO_REPLY, Handle, HttpRequest, HttpResponse, may_be_retry

PIPELINED_MAX = 32
"""Requests in flight per connection. Beyond that, reading pauses."""
COPIED_BYTES_MAX = 32 << 10
"""A longer response body is written without being copied into one buffer with its head."""
LINGER_BODIES = 2
"""Lingering close: how many bodies' worth of bytes are discarded after a rejection. Closing immediately would reset the
connection before a client that is still sending reads the response.
"""
UNKNOWN_BODY_BYTES = 1 << 20
"""The room that a large body without a Content-Length asks for."""
HALF_CLOSED_SECONDS = 0.5
"""A client that has closed its socket looks like one that has only stopped sending. Its requests get this much time."""

_NO_PARSER = httptools.HttpRequestParser(None)  # a connection and its own parser form a reference cycle
_log = logging.getLogger(__name__)


class ConnectionHost(Protocol):
    """What the connections of a server share; see `HttpServer`."""

    handle: Handle
    abandon: Callable[[HttpRequest], None]
    clock: Clock
    limits: Limits
    cross_origin: CrossOrigin
    intake: BodyIntake
    replies: UnsentReplies
    headers_max: int
    body_max: int
    now: int
    preamble: bytes
    small_buffer: memoryview
    large_buffer: memoryview

    def opened(self, connection: HttpConnection) -> None:
        """Register a connection."""

    def closed(self, connection: HttpConnection) -> None:
        """Unregister a connection."""


class _Exchange:
    """A request in flight, and its slot in the connection's response queue."""

    __slots__ = ("_connection", "answer", "headers", "keep_alive", "old", "request", "sharing", "unread")

    def __init__(self, connection: HttpConnection, headers: dict[bytes, bytes], keep_alive: bool, old: bool) -> None:
        self.headers = headers  # of the request
        self._connection = connection
        self.keep_alive = keep_alive
        self.old = old  # HTTP/1.0, which needs an explicit keep-alive header
        self.unread = False  # rejected before it was fully received
        self.sharing = connection.cross_origin_lines() if b"origin" in headers else b""  # CORS lines
        self.request: HttpRequest | None = None  # until it is answered
        self.answer: HttpResponse | None = None

    def respond(self, answer: HttpResponse) -> None:
        self.answer, self.request = answer, None
        if answer is NO_REPLY:
            self._connection.abort()
        else:
            self._connection.answered()


class HttpConnection(asyncio.BufferedProtocol):
    """Its state only moves forward, from open over finishing to discarding. Both later states close the connection
    after the pending responses. While finishing, input is parsed but starts no request; then it is not parsed either.
    """

    __slots__ = (
        "_address",
        "_body",
        "_body_size",
        "_client",
        "_counted",
        "_discarded",
        "_ended",
        "_headers",
        "_in_head",
        "_parser",
        "_pending",
        "_reading",
        "_room",
        "_secure",
        "_since",
        "_state",
        "_target",
        "_transport",
        "_unsent",
        "_unused",
        "_unwritten",
        "_writable",
        "server",
    )

    def __init__(self, server: ConnectionHost) -> None:
        self.server = server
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
        self._counted = 0  # of the body, in the intake
        self._room: Reservation | None = None  # for the large body that arrives
        self._unwritten = 0  # bytes of replies that the socket has not taken
        self._unsent = 0  # those, and the replies that wait behind an unanswered request
        self._unused = 0  # bytes that have come since the last whole request or part of a body
        self._in_head = True
        self._discarded = 0
        self._ended = False  # the client has half-closed
        self._state: Literal["open", "finishing", "discarding"] = "open"
        self._reading = True
        self._writable = True
        self._since = server.now  # start of the wait that `look` times out

    # --- asyncio ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Set up a new connection."""
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transports are not subclasses
        self._address, client = client_of(transport.get_extra_info("peername"))
        self._secure = transport.get_extra_info("sslcontext") is not None
        if self._secure:
            self._transport = PacedTlsTransport(self._transport)
        self.server.opened(self)
        if self.server.limits.opened(client):
            self._client = client
        else:
            self._become_discarding()
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        """Release the connection. Pending responses are discarded."""
        self._transport, self._parser = None, _NO_PARSER
        _abandon(self.server, self._pending)
        self._pending.clear()
        self._release_body()
        self._unwritten = 0
        self._count_unsent()
        if self._client is not None:
            self.server.limits.closed(self._client)
            self._client = None
        self.server.closed(self)

    def eof_received(self) -> bool:
        """The client has half-closed: send the pending responses, then close."""
        self._ended = True
        self._become_finishing()
        unanswered = [exchange for exchange in self._pending if exchange.request is not None]
        for exchange in unanswered:
            assert exchange.request is not None
            exchange.request.has_left = True
        if unanswered:
            asyncio.get_running_loop().call_later(HALF_CLOSED_SECONDS, _abandon, self.server, unanswered)
        return bool(self._pending) and not self._secure  # TLS has no half-close

    def pause_writing(self) -> None:
        """Back-pressure: stop reading while the client does not read its responses."""
        self._writable = False
        self._since = self.server.now
        self._regulate()

    def resume_writing(self) -> None:
        """The client reads its responses again."""
        self._writable = True
        self._since = self.server.now
        if isinstance(self._transport, PacedTlsTransport):
            self._transport.feed()  # which may pause writing again
        if self._writable:
            self._unwritten = 0
            self._count_unsent()
        self._regulate()

    def get_buffer(self, sizehint: int) -> memoryview:  # noqa: ARG002
        """Where the next bytes go. All connections share it, since they keep none of it."""
        return self.server.small_buffer if self._room is None else self.server.large_buffer

    def buffer_updated(self, nbytes: int) -> None:
        """So many bytes have arrived in the buffer."""
        self.data_received(self.server.large_buffer[:nbytes])

    def data_received(self, data: bytes | memoryview) -> None:
        """Process received bytes."""
        if self._state == "discarding":
            self._discard(len(data))
            return
        if self._in_head and not self._unused:
            self._since = self.server.now
        self._unused += len(data)
        try:
            self._feed(data)
        except httptools.HttpParserError:
            self._stop_after(refusal(400, "The request is not HTTP/1.1."))
        if self._unused > self.server.headers_max:
            self._stop_after(refusal(400, "The headers are too long."))
        if not self._in_head and self._state != "discarding":  # type: ignore[comparison-overlap]
            self._make_room()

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
            value = joined(headers, name, value)
        headers[name] = value

    def cross_origin_lines(self) -> bytes:
        """The CORS header lines for the current request, which has an Origin."""
        return self.server.cross_origin.lines(self._headers, preflight=self._parser.get_method() == b"OPTIONS")

    def on_headers_complete(self) -> None:
        """Check the size of the head. That of the body is checked if it does not arrive with the head."""
        self._in_head = False
        if self._state == "discarding":
            return
        headers_max = self.server.headers_max
        # The received bytes may include a body, so count exactly only if they could exceed the limit.
        if not 0 < self._unused <= headers_max and size_of_head(self._target, self._headers) > headers_max:
            self._stop_after(refusal(400, "The headers are too long."))
        elif b"expect" in self._headers and announced(self._headers) <= self.server.body_max:
            self._continue()

    def on_body(self, body: bytes) -> None:
        """A part of the body."""
        if self._state == "discarding":
            return
        self._unused = 0
        self._body_size += len(body)
        if self._body_size > self.server.body_max:
            self._stop_after(too_large())
        elif self._room is not None and self._room.is_refused:
            self._body_size -= len(body)
            self._discard(len(body))
        else:
            self._body.append(body)

    def on_message_complete(self) -> None:
        """Dispatch a complete request."""
        self._in_head = True
        self._unused = 0
        self._since = self.server.now
        if self._state != "open":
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
            self._become_discarding()
        if len(self._pending) >= PIPELINED_MAX:
            self._regulate()
        body = self._body[0] if len(self._body) == 1 else b"".join(self._body)
        server, room, self._room = self.server, self._room, None
        self._body, self._body_size = [], 0
        if self._counted:
            self._release_body()
        received = HttpRequest(
            parser.get_method(), self._target, self._headers, body, None, self._address, self._secure
        )
        if room is not None:
            server.intake.hand_on(room, received, server.clock.boottime)
            self._discarded = 0
            self._regulate()
        if server.limits.by_rate and not server.limits.take(self._client or "", server.clock.boottime()):
            received.leave_intake()
            text = "Rate of requests exceeds the allowed throughput."
            exchange.respond(refusal(400, text, "ThrottlingException"))
            return
        exchange.request = received
        try:
            server.handle(received, exchange.respond)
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
            last = answer.closes or not exchange.keep_alive or (self._state != "open" and not pending)
            lines = b"connection: close\r\n" if last else b"connection: keep-alive\r\n" if exchange.old else b""
            head, body = encode(answer, exchange.headers, self.server.preamble, lines + exchange.sharing)
            if len(body) < COPIED_BYTES_MAX:
                transport.write(head + body)
            else:
                transport.writelines((head, body))
            self._since = self.server.now
            if not self._writable:
                self._unwritten += len(body)
            if last:
                self._count_unsent()
                self._close_after(exchange)
                return
        if pending or self._unsent or self._unwritten:
            self._count_unsent()
        if not self._reading:
            self._regulate()

    def unwritten_bytes(self) -> int:
        """What the socket has not taken yet."""
        return 0 if self._transport is None else self._transport.get_write_buffer_size()

    # --- closing and limits ---

    def finish(self) -> None:
        """Close after the pending responses."""
        self._become_finishing()
        if not self._pending and self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        """Close at once."""
        if self._transport is not None:
            self._transport.abort()
            _abandon(self.server, self._pending)
            self._pending.clear()
            self._become_discarding()

    def look(self, now: int, request_seconds: int, idle_seconds: int) -> None:
        """Close if the client has kept us waiting too long. `now` is in seconds."""
        waited = now - self._since
        if not self._writable:
            if waited > request_seconds:
                self.abort()
        elif self._pending or (self._room is not None and self._room.waits):
            return  # the client is waiting for us
        elif waited > (idle_seconds if self._in_head and not self._unused else request_seconds):
            self.abort()

    def _become_finishing(self) -> None:
        if self._state == "open":
            self._state = "finishing"

    def _become_discarding(self) -> None:
        self._state = "discarding"

    def _stop_after(self, answer: HttpResponse) -> None:
        """Stop reading, and close after the pending responses and this one."""
        if self._state == "discarding":
            return
        self._become_discarding()
        self._release_body()
        exchange = _Exchange(self, self._headers, keep_alive=False, old=False)
        exchange.unread = True
        self._pending.append(exchange)
        exchange.respond(answer)

    def _release_body(self) -> None:
        self.server.intake.arriving -= self._counted
        self._body_size = self._counted = 0
        self._body = []
        if self._room is not None:
            room, self._room = self._room, None
            self.server.intake.release(room, self.server.clock.boottime())
            self._regulate()

    def _make_room(self) -> None:
        """A body is incomplete. If it is large, it stays in the socket until it has its room."""
        intake = self.server.intake
        size = announced(self._headers) or (UNKNOWN_BODY_BYTES if self._body_size > SMALL_BODY_BYTES else 0)
        if size > self.server.body_max and self._room is None and b"content-length" in self._headers:
            self._stop_after(too_large())
            return
        held = self._body_size + (READ_AHEAD_BYTES if self._secure and size > SMALL_BODY_BYTES else 0)
        intake.arriving += held - self._counted
        self._counted = held
        if asks := self._room is None and size > SMALL_BODY_BYTES:
            self._room = intake.ask(size, self.server.clock.boottime(), self._proceed)
            self._regulate()
        is_discarded = self._room is not None and self._room.is_refused
        if (asks and self._room is None) or (intake.arriving > intake.bytes_max and not is_discarded):
            intake.refused += 1
            error = overloaded(may_have_written=may_be_retry(self._headers))
            self._stop_after(refusal(error.status, error.message, error.type))

    def _proceed(self) -> None:
        self._since = self.server.now
        self._regulate()

    def _count_unsent(self) -> None:
        behind = sum(len(exchange.answer.body) for exchange in self._pending if exchange.answer is not None)
        if (unsent := self._unwritten + behind) != self._unsent:
            self._unsent = unsent
            self.server.replies.hold(self, unsent, self.server.clock.boottime())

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
        if self._discarded > LINGER_BODIES * self.server.body_max and self._transport is not None:
            self._transport.abort()

    def _feed(self, data: bytes | memoryview) -> None:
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
                method, version = self._parser.get_method(), self._parser.get_http_version()
                data = head_without_offer(method, version, self._target, self._headers) + data[upgrade.args[0] :]
                self._parser = httptools.HttpRequestParser(self)

    def _regulate(self) -> None:
        """Pause reading while the client does not read its responses, has too many in flight, or its body waits."""
        if self._transport is None or self._transport.is_closing():
            return
        waits = self._room is not None and self._room.waits
        reading = self._writable and len(self._pending) < PIPELINED_MAX and not waits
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


def _abandon(server: ConnectionHost, exchanges: Iterable[_Exchange]) -> None:
    for exchange in exchanges:
        if exchange.request is not None:
            exchange.request.has_left = True
            server.abandon(exchange.request)
