"""One client's connection: one call at a time, within limits of size and time. A bad one closes alone.

AWS's JavaScript client waits forever if it uses a connection that was closed while idle, or right after a reply. So
idle connections stay, and a passing failure that must close one sends no reply.

A DAX client sends a greeting, and then calls, which `Calls` parses. Cache hits are answered at once. Any other call
runs in `_task`, and the next one waits for it. Calls must be small until the client is *admitted*, which is checked
when it first sends a large one.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from http import HTTPStatus
from typing import Any, cast

from trizone.cache.cache import DaxCache
from trizone.cache.ports import Announced
from trizone.cache.session import DaxSession
from trizone.cache.wire.calls import SIZE_MAX, Calls, DaxCall
from trizone.cache.wire.cbor import WireError, WireLimitError
from trizone.cache.wire.results import failure, framed
from trizone.cluster.runtime.tasks import stop
from trizone.dynamo.errors import ApiError, internal, validation

CONNECTIONS_MAX = 1024
BUFFERED_BYTES_MAX = 256 << 20
"""The limit for all connections together.

Beyond it, one that grows past `SMALL_BYTES` is closed, so that small calls go on.
"""

SMALL_BYTES = 64 << 10
STALL_S = 30.0
"""How long a client may take to greet, to send the rest of a call, or to read a reply."""
ABANDONED_WRITE_S = 0.5
"""A write whose client has gone is then cancelled, which evicts its items and makes the router give it up."""

_ITEM_WRITES = ("PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem")  # a transaction that has begun goes on
_CALLS_PER_TURN = 64  # then other connections run
_log = logging.getLogger(__name__)


class DaxConnection(asyncio.Protocol):
    """A DAX client's connection. `announce` maps the socket's local address to the node that discovery returns."""

    _transport: asyncio.Transport
    _session: DaxSession

    def __init__(self, cache: DaxCache, announce: Callable[[Any], Announced]) -> None:
        self._cache, self._announce = cache, announce
        self._calls = Calls()
        self._task: asyncio.Task[None] | None = None
        self._operation = ""  # of the latest task
        self._timer: asyncio.TimerHandle | None = None
        # `_charged` is this connection's share of `cache.buffered`.
        self._charged, self._began = 0, cache.now()
        self._is_open = self._is_reading = self._can_write = True
        self._is_lost = self._is_admitted = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Begin, unless there are too many connections."""
        self._transport = cast(asyncio.Transport, transport)
        address = (transport.get_extra_info("peername") or ("",))[0]
        secure = transport.get_extra_info("ssl_object") is not None
        self._session = DaxSession(self._cache.backend, self._cache.now, address, secure=secure)
        if len(self._cache.connections) >= CONNECTIONS_MAX and not self._displace_unauthenticated():
            self._abort()
        else:
            self._cache.connections.add(self)
            self._settle()

    def data_received(self, data: bytes) -> None:
        """Answer the calls that are complete."""
        if self._is_open:
            self._calls.feed(data)
            self._work()

    def pause_writing(self) -> None:
        """Take no further call while the client does not read."""
        self._can_write = False

    def resume_writing(self) -> None:
        """Go on with the next call."""
        self._can_write = True
        asyncio.get_running_loop().call_soon(self._work)

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        """Send no further write. One that is under way gets a moment, so that the cache may learn its outcome."""
        if self._task and self._operation in _ITEM_WRITES and not self._is_lost:
            asyncio.get_running_loop().call_later(ABANDONED_WRITE_S, self._task.cancel)
        self._is_open, self._is_lost = False, True
        self._session.has_left = True
        self._settle()

    async def close(self) -> None:
        """End the connection and its call."""
        self._abort()
        if self._task:
            await stop(self._task)
        self._task = None
        self.connection_lost(None)

    def _displace_unauthenticated(self) -> bool:
        """Close the oldest idle connection that has not authenticated, if there is one."""
        others = cast(set[DaxConnection], self._cache.connections)
        candidates = [other for other in others if other._is_open and not other._task and other._is_unauthenticated()]
        if candidates:
            min(candidates, key=lambda other: other._began)._abort()
        return bool(candidates)

    def _work(self) -> None:
        """Handle the buffered calls until one must wait."""
        try:
            for _ in range(_CALLS_PER_TURN):
                if self._task or not (self._is_open and self._can_write and self._next()):
                    break
            else:
                # Yield to other connections: the end of this empty task calls `_work` again.
                self._task = self._task or self._begin("", asyncio.sleep(0))
        except Exception as error:  # a call without a reply would get the next call's
            self._fail("Malformed", error)
        self._settle()

    def _next(self) -> bool:
        """Answer or begin the next call. False if it is not complete."""
        try:
            call = self._calls.take()
        except WireLimitError:
            if self._is_admitted or not self._calls.greeted:
                raise
            self._task = self._begin("", self._admit())
            return True
        if call is None:
            return False
        if call.operation == "Authorize":
            self._session.sign(call.arguments)
            self._calls.finish()
        elif reply := self._cache.hit(self._session, call):
            self._send(reply)
        else:
            self._task = self._begin(call.operation, self._answer(call))
        return True

    async def _admit(self) -> None:
        """Allow large calls, if the client may do anything at all."""
        await self._session.require("Endpoints")
        self._is_admitted = True
        self._calls.limit(SIZE_MAX)

    async def _answer(self, call: DaxCall) -> None:
        try:
            reply = await self._cache.answer(self._session, call, self._node)
        except ApiError as error:
            self._cache.errors[call.operation] += 1
            reply = failure(error)
        self._send(reply)

    def _node(self) -> Announced:
        return self._announce(self._transport.get_extra_info("sockname"))

    def _begin(self, operation: str, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task whose end resumes `_work`. `operation` labels its errors, and is empty for internal work."""
        self._operation = operation
        task = asyncio.create_task(work)
        task.add_done_callback(lambda _: self._ended(operation, task))
        return task

    def _ended(self, operation: str, task: asyncio.Task[None]) -> None:
        self._task = None
        if error := None if task.cancelled() else task.exception():
            self._fail(operation or "Authorize", error)
        self._work()

    def _fail(self, label: str, error: BaseException) -> None:
        """Count the error under `label`, and end the connection with it."""
        self._cache.errors[label] += 1
        if isinstance(error, WireError):
            error = validation(f"The cache cannot read the request: {error}")
        elif not isinstance(error, ApiError):
            _log.error("a call failed", exc_info=error)
            error = internal()
        self._refuse(error)

    def _send(self, reply: bytes) -> None:
        self._calls.finish()
        if self._is_open and not self._transport.is_closing():
            self._transport.write(framed(reply) if self._calls.wants_frames else reply)
        if self._timer:
            self._timer.cancel()
            self._timer = None

    def _refuse(self, error: ApiError) -> None:
        """Answer and close, since the start of the next call is unknown."""
        if error.status != HTTPStatus.SERVICE_UNAVAILABLE:
            self._send(failure(error))
        self._is_open, self._calls = False, Calls()
        self._transport.close()

    def _abort(self) -> None:
        self._is_open = False
        self._transport.abort()

    def _is_unauthenticated(self) -> bool:
        return not self._calls.greeted or (not self._session.is_trusted and self._cache.backend.enforces)

    def _settle(self) -> None:
        """Bring the count of bytes, the flow of input and the timer in line with the state."""
        cache, is_over = self._cache, self._is_lost and not self._task
        unsent = 0 if self._is_lost or self._can_write else self._transport.get_write_buffer_size()
        held = 0 if is_over else self._calls.held + unsent
        has_grown = held > max(self._charged, SMALL_BYTES)
        cache.buffered, self._charged = cache.buffered + held - self._charged, held
        if is_over:
            cache.connections.discard(self)
        elif has_grown and cache.buffered > BUFFERED_BYTES_MAX and self._is_open:
            cache.errors["Overloaded"] += 1
            self._abort()
        is_busy = self._task is not None or not self._can_write
        # Input should be paused exactly while the connection is busy and has a backlog. If `_is_reading` equals that
        # condition, it is wrong and must be flipped.
        if self._is_open and self._is_reading == (is_busy and self._calls.unread > SMALL_BYTES):
            self._is_reading = not self._is_reading
            (self._transport.resume_reading if self._is_reading else self._transport.pause_reading)()
        # The client owes its greeting or the rest of a call, or has yet to read a reply.
        waits = not self._calls.greeted or (not self._task and (held > 0 or not self._is_open))
        self._watch(waits_for_client=waits and not self._is_lost)

    def _watch(self, *, waits_for_client: bool) -> None:
        """Run the timer that aborts a stalled connection only while it is the client's turn."""
        if waits_for_client and not self._timer:
            self._timer = asyncio.get_running_loop().call_later(STALL_S, self._abort)
        elif self._timer and not waits_for_client:
            self._timer.cancel()
            self._timer = None
