"""A stream to the one among several processes that currently owns something.

For example, a region may have several replicators, of which only one at a time serves its strongly consistent tables.
A caller runs an `OwnerStream` to find that one, and the owner runs `BatchedStream.serve` on each stream it accepts.

The owner greets a new stream and then sends a sign of life at intervals, each an empty message. Any other process
closes the stream. Both ends batch what they send by concatenation, so it must be protobuf messages of repeated fields.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from trizone.cluster.net.envelope import ANY_PEER, Envelope
from trizone.cluster.net.sender import Sender
from trizone.cluster.net.transport import Stream, Transport, TransportError
from trizone.dynamo.backoff import Backoff

LIFE_SECONDS: Final = 0.5
SILENT_TURNS_MAX: Final = 5
"""After this many intervals without a message, the caller looks for another owner. Counting them, and not the time,
keeps a stall of its own from being taken for silence."""
PAUSE_SECONDS: Final = 0.1
"""The pause after all addresses have failed. It doubles up to `LIFE_SECONDS`."""
BATCH_BYTES: Final = 1 << 20
UNSENT_BYTES_MAX: Final = 128 << 20
"""A stream ends when this much waits for it."""


class BatchedStream:
    """One end of such a stream."""

    def __init__(self, stream: Stream) -> None:
        self.is_closed = False
        self._stream = stream
        self._unsent: deque[bytes] = deque()
        self._size = 0
        self._silent_turns = 0
        self._timer: asyncio.TimerHandle | None = None
        self._sender = Sender(stream, self._batch, self.close)

    @property
    def is_congested(self) -> bool:
        """Whether so much is unsent that the user should postpone messages that are not urgent."""
        return self._size > 2 * BATCH_BYTES

    def send(self, message: bytes) -> None:
        """Send a message with the next batch, unless the stream has ended."""
        if self._size > UNSENT_BYTES_MAX:
            self.close()
        if not self.is_closed:
            self._unsent.append(message)
            self._size += len(message)
            self._sender.wake()

    async def serve(self, receive: Callable[[bytes], None]) -> None:
        """As the owner, receive until the stream ends."""
        await self._run(receive, lambda: self.send(b""))

    async def follow(self, receive: Callable[[bytes], None]) -> None:
        """As the caller, receive until the stream ends or the owner is silent."""
        await self._run(receive, self._count_silence)

    def close(self) -> None:
        """End the stream."""
        self.is_closed = True
        self._unsent.clear()
        self._size = 0
        self._sender.close()
        self._stream.close()

    async def _run(self, receive: Callable[[bytes], None], each_turn: Callable[[], None]) -> None:
        def turn() -> None:
            self._timer = asyncio.get_running_loop().call_later(LIFE_SECONDS, turn)
            each_turn()

        turn()
        try:
            while (message := await self._stream.receive()) is not None and not self.is_closed:
                self._silent_turns = 0
                receive(message)
        finally:
            assert self._timer is not None
            self._timer.cancel()
            self.close()

    def _count_silence(self) -> None:
        self._silent_turns += 1
        if self._silent_turns > SILENT_TURNS_MAX:
            self.close()

    def _batch(self) -> list[bytes]:
        parts, size = [], 0
        while self._unsent and size < BATCH_BYTES:
            parts.append(self._unsent.popleft())
            size += len(parts[-1])
        self._size -= size
        if self._unsent:
            self._sender.wake()
        return [b"".join(parts)] if parts else []


class OwnerStream:
    """Keeps a stream to the owner open. `changed` is called when `owner` was set or cleared."""

    def __init__(
        self,
        transport: Transport,
        addresses: Sequence[str],
        method: str,
        receive: Callable[[bytes], None] = lambda _: None,
        changed: Callable[[], None] = lambda: None,
        to: Envelope = ANY_PEER,
    ) -> None:
        self._to = to
        self.owner: BatchedStream | None = None
        self._transport = transport
        self._addresses = addresses
        self._method = method
        self._receive = receive
        self._changed = changed
        self._backoff = Backoff(PAUSE_SECONDS, LIFE_SECONDS)

    async def run(self) -> None:
        """Try the addresses in turn until cancelled."""
        while True:
            for address in self._addresses:
                try:
                    stream = await self._transport.open_stream(address, self._method, self._to)
                except TransportError, OSError:
                    continue
                await self._follow(BatchedStream(stream))
                self._transport.redial(address, self._method)  # the owner's name may have led to a standby
            await asyncio.sleep(self._backoff.next())

    async def _follow(self, stream: BatchedStream) -> None:
        def receive(message: bytes) -> None:
            if self.owner is None:  # the first message shows that this process is the owner
                self.owner = stream
                self._backoff.reset()
                self._changed()
            if message:
                self._receive(message)

        try:
            await stream.follow(receive)
        finally:
            if self.owner is not None:
                self.owner = None
                self._changed()
