"""The HTTP/1.1 server: its connections, their timeouts and what they share. The gateway interprets the requests.

Every wait has a timeout. One timer checks all connections once a second, so a request needs no timer of its own.
"""

import asyncio
from collections.abc import Callable
from email.utils import formatdate

from trizone.api.http.buffers import BodyIntake, UnsentReplies
from trizone.api.http.connection import HttpConnection
from trizone.api.http.cross_origin import CrossOrigin
from trizone.api.http.limits import Limits
from trizone.api.http.messages import Handle, HttpRequest
from trizone.cluster.net.handshakes import FailedHandshakes
from trizone.cluster.runtime.clock import Clock

HEADERS_MAX = 16 << 10
BODY_MAX = 16 << 20
BODIES_MAX = 128 << 20
"""The limit on the bytes of partly received bodies, over all connections."""

REQUEST_SECONDS = 30
"""The timeout for receiving a whole request, and for the client to read a response."""
IDLE_SECONDS = 300
TICK = 1.0
"""Seconds between two checks of the timeouts."""
STALL_SECONDS = 0.5
"""A tick that is this late shows a stall of the router, as when it parses one of the largest bodies."""
WAIT_SECONDS = 20.0
"""How long a large body may wait for memory before its request is refused."""
SMALL_READ_BYTES = 16 << 10
LARGE_READ_BYTES = 256 << 10
"""How much is read from a socket at once. Only a body with reserved memory is read in large parts."""


class HttpServer:
    """A router's connections, from all its listeners.

    `handle` gets each request and a response callback, which it must call exactly once, immediately or later.
    `abandon` gets the unanswered requests of a client that has gone. A large body waits for up to `wait_seconds`.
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
        wait_seconds: float = WAIT_SECONDS,
        replies: UnsentReplies | None = None,
        abandon: Callable[[HttpRequest], None] = lambda _: None,
    ) -> None:
        self.handle = handle
        self.limits = limits or Limits()
        self.cross_origin = cross_origin or CrossOrigin()
        self.abandon = abandon
        self.intake = BodyIntake(bodies_max, wait_seconds)  # bounds the memory of the request bodies that are arriving
        self.replies = replies or UnsentReplies()  # bounds that of the responses that clients have not read yet
        self.handshakes = FailedHandshakes(clock.boottime)
        self.large_buffer = memoryview(bytearray(LARGE_READ_BYTES))
        self.small_buffer = self.large_buffer[:SMALL_READ_BYTES]
        self.headers_max = headers_max
        self.body_max = body_max
        self.unanswered = 0  # the requests whose responses are not written yet
        self.now = 0  # the clock of timeouts: whole seconds as of the last tick, without stalls
        self._stalled_s = 0.0
        self.preamble = b""  # the Server and Date header lines
        self.clock = clock
        self._request_seconds = request_seconds
        self._idle_seconds = idle_seconds
        self._connections: set[HttpConnection] = set()
        self._closing = False
        self._gone = asyncio.Event()  # set when the last connection of a closing server has ended
        self._timer: asyncio.TimerHandle | None = None
        self.tick()

    def __call__(self) -> HttpConnection:
        """Create a connection. The server is asyncio's protocol factory."""
        if self._timer is None:
            self._arm()
        return HttpConnection(self)

    @property
    def connections(self) -> int:
        """The number of open connections."""
        return len(self._connections)

    def tick(self, stalled_s: float = 0.0) -> None:
        """Check all connections for timeouts and update the Date header.

        `stalled_s` is how long the event loop was blocked since the last tick. No socket was read meanwhile, so that
        time does not count towards the clients' timeouts.
        """
        now = self.clock.boottime()
        self._stalled_s += stalled_s
        self.now = int(now - self._stalled_s)
        self.intake.tick(now, has_stalled=stalled_s > 0)
        self.replies.tick(now)
        date = formatdate(self.clock.signing_time(), usegmt=True).encode()
        self.preamble = b"server: Trizone\r\ndate: " + date + b"\r\n"
        for connection in list(self._connections):
            connection.look(self.now, self._request_seconds, self._idle_seconds)  # aborts it after a timeout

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
        """Schedule the next tick."""
        loop = asyncio.get_running_loop()
        self._timer = loop.call_later(TICK, self._ring, loop.time() + TICK)

    def _ring(self, due: float) -> None:
        """Run the tick that was `due`, counting a long delay as a stall, and schedule the next."""
        late_s = asyncio.get_running_loop().time() - due
        self.tick(late_s if late_s >= STALL_SECONDS else 0.0)
        self._arm()
