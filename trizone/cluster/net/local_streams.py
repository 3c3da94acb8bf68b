"""Streams between two processes on one machine: length-prefixed messages over a Unix socket.

gRPC costs over 100 µs of CPU at each end of a message. This costs a third of that, and a local stream needs none of
gRPC's features (docs/developing/decisions/0019-local-streams.md). The client requests a ticket over gRPC, which
authorizes it as usual, and presents the ticket on the socket. The socket's name belongs to the network namespace. From
another namespace or machine the connection fails, and the stream falls back to gRPC. So it does on a system without
abstract sockets.
"""

import asyncio
import secrets
import socket
import struct
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Final, cast

from trizone.cluster.net.transport import TransportError
from trizone.cluster.system.sockets import ABSTRACT

TICKET_BYTES: Final = 16
TICKETS_MAX: Final = 1_000
"""The maximum number of unused tickets; beyond it the oldest expires."""
QUEUED_BYTES_MAX: Final = 4 << 20
"""The size of the receive queue at which back-pressure starts."""
GREETING_SECONDS: Final = 2.0
"""The timeout for presenting or accepting a ticket."""
GREETING_BYTES_MAX: Final = 64
"""The message size limit until a ticket is presented, so that an unauthenticated peer cannot exhaust memory."""
ACCEPTED: Final = b"accepted"

_LENGTH: Final = struct.Struct("<I")


class LocalStream(asyncio.Protocol):
    """One end of a stream. `connected` is called once the socket is connected."""

    def __init__(self, connected: Callable[[LocalStream], None] | None = None) -> None:
        self._connected = connected
        self._transport: asyncio.Transport | None = None
        self._buffer = bytearray()
        self._messages: deque[bytes] = deque()
        self._queued_bytes = 0
        self._paused = False
        self._ended = False
        self._message_bytes_max = GREETING_BYTES_MAX
        self._receiver: asyncio.Future[None] | None = None
        self._senders: list[asyncio.Future[None]] | None = None  # blocked senders; None: writable

    # --- Stream ---

    async def send(self, message: bytes) -> None:
        """Send a message and wait for buffer space for the next. Raises TransportError if the stream is broken."""
        self._write(message)
        if self._senders is not None:
            room = asyncio.get_running_loop().create_future()
            self._senders.append(room)
            await room

    def send_at_once(self, message: bytes) -> bool:
        """Send a message, or return False if that would block. Raises TransportError if the stream is broken."""
        if self._senders is not None:
            return False
        self._write(message)
        return True

    def _write(self, message: bytes) -> None:
        if self._ended or self._transport is None:
            raise TransportError("the stream is broken")
        self._transport.writelines((_LENGTH.pack(len(message)), message))

    async def receive(self) -> bytes | None:
        """The next message, or None when the stream has ended or broken."""
        while not self._messages:
            if self._ended:
                return None
            self._receiver = asyncio.get_running_loop().create_future()
            await self._receiver
        message = self._messages.popleft()
        self._queued_bytes -= len(message)
        if self._paused and self._queued_bytes < QUEUED_BYTES_MAX // 2 and self._transport is not None:
            self._paused = False
            self._transport.resume_reading()
        return message

    def greeted(self) -> None:
        """Mark the peer as authenticated, which lifts the message size limit."""
        self._message_bytes_max = 1 << 32

    def close(self) -> None:
        """End the stream."""
        if self._transport is not None:
            self._transport.close()
        self._end()

    # --- asyncio.Protocol ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The socket is connected."""
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transports are not subclasses
        if self._connected is not None:
            self._connected(self)

    def data_received(self, data: bytes) -> None:
        """Split the received bytes into messages."""
        buffer = self._buffer
        if buffer:
            buffer += data
        received = buffer or data  # whole messages need not pass through the buffer
        at, end = 0, len(received)
        while end - at >= _LENGTH.size:
            (length,) = _LENGTH.unpack_from(received, at)
            begin = at + _LENGTH.size
            if length > self._message_bytes_max:
                self.close()
                return
            if end - begin < length:
                break
            at = begin + length
            self._messages.append(bytes(memoryview(received)[begin:at]))
            self._queued_bytes += length
        if buffer:
            del buffer[:at]
        elif at < end:
            buffer += memoryview(data)[at:]
        if at:
            _wake(self._receiver)
            if self._queued_bytes > QUEUED_BYTES_MAX and not self._paused and self._transport is not None:
                self._paused = True
                self._transport.pause_reading()

    def pause_writing(self) -> None:
        """The write buffer is full."""
        self._senders = []

    def resume_writing(self) -> None:
        """The write buffer has drained."""
        senders, self._senders = self._senders or [], None
        for sender in senders:
            _wake(sender)

    def connection_lost(self, _: Exception | None) -> None:
        """The other end is gone."""
        self._end()

    def _end(self) -> None:
        self._ended = True
        _wake(self._receiver)
        self.resume_writing()


