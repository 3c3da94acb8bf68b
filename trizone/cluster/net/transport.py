"""The network interface of the services. Every transport carries messages as serialized bytes.

Real services use `cluster.net.grpc_transport`, `trizone.Cluster` uses `cluster.net.memory_transport`, and the simulator
has its own. An address is "host:port". A method is "Service/Method".
"""

from collections.abc import Awaitable, Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from trizone.cluster.net.envelope import ANY_PEER, Envelope


class TransportError(Exception):
    """The peer was unreachable, the connection broke, or the call timed out. The peer may have executed the call."""


class CallFailedError(TransportError):
    """A call has failed. `problem` says why for an operator, without the name of the call."""

    def __init__(self, method: str, address: str, problem: str) -> None:
        super().__init__(f"{method} at {address} failed: {problem}")
        self.problem = problem


class CutOffError(TransportError):
    """An injected fault stopped the call. A handler may raise it to fail the call without a log entry."""


class CallRefusedError(TransportError):
    """The peer has refused the call for its envelope, and has not executed it. The text is for the operator."""

    def __init__(self, cause: str, text: str) -> None:
        super().__init__(text)
        self.cause = cause


class CallingOperator(NamedTuple):
    """Who has called a process directly. `login` is what a command says of itself, and "" for other callers."""

    login: str = ""
    address: str = ""


calling_operator: ContextVar[CallingOperator | None] = ContextVar("calling_operator", default=None)
"""Set by the transport while it serves a call to auto-admin."""


class Stream(Protocol):
    """One end of a two-way stream of messages, in order, until either side closes it.

    Cancelling a task that waits in `send` or `receive` may end the stream: do not put a timeout around them.
    """

    async def send(self, message: bytes) -> None:
        """Send a message and wait for buffer space for the next. Raises TransportError if the stream is broken."""
        ...

    def send_at_once(self, message: bytes) -> bool:
        """Send a message, or return False if that would block. Raises TransportError if the stream is broken."""
        ...

    async def receive(self) -> bytes | None:
        """The next message, or None when the stream has ended or broken."""
        ...

    def close(self) -> None:
        """End the stream; the other side's `receive` returns None. Messages that it has not taken yet may be lost."""
        ...


type UnaryHandler = Callable[[bytes], Awaitable[bytes]]
type StreamHandler = Callable[[Stream], Awaitable[None]]
"""Serves one stream; the stream is closed when it returns or raises."""


async def _admit_all(_method: str, _envelope: Envelope | None) -> None:
    """Refuse nobody."""


@dataclass(frozen=True)
class Handlers:
    """A server's handlers, by method."""

    unary: Mapping[str, UnaryHandler] = field(default_factory=dict)
    streams: Mapping[str, StreamHandler] = field(default_factory=dict)
    admit: Callable[[str, Envelope | None], Awaitable[None]] = _admit_all
    """Runs before each call and stream, with its method and envelope, and may raise CallRefusedError."""


class Server(Protocol):
    """A listening server."""

    @property
    def address(self) -> str:
        """Where it listens, with the real port when port 0 was asked for."""
        ...

    async def stop(self) -> None:
        """Stop listening and end every stream."""
        ...


class Transport(Protocol):
    """How a process serves and calls."""

    async def serve(self, address: str, handlers: Handlers) -> Server:
        """Listen on `address`. Raises OSError when the port is taken."""
        ...

    async def call(self, address: str, method: str, message: bytes, timeout: float, to: Envelope = ANY_PEER) -> bytes:  # noqa: ASYNC109
        """One request and its answer. Raises TransportError, also when `timeout` seconds pass."""
        ...

    async def open_stream(self, address: str, method: str, to: Envelope = ANY_PEER) -> Stream:
        """Open a stream. Raises TransportError when the peer cannot be reached."""
        ...

    def redial(self, address: str, method: str) -> None:
        """Resolve the name again, because a reply may have come from the wrong process. Failures do that anyway."""
        ...

    async def close(self) -> None:
        """End every stream and connection that this end opened."""
        ...
