"""Batches a stream's outgoing messages and sends them in the next iteration of the event loop."""

import asyncio
import logging
from collections.abc import Callable, Sequence

from trizone.cluster.net.transport import Stream, TransportError

_log = logging.getLogger(__name__)


class Sender:
    """The sending half of a stream. Data accumulates with the owner until the stream is writable.

    `collect()` removes and returns the messages to send. `broken()` is called once if the stream or `collect` fails,
    and never after `close`.
    """

    def __init__(self, stream: Stream, collect: Callable[[], Sequence[bytes]], broken: Callable[[], None]) -> None:
        self._stream = stream
        self._collect = collect
        self._broken = broken
        self._loop = asyncio.get_running_loop()
        self._woken = False
        self._waiting: asyncio.Task[None] | None = None  # waits until the stream is writable
        self._closed = False

    def wake(self) -> None:
        """Schedule a send for the next loop iteration, so that more data can join it."""
        if not self._woken:
            self._woken = True
            self._loop.call_soon(self._turn)

    def send_now(self) -> None:
        """Send without waiting for more data."""
        if self._waiting is not None or self._closed:
            return
        try:
            messages = self._collect()
            for at, message in enumerate(messages):
                if not self._stream.send_at_once(message):
                    self._waiting = self._loop.create_task(self._send_slowly(messages[at:]))
                    return
        except Exception as error:
            self._end(error)

    def close(self) -> None:
        """Stop sending."""
        self._closed = True
        if self._waiting is not None and self._waiting is not asyncio.current_task():
            self._waiting.cancel()

    def _turn(self) -> None:
        self._woken = False
        self.send_now()

    async def _send_slowly(self, messages: Sequence[bytes]) -> None:
        """Send these messages under back-pressure, then those that have accumulated."""
        try:
            while messages:
                for message in messages:
                    await self._stream.send(message)
                messages = self._collect()
            self._waiting = None
        except Exception as error:
            self._end(error)

    def _end(self, error: Exception) -> None:
        if not isinstance(error, TransportError | OSError):
            _log.error("sending failed", exc_info=error)
        if not self._closed:
            self._closed = True
            self._broken()
