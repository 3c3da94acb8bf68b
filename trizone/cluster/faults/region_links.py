"""Enforces the faults between regions, on the calls and streams of their replicators.

A region knows only its own faults. So either end refuses calls and ends streams while it is cut off. The serving end
adds its own latency. The calling end asks how much that is, and adds what is missing to its own. A round trip therefore
takes the greater of the two latencies, half of it in each direction.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from typing import Final

from trizone.cluster.faults.messages import FaultState
from trizone.cluster.faults.model import REGION_KINDS
from trizone.cluster.net.envelope import ANY_PEER, Envelope
from trizone.cluster.net.transport import (
    CutOffError,
    Handlers,
    Stream,
    StreamHandler,
    Transport,
    TransportError,
    UnaryHandler,
)
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.security.access import REGIONS, REPLICATOR, may_call

LATENCY: Final = f"{REGIONS}Latency"
"""Answers with the serving region's latency in seconds, as text."""
RETRY_INTERVAL_S: Final = 0.1
CALL_TIMEOUT_S: Final = 1.0
IN_FLIGHT_BYTES_MAX: Final = 16 << 20
"""In each direction of a stream. At 40 ms this allows 800 MB a second."""
MESSAGE_BYTES: Final = 128
"""What a message costs besides its content, so that empty ones are bounded too."""


def is_between_regions(method: str) -> bool:
    """Whether replicators call the method. Operators' calls pass every fault."""
    return method.startswith(REGIONS) and may_call(REPLICATOR, method)


class RegionLinks:
    """One replicator's ends of the links to other regions."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._is_cut = False
        self._latency_s = 0.0
        self._added_there_s: dict[str, float] = {}  # by address: the latency that the serving end adds
        self._asking: dict[str, asyncio.Task[None]] = {}
        self._streams: dict[_DistantStream, None] = {}  # an ordered set
        self._tasks = Tasks()

    def apply(self, state: FaultState) -> None:
        """Enforce these faults, also on open streams."""
        self._is_cut = bool(state.of_kind(*REGION_KINDS))
        self._latency_s = max((fault.delay or 0.0 for fault in state.of_kind("region-latency")), default=0.0)
        if self._is_cut:
            for stream in list(self._streams):
                stream.close()
        for address in self._added_there_s:
            self._watch(address)

    def guarded(self, handlers: Handlers) -> Handlers:
        """The handlers, with those for other regions under this region's faults."""
        unary = {name: partial(self._answer, each) for name, each in handlers.unary.items() if is_between_regions(name)}
        streams = {
            name: partial(self._serve, each) for name, each in handlers.streams.items() if is_between_regions(name)
        }
        if not unary and not streams:
            return handlers
        return Handlers(
            {**handlers.unary, **unary, LATENCY: self._tell_latency}, {**handlers.streams, **streams}, handlers.admit
        )

    async def call(self, address: str, method: str, message: bytes, timeout: float, to: Envelope = ANY_PEER) -> bytes:  # noqa: ASYNC109
        """Make a call, with half of this end's latency before it and half after. Raises TransportError."""
        self._watch(address)
        added_s = self._added_here_s(address)
        if added_s >= timeout:
            await self._travel(timeout)
            raise CutOffError(f"a fault has made {address} too slow")
        await self._travel(added_s / 2)
        answer = await self._transport.call(address, method, message, timeout - added_s, to)
        await self._travel(added_s / 2)
        return answer

    async def open_stream(self, address: str, method: str, to: Envelope = ANY_PEER) -> Stream:
        """Open a stream whose messages get this end's latency. Raises TransportError."""
        self._watch(address)
        self._check_connected()
        stream = await self._transport.open_stream(address, method, to)
        return self._distant(stream, partial(self._added_here_s, address))

    async def close(self) -> None:
        """End the background work."""
        for stream in list(self._streams):
            stream.close()
        await self._tasks.stop()

    async def _answer(self, handler: UnaryHandler, message: bytes) -> bytes:
        await self._travel(self._latency_s / 2)
        answer = await handler(message)
        await self._travel(self._latency_s / 2)
        return answer

    async def _serve(self, handler: StreamHandler, stream: Stream) -> None:
        with suppress(CutOffError), closing(self._distant(stream, lambda: self._latency_s)) as distant:
            await handler(distant)

    async def _tell_latency(self, _: bytes) -> bytes:
        return repr(self._latency_s).encode()

    def _distant(self, stream: Stream, latency_s: Callable[[], float]) -> _DistantStream:
        if self._is_cut:
            stream.close()
        self._check_connected()
        distant = _DistantStream(stream, latency_s, self._tasks, self._streams.pop)
        self._streams[distant] = None
        return distant

    async def _travel(self, seconds: float) -> None:
        """Wait out a message's delay. Raises CutOffError if the region is cut off before or after it."""
        if seconds and not self._is_cut:
            await asyncio.sleep(seconds)
        self._check_connected()

    def _check_connected(self) -> None:
        if self._is_cut:
            raise CutOffError("a fault has cut off the region")

    def _added_here_s(self, address: str) -> float:
        return max(0.0, self._latency_s - self._added_there_s[address])

    def _watch(self, address: str) -> None:
        """Follow the latency of the region at `address`, for as long as this region has one."""
        self._added_there_s.setdefault(address, 0.0)
        if self._latency_s and (address not in self._asking or self._asking[address].done()):
            self._asking[address] = self._tasks.restarting("region_latency", partial(self._ask, address))

    async def _ask(self, address: str) -> None:
        while self._latency_s:
            try:
                self._added_there_s[address] = float(await self._transport.call(address, LATENCY, b"", CALL_TIMEOUT_S))
            except TransportError:  # it is down, or allows no faults
                self._added_there_s[address] = 0.0
            await asyncio.sleep(RETRY_INTERVAL_S)