class LocalServer:
    """The listening end. `serve(method, stream)` is called for every stream that shows a ticket of `method`."""

    def __init__(self, serve: Callable[[str, LocalStream], None]) -> None:
        self._serve = serve
        self._tickets: dict[bytes, str] = {}
        self._name = f"{ABSTRACT}trizone-{secrets.token_hex(8)}".encode()
        self._server: asyncio.Server | None = None
        self._greeting: set[asyncio.Task[None]] = set()

    async def start(self) -> None:
        """Listen."""
        listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        listening.bind(self._name)
        loop = asyncio.get_running_loop()
        self._server = await loop.create_unix_server(lambda: LocalStream(self._greet), sock=listening)

    def offer(self, method: str) -> bytes:
        """Issue a ticket with which `connect` opens one stream of this method."""
        while len(self._tickets) >= TICKETS_MAX:
            del self._tickets[next(iter(self._tickets))]
        ticket = secrets.token_bytes(TICKET_BYTES)
        self._tickets[ticket] = method
        return ticket + self._name

    def stop(self) -> None:
        """Stop listening."""
        if self._server is not None:
            self._server.close()
        for task in set(self._greeting):
            task.cancel()

    def _greet(self, stream: LocalStream) -> None:
        task = asyncio.get_running_loop().create_task(self._take_ticket(stream))
        self._greeting.add(task)
        task.add_done_callback(self._greeting.discard)

    async def _take_ticket(self, stream: LocalStream) -> None:
        method = None
        with suppress(TimeoutError):
            async with asyncio.timeout(GREETING_SECONDS):
                method = self._tickets.pop(await stream.receive() or b"", None)
        if method is None:
            stream.close()
            return
        stream.greeted()
        with suppress(TransportError):  # the caller may be gone by now
            await stream.send(ACCEPTED)
            self._serve(method, stream)


async def connect(offer: bytes) -> LocalStream | None:
    """Open an offered stream; None if there is no ticket or the socket is unreachable. Raises TransportError if the
    stream is not accepted in time.
    """
    if not offer:
        return None
    ticket, name = offer[:TICKET_BYTES], offer[TICKET_BYTES:]
    stream = LocalStream()
    stream.greeted()  # immediately: the server's first message may arrive with its greeting
    connecting = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    connecting.setblocking(False)
    try:
        connecting.connect(name)
        await asyncio.get_running_loop().create_unix_connection(lambda: stream, sock=connecting)
    except OSError:
        connecting.close()
        return None
    try:
        async with asyncio.timeout(GREETING_SECONDS):
            await stream.send(ticket)
            accepted = await stream.receive() == ACCEPTED
    except TimeoutError:
        stream.close()
        raise TransportError("the process at the other end does not answer") from None
    if not accepted:
        stream.close()
        return None
    return stream


def _wake(waiting: asyncio.Future[None] | None) -> None:
    if waiting is not None and not waiting.done():
        waiting.set_result(None)
