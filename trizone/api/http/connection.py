"""Serves one client's HTTP/1.1 connection: parsing, framing, and back-pressure in both directions.

`HttpServer` creates an `HttpConnection` for each socket. asyncio passes it bytes, the httptools parser calls its `on_`
methods, and each complete request goes to `server.handle`. Requests may be pipelined, and responses keep their order.

A large body is read only once it has *room*: a reservation in the `BodyIntake`, which bounds the memory of the bodies
that arrive on all connections. Until then it stays in the socket. A body that waits too long is read and discarded,
and its request is dispatched with `is_refused`, which the handler answers as overload. Apart from reservations,
`intake.arriving` counts the bytes held of all incomplete bodies, small ones too, and has a hard limit.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable
from typing import Literal, Protocol, cast

import httptools

from trizone.api.http.bodies import encode, refusal, too_large
from trizone.api.http.buffers import SMALL_BODY_BYTES, BodyIntake, Reservation, UnsentReplies
from trizone.api.http.cross_origin import CrossOrigin
from trizone.api.http.exchange import HttpExchange
from trizone.api.http.heads import content_length, head_without_upgrade, merge_repeated_header, size_of_head
from trizone.api.http.limits import Limits, client_of
from trizone.api.http.messages import Handle, HttpRequest, HttpResponse, may_be_retry
from trizone.cluster.net.handshakes import FailedHandshakes, HandshakeCause
from trizone.cluster.net.tls_transport import READ_AHEAD_BYTES, PacedTlsTransport
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.errors import internal, overloaded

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
HALF_CLOSED_TIMEOUT_S = 0.5
"""A client that has closed its socket looks like one that has only stopped sending. Its requests get this much time."""

_NO_PARSER = httptools.HttpRequestParser(None)
"""Replaces a closed connection's parser, to break the reference cycle between the two."""
_log = logging.getLogger("trizone.router.http.connection")  # its released name in JSON logs


class ConnectionHost(Protocol):
    """What the connections of a server share; see `HttpServer`."""

    handle: Handle
    abandon: Callable[[HttpRequest], None]
    clock: Clock
    limits: Limits
    cross_origin: CrossOrigin
    intake: BodyIntake
    replies: UnsentReplies
    handshakes: FailedHandshakes
    headers_max: int
    body_max: int
    unanswered: int  # the sum of all connections' pending requests
    now: int  # the boottime in whole seconds, as of the server's last tick
    preamble: bytes  # the Server and Date header lines
    small_buffer: memoryview
    large_buffer: memoryview

    def opened(self, connection: HttpConnection) -> None:
        """Register a connection."""

    def closed(self, connection: HttpConnection) -> None:
        """Unregister a connection."""