class _InFlight:
    """The messages that are on their way in one direction. None stands for the end of the stream."""

    def __init__(self, latency_s: Callable[[], float]) -> None:
        self._latency_s = latency_s
        self._messages: deque[tuple[float, bytes | None]] = deque()  # (time of arrival, message)
        self._bytes = 0
        self._changed = asyncio.Event()
        self._is_closed = False

    @property
    def is_full(self) -> bool:
        return self._bytes >= IN_FLIGHT_BYTES_MAX

    def put(self, message: bytes | None) -> None:
        self._messages.append((asyncio.get_running_loop().time() + self._latency_s() / 2, message))
        self._bytes += MESSAGE_BYTES + len(message or b"")
        self._changed.set()

    async def wait_for_room(self) -> None:
        while self.is_full and not self._is_closed:
            await self._change()

    async def take(self) -> bytes | None:
        loop = asyncio.get_running_loop()
        while not self._messages and not self._is_closed:
            await self._change()
        if not self._is_closed and (left_s := self._messages[0][0] - loop.time()) > 0:
            await asyncio.sleep(left_s)
        if self._is_closed or (message := self._messages[0][1]) is None:
            return None
        self._messages.popleft()
        self._bytes -= MESSAGE_BYTES + len(message)
        self._changed.set()
        return message

    def close(self) -> None:
        self._is_closed = True
        self._messages.clear()
        self._changed.set()

    async def _change(self) -> None:
        self._changed.clear()
        await self._changed.wait()


class _DistantStream:
    """A stream to another region. Each direction passes messages straight on until it first meets a latency."""

    def __init__(
        self, stream: Stream, latency_s: Callable[[], float], tasks: Tasks, on_close: Callable[[_DistantStream], None]
    ) -> None:
        self._stream = stream
        self._latency_s = latency_s
        self._tasks = tasks
        self._on_close = on_close
        self._outgoing, self._incoming = _InFlight(latency_s), _InFlight(latency_s)
        self._sending: asyncio.Task[None] | None = None
        self._receiving: asyncio.Task[None] | None = None
        self._is_closed = False

    async def send(self, message: bytes) -> None:
        if self._sends_directly():
            await self._stream.send(message)
        else:
            self._outgoing.put(message)
            await self._outgoing.wait_for_room()

    def send_at_once(self, message: bytes) -> bool:
        if self._sends_directly():
            return self._stream.send_at_once(message)
        if self._outgoing.is_full:
            return False
        self._outgoing.put(message)
        return True

    async def receive(self) -> bytes | None:
        if self._receiving is None and not self._is_closed:
            message = await self._stream.receive()
            if message is None or self._is_closed:
                return None
            if not self._latency_s():
                return message
            self._incoming.put(message)
            self._receiving = self._tasks.essential(self._keep_receiving())
        return await self._incoming.take()

    def close(self) -> None:
        if self._is_closed:
            return
        self._is_closed = True
        self._on_close(self)
        self._outgoing.close()
        self._incoming.close()
        self._stream.close()
        for task in filter(None, (self._sending, self._receiving)):
            task.cancel()

    def _sends_directly(self) -> bool:
        """Return whether to bypass the queue. The first latency starts its task, which stays to keep the order."""
        if self._is_closed:
            raise CutOffError("the stream to the other region has ended")
        if self._sending is None and self._latency_s():
            self._sending = self._tasks.essential(self._keep_sending())
        return self._sending is None

    async def _keep_sending(self) -> None:
        with closing(self), suppress(TransportError):
            while (message := await self._outgoing.take()) is not None:
                await self._stream.send(message)

    async def _keep_receiving(self) -> None:
        while (message := await self._stream.receive()) is not None:
            self._incoming.put(message)
            await self._incoming.wait_for_room()
        self._incoming.put(None)
