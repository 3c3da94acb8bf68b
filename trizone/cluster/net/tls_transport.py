"""Gives a TLS transport the back-pressure of a plain one.

The event loop's TLS transports hand all that was written to their socket's buffer as soon as that has any room, and
then report nothing as unsent. A client that reads slowly would hold memory that the server's limits do not count. So
this wrapper queues the data itself, passes it on in small parts, and includes its queue in `get_write_buffer_size`.
"""

import asyncio
import socket
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

from trizone.cluster.system.sockets import unacknowledged_bytes
from trizone.dynamo.backoff import Backoff

PART_BYTES: Final = 64 << 10
RECEIVE_BYTES: Final = 64 << 10
"""The socket's receive buffer, which Linux doubles. TLS reads all that is there, also while its protocol has paused."""
READ_AHEAD_BYTES: Final = 2 * RECEIVE_BYTES
DELIVERY_CHECK_S: Final = 0.02


class PacedTlsTransport(asyncio.Transport):
    """Keeps what is written until the transport wants more. Its protocol must call `feed` from `resume_writing`."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        self._parts: deque[memoryview] = deque()
        self._size = 0
        self._closing = False
        transport.set_read_buffer_limits(RECEIVE_BYTES // 2)  # type: ignore[attr-defined]
        transport.set_write_buffer_limits(PART_BYTES)

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return self._transport.get_extra_info(name, default)

    def pause_reading(self) -> None:
        self._transport.pause_reading()

    def resume_reading(self) -> None:
        self._transport.resume_reading()

    def abort(self) -> None:
        self._transport.abort()

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send `data` after what was written before."""
        if self._parts or len(data) > PART_BYTES:
            self.writelines((data,))
        else:
            self._transport.write(data)

    def writelines(self, parts: Iterable[bytes | bytearray | memoryview]) -> None:
        """Queue the parts, and pass on as much as the transport takes."""
        for part in parts:
            self._parts.append(memoryview(part))
            self._size += len(part)
        self.feed()

    def feed(self) -> None:
        """Pass data on until the transport pauses its protocol."""
        parts, transport = self._parts, self._transport
        while parts and not transport.is_closing() and transport.get_write_buffer_size() < PART_BYTES:
            part = parts.popleft()
            if len(part) > PART_BYTES:
                parts.appendleft(part[PART_BYTES:])
            self._size -= min(len(part), PART_BYTES)
            transport.write(part[:PART_BYTES])
        if self._closing and not parts and not transport.is_closing():
            transport.close()
            self._end_input_after_delivery(Backoff(DELIVERY_CHECK_S, 1.0))

    def _end_input_after_delivery(self, backoff: Backoff) -> None:
        """Stop waiting for the client's close_notify, which no idle client sends (RFC 8446, section 6.1).

        The client must have everything first: its next byte to a closed socket would discard what is still queued.
        """
        if connection := self._transport.get_extra_info("socket"):  # None once the connection has ended
            with suppress(OSError), connection.dup() as copy:  # uvloop's own has no `shutdown`
                if self._transport.get_write_buffer_size() or unacknowledged_bytes(copy):
                    asyncio.get_running_loop().call_later(backoff.next(), self._end_input_after_delivery, backoff)
                else:
                    copy.shutdown(socket.SHUT_RD)

    def get_write_buffer_size(self) -> int:
        """The bytes that have not left."""
        return self._size + self._transport.get_write_buffer_size()

    def close(self) -> None:
        """Close once all is sent."""
        self._closing = True
        self.feed()

    def is_closing(self) -> bool:
        """Whether it is closed, or will be."""
        return self._closing or self._transport.is_closing()