class HttpConnection(asyncio.BufferedProtocol):
    """One client's connection. Its state only moves forward:

    - open: each complete request is dispatched.
    - finishing: input is parsed, but starts no request. The client has half-closed, or the server is stopping.
    - discarding: input is not even parsed, after a rejection or a request without keep-alive.

    Both later states close the connection after the pending responses.
    """

    __slots__ = (
        "_address", "_body", "_body_size", "_client", "_discarded_bytes", "_head_bytes", "_headers", "_intake_bytes",
        "_is_half_closed", "_is_in_head", "_is_reading", "_is_secure", "_is_writable", "_parser", "_pending", "_room",
        "_state", "_target", "_transport", "_unsent", "_unwritten", "_waiting_since", "server",
    )  # fmt: skip

    def __init__(self, server: ConnectionHost) -> None:
        self.server = server
        self._transport: asyncio.Transport | None = None
        self._address = ""  # of the client, as policies see it
        self._client: str | None = None  # the key under which `Limits` counts it; None if it is not counted
        self._is_secure = False
        self._parser = httptools.HttpRequestParser(self)
        self._pending: deque[HttpExchange] = deque()  # the requests whose responses are not written yet, in order
        self._headers: dict[bytes, bytes] = {}
        self._target = b""
        self._body: list[bytes] = []
        self._body_size = 0
        self._intake_bytes = 0  # this connection's share of `intake.arriving`
        self._room: Reservation | None = None  # for the large body that is arriving: waiting, granted or refused
        self._unwritten = 0  # bytes of replies that the socket has not taken
        self._unsent = 0  # those, and the replies that wait behind an unanswered request
        self._head_bytes = 0  # bytes received since the last whole request or part of a body; limits a head
        self._is_in_head = True  # also between requests
        self._discarded_bytes = 0
        self._is_half_closed = False  # the client has stopped sending
        self._state: Literal["open", "finishing", "discarding"] = "open"
        self._is_reading = True
        self._is_writable = True
        self._waiting_since = server.now  # when the wait for the client began; see `look`

    # --- asyncio ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Register the connection, and abort it if it exceeds the connection limits."""
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transports are not subclasses
        self._address, client = client_of(transport.get_extra_info("peername"))
        self._is_secure = transport.get_extra_info("sslcontext") is not None
        if self._is_secure:
            self._transport = PacedTlsTransport(self._transport)
        self.server.opened(self)
        if self.server.limits.opened(client):
            self._client = client
        else:
            self._become_discarding()
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        """Release the connection. Pending responses are discarded."""
        is_unused = not (self._target or self._head_bytes) and self.server.now - self._waiting_since <= 1
        if self._is_secure and is_unused and (self._is_half_closed or self._state == "open"):
            self.server.handshakes.add(HandshakeCause.CLOSED, self._address)  # Node.js checks after the handshake
        self._transport = None
        self._parser = _NO_PARSER
        self._drop_pending()
        self._release_body()
        self._unwritten = 0
        self._count_unsent()
        if self._client is not None:
            self.server.limits.closed(self._client)
            self._client = None
        self.server.closed(self)

    def eof_received(self) -> bool:
        """Handle the client's half-close: send the pending responses, then close. True keeps the socket open."""
        self._is_half_closed = True
        self._become_finishing()
        # An exchange keeps its request until it is answered. `has_left` only marks the request, so that it is refused
        # if it has to wait for its turn. `_abandon` also gives up the work that has begun.
        unanswered = [exchange for exchange in self._pending if exchange.request is not None]
        for exchange in unanswered:
            assert exchange.request is not None
            exchange.request.has_left = True
        if unanswered:
            asyncio.get_running_loop().call_later(HALF_CLOSED_TIMEOUT_S, _abandon, self.server, unanswered)
        return bool(self._pending) and not self._is_secure  # TLS has no half-close

    def pause_writing(self) -> None:
        """Stop reading while the client does not read its responses."""
        self._is_writable = False
        self._waiting_since = self.server.now
        self._update_reading()

    def resume_writing(self) -> None:
        """Resume reading, now that the client reads its responses again."""
        self._is_writable = True
        self._waiting_since = self.server.now
        if isinstance(self._transport, PacedTlsTransport):
            self._transport.feed()  # writes the output that it held back, which may pause writing again
        if self._is_writable:
            self._unwritten = 0
            self._count_unsent()
        self._update_reading()

    def get_buffer(self, sizehint: int) -> memoryview:  # noqa: ARG002
        """Return the buffer for the next read. All connections share it, since they keep none of it."""
        return self.server.small_buffer if self._room is None else self.server.large_buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Process the bytes that were read. The small buffer is the start of the large one, so this covers both."""
        self.data_received(self.server.large_buffer[:nbytes])

    def data_received(self, data: bytes | memoryview) -> None:
        """Parse received bytes, reject a malformed or oversized head, and account for an incomplete body."""
        if self._state == "discarding":
            self._discard(len(data))
            return
        if self._is_in_head and not self._head_bytes:  # a new request begins, and with it its timeout
            self._waiting_since = self.server.now
        self._head_bytes += len(data)
        try:
            self._feed(data)
        except httptools.HttpParserError:
            if not (self._is_secure or self._target):
                self.server.handshakes.add_if_tls(bytes(data), self._address)
            self._reject(refusal(400, "The request is not HTTP/1.1."))
        if self._head_bytes > self.server.headers_max:
            self._reject(refusal(400, "The headers are too long."))
        if not self._is_in_head and self._state != "discarding":  # type: ignore[comparison-overlap]
            self._reserve_room()

    # --- httptools ---

    def on_message_begin(self) -> None:
        """Reset the state of the previous request."""
        self._headers = {}
        self._target = b""
        if self._body_size:
            self._release_body()

    def on_url(self, url: bytes) -> None:
        self._target += url

    def on_header(self, name: bytes, value: bytes) -> None:
        """Store a header. Repeated headers are joined into a list, and trailers are ignored."""
        if not self._is_in_head:
            return
        name = name.lower()
        if name in self._headers:
            value = merge_repeated_header(self._headers, name, value)
        self._headers[name] = value

    def cross_origin_lines(self) -> bytes:
        """Return the CORS header lines for the current request, which has an Origin."""
        return self.server.cross_origin.lines(self._headers, preflight=self._parser.get_method() == b"OPTIONS")

    def on_headers_complete(self) -> None:
        """Check the size of the head. That of the body is checked if it does not arrive with the head."""
        self._is_in_head = False
        if self._state == "discarding":
            return
        headers_max = self.server.headers_max
        # The received bytes may include a body, so count exactly only if they could exceed the limit.
        # A count of 0 proves nothing: an earlier request in the same read has reset it.
        if not 0 < self._head_bytes <= headers_max and size_of_head(self._target, self._headers) > headers_max:
            self._reject(refusal(400, "The headers are too long."))
        elif b"expect" in self._headers and content_length(self._headers) <= self.server.body_max:
            self._send_continue()

    def on_body(self, body: bytes) -> None:
        """Collect a part of the body, unless the body is too large or was refused room."""
        if self._state == "discarding":
            return
        self._head_bytes = 0
        self._body_size += len(body)
        if self._body_size > self.server.body_max:
            self._reject(too_large())
        elif self._room is not None and self._room.is_refused:  # read past it; the request will be refused
            self._body_size -= len(body)
            self._discard(len(body))
        else:
            self._body.append(body)

    def on_message_complete(self) -> None:
        """Queue an exchange for the complete request and dispatch it, unless it exceeds the rate limit."""
        self._is_in_head = True
        self._head_bytes = 0
        self._waiting_since = self.server.now
        if self._state != "open":
            return
        parser = self._parser
        if parser.should_upgrade():
            return  # the parser has skipped the body; `_feed` parses the request again
        keep_alive = parser.should_keep_alive()
        # An HTTP/1.0 connection stays open only on request.
        is_http_1_0 = keep_alive and b"connection" in self._headers and parser.get_http_version() == "1.0"
        exchange = HttpExchange(self, self._headers, keep_alive, is_http_1_0)
        self._pending.append(exchange)
        self.server.unanswered += 1
        if not exchange.keep_alive:
            self._become_discarding()
        if len(self._pending) >= PIPELINED_MAX:
            self._update_reading()
        body = self._body[0] if len(self._body) == 1 else b"".join(self._body)
        server = self.server
        room = self._room
        self._room = None
        self._body = []
        self._body_size = 0
        if self._intake_bytes:
            self._release_body()
        received = HttpRequest(  # `sent` is None until the body is decompressed
            parser.get_method(), self._target, self._headers, body, None, self._address, self._is_secure
        )
        if room is not None:
            # The request takes over the room, or its refusal. It gets the clock itself, to release the room later.
            server.intake.hand_on(room, received, server.clock.boottime)
            self._discarded_bytes = 0
            self._update_reading()
        if server.limits.by_rate and not server.limits.take(self._client or "", server.clock.boottime()):
            received.leave_intake()  # releases its room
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

    # --- responses ---

    def write_responses(self) -> None:
        """Write the finished responses at the front of the queue."""
        pending = self._pending
        transport = self._transport
        while pending and (answer := pending[0].answer) is not None:
            exchange = pending.popleft()
            self.server.unanswered -= 1
            if transport is None:
                continue
            is_last = answer.closes or not exchange.keep_alive or (self._state != "open" and not pending)
            keep_alive_line = b"connection: keep-alive\r\n" if exchange.is_http_1_0 else b""
            lines = b"connection: close\r\n" if is_last else keep_alive_line
            head, body = encode(answer, exchange.headers, self.server.preamble, lines + exchange.cors_lines)
            if len(body) < COPIED_BYTES_MAX:
                transport.write(head + body)
            else:
                transport.writelines((head, body))
            self._waiting_since = self.server.now
            if not self._is_writable:
                self._unwritten += len(body)
            if is_last:
                self._count_unsent()
                self._close_after(exchange)
                return
        if pending or self._unsent or self._unwritten:
            self._count_unsent()
        if not self._is_reading:
            self._update_reading()

    def unwritten_bytes(self) -> int:
        """Return the number of bytes that the socket has not taken yet."""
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
            self._drop_pending()
            self._become_discarding()

    def _drop_pending(self) -> None:
        _abandon(self.server, self._pending)
        self.server.unanswered -= len(self._pending)
        self._pending.clear()

    def look(self, now: int, request_timeout_s: int, idle_timeout_s: int) -> None:
        """Abort if the client has been too slow to send or read, or idle for too long. Called once a second."""
        waited = now - self._waiting_since
        if not self._is_writable:
            if waited > request_timeout_s:
                self.abort()
        elif self._pending or (self._room is not None and self._room.waits):
            return  # the client is waiting for us
        elif waited > (idle_timeout_s if self._is_in_head and not self._head_bytes else request_timeout_s):
            self.abort()

    def _become_finishing(self) -> None:
        if self._state == "open":
            self._state = "finishing"

    def _become_discarding(self) -> None:
        self._state = "discarding"

    def _reject(self, answer: HttpResponse) -> None:
        """Stop parsing input, and close after the pending responses and this one."""
        if self._state == "discarding":
            return
        self._become_discarding()
        self._release_body()
        exchange = HttpExchange(self, self._headers, keep_alive=False, is_http_1_0=False)
        exchange.is_incomplete = True
        self._pending.append(exchange)
        self.server.unanswered += 1
        exchange.respond(answer)

    def _release_body(self) -> None:
        """Drop the partly received body, and return its bytes and its room to the intake."""
        self.server.intake.arriving -= self._intake_bytes
        self._body_size = self._intake_bytes = 0
        self._body = []
        if self._room is not None:
            room = self._room
            self._room = None
            self.server.intake.release(room, self.server.clock.boottime())
            self._update_reading()

    def _reserve_room(self) -> None:
        """Count an incomplete body in the intake, and ask for room if it is large.

        Reject the request if its announced size is too large, if the intake does not even let it wait (`ask` returns
        None), or if all incomplete bodies together exceed the intake's limit. A body whose room was refused is exempt
        from that limit, because no more of it is kept.
        """
        intake = self.server.intake
        size = content_length(self._headers) or (UNKNOWN_BODY_BYTES if self._body_size > SMALL_BODY_BYTES else 0)
        if size > self.server.body_max and self._room is None and b"content-length" in self._headers:
            self._reject(too_large())
            return
        # TLS reads ahead even while reading is paused, and that memory counts too.
        held = self._body_size + (READ_AHEAD_BYTES if self._is_secure and size > SMALL_BODY_BYTES else 0)
        intake.arriving += held - self._intake_bytes
        self._intake_bytes = held
        needs_room = self._room is None and size > SMALL_BODY_BYTES
        if needs_room:
            self._room = intake.ask(size, self.server.clock.boottime(), self._on_room_decided)
            self._update_reading()
        is_discarded = self._room is not None and self._room.is_refused
        if (needs_room and self._room is None) or (intake.arriving > intake.bytes_max and not is_discarded):
            intake.refused += 1
            error = overloaded(may_have_written=may_be_retry(self._headers))
            self._reject(refusal(error.status, error.message, error.type))

    def _on_room_decided(self) -> None:
        """Resume reading once the waiting body was granted or refused its room, and restart the client's timeout."""
        self._waiting_since = self.server.now
        self._update_reading()

    def _count_unsent(self) -> None:
        """Report the bytes of responses that this connection holds. The server may disconnect slow readers."""
        behind = sum(len(exchange.answer.body) for exchange in self._pending if exchange.answer is not None)
        unsent = self._unwritten + behind
        if unsent != self._unsent:
            self._unsent = unsent
            self.server.replies.hold(self, unsent, self.server.clock.boottime())

    def _close_after(self, exchange: HttpExchange) -> None:
        """Close after the last response. If its request is still arriving, only half-close: see `LINGER_BODIES`."""
        assert self._transport is not None
        if exchange.is_incomplete and not self._is_half_closed:
            # TLS has no half-closed connections: there the client closes once it has read the answer, or `look` does.
            if not self._is_secure:
                self._transport.write_eof()
        else:
            self._transport.close()

    def _discard(self, size: int) -> None:
        """Discard a limited amount of input after a rejection. `look` limits the time."""
        self._discarded_bytes += size
        if self._discarded_bytes > LINGER_BODIES * self.server.body_max and self._transport is not None:
            self._transport.abort()

    def _feed(self, data: bytes | memoryview) -> None:
        """Parse input, and decline offers to upgrade the protocol (h2c, from Java's client).

        The parser stops at such an offer, so a new parser gets the request again without it.
        """
        while True:
            try:
                self._parser.feed_data(data)
                return
            except httptools.HttpParserUpgrade as upgrade:
                if self._parser.get_method() == b"CONNECT":
                    raise httptools.HttpParserError("no proxy") from None
                method = self._parser.get_method()
                version = self._parser.get_http_version()
                head_end = upgrade.args[0]
                data = head_without_upgrade(method, version, self._target, self._headers) + data[head_end:]
                self._parser = httptools.HttpRequestParser(self)

    def _update_reading(self) -> None:
        """Pause reading while the client does not read, has too many requests in flight, or its body waits for room."""
        if self._transport is None or self._transport.is_closing():
            return
        waits_for_room = self._room is not None and self._room.waits
        reading = self._is_writable and len(self._pending) < PIPELINED_MAX and not waits_for_room
        if reading != self._is_reading:
            self._is_reading = reading
            if reading:
                self._transport.resume_reading()
            else:
                self._transport.pause_reading()

    def _send_continue(self) -> None:
        """Send 100 Continue to a client that expects it."""
        expected = self._headers[b"expect"].lower() == b"100-continue"
        if expected and not self._pending and self._transport is not None:
            self._transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")


def _abandon(server: ConnectionHost, exchanges: Iterable[HttpExchange]) -> None:
    """Notify the server that nobody waits for the unanswered requests among these."""
    for exchange in exchanges:
        if exchange.request is not None:
            exchange.request.has_left = exchange.request.is_abandoned = True
            server.abandon(exchange.request)
