"""An in-process transport with the same guarantees as TCP, using queues instead of sockets.

A `MemoryNetwork` is the wire, and each service has a `MemoryTransport` on it, as each process has its own sockets.
"""

import asyncio
import errno
from collections import deque
from itertools import count

from trizone.cluster.net.envelope import ANY_PEER, Envelope
from trizone.cluster.net.handler_tasks import HandlerTasks, guarded
from trizone.cluster.net.transport import Handlers, Server, Stream, TransportError

MESSAGES_WAITING_MAX = 16  # messages that a stream holds in one direction before `send` waits
FIRST_PORT = 20_001


class _Pipe:
    """One direction of a stream."""

    def __init__(self) -> None:
        self._messages: deque[bytes] = deque()
        self.closed = False
        self._loop = asyncio.get_running_loop()
        self._waiting: list[asyncio.Future[None]] = []

    async def put(self, message: bytes) -> None:
        while not self.put_at_once(message):
            await self._change()

    def put_at_once(self, message: bytes) -> bool:
        if self.closed:
            raise TransportError("the stream is closed")
        if len(self._messages) >= MESSAGES_WAITING_MAX:
            return False
        self._messages.append(message)
        self._wake()
        return True

    async def get(self) -> bytes | None:
        while not self._messages:
            if self.closed:
                return None
            await self._change()
        message = self._messages.popleft()
        self._wake()
        return message

    def close(self, *, discard: bool) -> None:
        """Reject further messages. `discard` also drops the queued ones."""
        self.closed = True
        if discard:
            self._messages.clear()
        self._wake()

    def _change(self) -> asyncio.Future[None]:
        """Return a future that the next change resolves."""
        if self._waiting and self._waiting[-1].done():  # its wait was cancelled
            self._waiting.pop()
        self._waiting.append(future := self._loop.create_future())
        return future

    def _wake(self) -> None:
        for future in self._waiting:
            if not future.done():
                future.set_result(None)
        self._waiting.clear()


class _MemoryStream:
    """One end: what it sends the other end receives."""

    def __init__(self, incoming: _Pipe, outgoing: _Pipe) -> None:
        self._incoming = incoming
        self._outgoing = outgoing

    async def send(self, message: bytes) -> None:
        await self._outgoing.put(message)

    def send_at_once(self, message: bytes) -> bool:
        return self._outgoing.put_at_once(message)

    async def receive(self) -> bytes | None:
        return await self._incoming.get()

    @property
    def closed(self) -> bool:
        """Whether either end has closed it."""
        return self._outgoing.closed

    def close(self) -> None:
        self._incoming.close(discard=True)
        self._outgoing.close(discard=False)

    def cut(self) -> None:
        """Break the stream and drop the messages in flight."""
        self._incoming.close(discard=True)
        self._outgoing.close(discard=True)


class MemoryServer:
    """A server on a MemoryNetwork."""

    def __init__(self, network: MemoryNetwork, address: str, handlers: Handlers) -> None:
        self._network = network
        self.address = address
        self.admit = handlers.admit
        self._handlers = handlers
        self._streams: set[_MemoryStream] = set()
        self._running = HandlerTasks()
        self.stopped = False

    async def stop(self) -> None:
        """Stop listening and end every stream; handlers get a moment to finish."""
        self._leave()
        for stream in set(self._streams):
            stream.close()
        await self._running.finish()

    async def crash(self) -> None:
        """Stop like a killed process: handlers are cancelled and messages in flight are lost."""
        self._leave()
        for stream in set(self._streams):
            stream.cut()
        await self._running.cancel()

    def accept(self, method: str) -> _MemoryStream:
        """The caller's end of a new stream. Raises TransportError for an unknown method."""
        handler = self._handlers.streams.get(method)
        if handler is None:
            raise TransportError(f"{self.address} does not serve {method}")
        up, down = _Pipe(), _Pipe()
        ours, theirs = _MemoryStream(up, down), _MemoryStream(down, up)
        self._streams.add(ours)
        task = self._running.start(guarded(method, handler, ours))
        task.add_done_callback(lambda _: self._ended(ours))
        return theirs

    async def answer(self, method: str, message: bytes) -> bytes:
        """The answer of a unary method. Raises TransportError when it fails or the server goes away."""
        handler = self._handlers.unary.get(method)
        if handler is None:
            raise TransportError(f"{self.address} does not serve {method}")
        task = self._running.start(guarded(method, handler, message))
        try:
            answer: bytes | None = await asyncio.shield(task)
        except asyncio.CancelledError:
            if not task.cancelled():  # the caller was cancelled, and not the handler by its server's end
                raise
            answer = None
        if answer is None:
            raise TransportError(f"{method} at {self.address} failed")
        return answer

    def _ended(self, stream: _MemoryStream) -> None:
        stream.close()
        self._streams.discard(stream)

    def _leave(self) -> None:
        self.stopped = True
        self._network.remove(self)


class MemoryNetwork:
    """All servers of one process, by address."""

    def __init__(self) -> None:
        self._servers: dict[str, MemoryServer] = {}
        self._ports = count(FIRST_PORT)

    def listen(self, address: str, handlers: Handlers) -> MemoryServer:
        """A new server; port 0 gets an address of its own. Raises OSError when the address is taken."""
        host, _, port = address.rpartition(":")
        if port == "0":
            address = next(found for n in self._ports if (found := f"{host}:{n}") not in self._servers)
        if address in self._servers:
            raise OSError(errno.EADDRINUSE, f"cannot listen on {address}: the port is in use")
        server = self._servers[address] = MemoryServer(self, address, handlers)
        return server

    def server(self, address: str) -> MemoryServer:
        """The server at `address`. Raises TransportError when nothing listens there."""
        server = self._servers.get(address)
        if server is None:
            raise TransportError(f"nothing listens on {address}")
        return server

    def remove(self, server: MemoryServer) -> None:
        """Forget a server that stopped."""
        if self._servers.get(server.address) is server:
            del self._servers[server.address]


class MemoryTransport:
    """One service's access to a MemoryNetwork."""

    def __init__(self, network: MemoryNetwork) -> None:
        self._network = network
        self._streams: list[_MemoryStream] = []

    async def serve(self, address: str, handlers: Handlers) -> Server:
        """Listen on `address`. Raises OSError when it is taken."""
        return self._network.listen(address, handlers)

    async def call(self, address: str, method: str, message: bytes, timeout: float, to: Envelope = ANY_PEER) -> bytes:  # noqa: ASYNC109
        """One request and its answer. Raises TransportError."""
        try:
            async with asyncio.timeout(timeout):
                server = await self._admitting(address, method, to)
                return await server.answer(method, message)
        except TimeoutError:
            raise TransportError(f"{method} at {address} took longer than {timeout:g} s") from None

    async def open_stream(self, address: str, method: str, to: Envelope = ANY_PEER) -> Stream:
        """Open a stream. Raises TransportError when nothing listens there."""
        server = await self._admitting(address, method, to)
        stream = server.accept(method)
        self._streams = [known for known in self._streams if not known.closed]
        self._streams.append(stream)
        return stream

    async def _admitting(self, address: str, method: str, envelope: Envelope) -> MemoryServer:
        """Return the server at the address, once it has admitted the call."""
        server = self._network.server(address)
        await server.admit(method, envelope)
        if server.stopped:
            raise TransportError(f"{address} has stopped")
        return server

    def redial(self, address: str, method: str) -> None:
        """Do nothing, since every call looks its server up."""

    async def close(self) -> None:
        """End every stream that this end opened."""
        for stream in self._streams:
            stream.close()
        self._streams.clear()
