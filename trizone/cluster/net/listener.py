"""Listening TCP sockets: binding with a precise error, and accepting connections in batches."""

import asyncio
import contextlib
import errno
import logging
import socket
from collections.abc import Callable
from typing import Any

from trizone.cluster.net.handshakes import FailedHandshakes, HandshakeCause, begins_tls, cause_of
from trizone.cluster.net.tls_transport import RECEIVE_BYTES
from trizone.cluster.security.https import HANDSHAKE_SECONDS, HttpsContext

BACKLOG = 4_096
"""Linux's default limit (net.core.somaxconn). A client that finds the queue full retries only after a second."""
ACCEPTS_PER_TURN = 128
"""Bounds how long the TLS handshakes of one batch delay the requests of other clients."""
SEGMENT_BYTES_MAX = 8_960
"""The largest TCP segment, which is that of jumbo frames.

Linux sizes a send buffer by the segment, so with loopback's 64 KB each client could leave
megabytes in the kernel, and a thousand waiting ones would exhaust TCP's memory.
"""
PAUSE_SECONDS = 0.25
"""How long connections stay in the kernel's queue when the process is out of descriptors or memory."""
DISCARDED_READS_MAX = 256
"""Bounds the input that is read from a client that sends plain text to a port with TLS."""
_EXHAUSTED = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_REASONS = {errno.EADDRINUSE: "the port is in use", errno.EADDRNOTAVAIL: "this machine does not have that address"}

_log = logging.getLogger(__name__)


async def bind(address: str, *, shared: bool = False) -> socket.socket:
    """A socket bound to "host:port"; `shared` sets SO_REUSEPORT.

    Raises OSError. Its errno is EADDRNOTAVAIL if the host does not resolve, or not to an address of this machine.
    """
    host, _, port = address.rpartition(":")
    try:
        found = await asyncio.get_running_loop().getaddrinfo(host.strip("[]"), int(port), type=socket.SOCK_STREAM)
    except socket.gaierror as error:
        raise _failure(address, errno.EADDRNOTAVAIL, f"the name does not resolve ({error.strerror})") from error
    for family, _, _, _, place in found:
        try:
            return _bound(family, place, shared)
        except OSError as error:
            if error.errno not in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                code = error.errno or 0
                raise _failure(address, code, _REASONS.get(code, str(error.strerror))) from error
    raise _failure(address, errno.EADDRNOTAVAIL, _REASONS[errno.EADDRNOTAVAIL])


async def bind_failure(address: str) -> OSError:
    """Why a library could not listen on `address`. gRPC gives no reason, so this repeats the attempt."""
    try:
        (await bind(address)).close()
    except OSError as error:
        return error
    return _failure(address, errno.EADDRNOTAVAIL, "the address was not available")


def _failure(address: str, code: int, reason: str) -> OSError:
    return OSError(code, f"cannot listen on {address}: {reason}")


def _bound(family: int, place: tuple[Any, ...], shared: bool) -> socket.socket:
    bound = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if shared:
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        bound.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # accepted sockets inherit it
        bound.bind(place)
    except OSError:
        bound.close()
        raise
    bound.setblocking(False)
    return bound


class Listener:
    """Accepts connections on a bound socket, which it owns from now on.

    uvloop's own server accepts one connection per turn of the event loop. A turn of a busy router takes tens of
    milliseconds, so hundreds of new clients would wait for seconds.

    With `https`, it reports failed handshakes to `failures`, and sends `plain_answer` to a client without TLS.
    """

    def __init__(
        self,
        bound: socket.socket,
        protocol: Callable[[], asyncio.BaseProtocol],
        https: HttpsContext | None = None,
        failures: FailedHandshakes | None = None,
        plain_answer: bytes = b"",
    ) -> None:
        self._failures = failures
        self._plain_answer = plain_answer
        self.port: int = bound.getsockname()[1]
        self._socket = bound
        self._protocol = protocol
        self._https = https
        self._loop = asyncio.get_running_loop()
        self._opening: set[asyncio.Task[Any]] = set()
        self._pause: asyncio.TimerHandle | None = None
        with contextlib.suppress(OSError):  # only Linux accepts it on a listening socket
            bound.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES_MAX)
        if https is not None:
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BYTES)
        bound.listen(BACKLOG)
        self._watch()

    def close(self) -> None:
        """Stop listening and abort unfinished handshakes. Established connections stay open."""
        if self._pause is not None:
            self._pause.cancel()
        self._loop.remove_reader(self._socket.fileno())
        self._socket.close()
        for task in self._opening:
            self._loop.call_soon(task.cancel)  # after its first step, in which a transport takes over the socket

    def _watch(self) -> None:
        self._loop.add_reader(self._socket.fileno(), self._accept)

    def _accept(self) -> None:
        for _ in range(ACCEPTS_PER_TURN):
            try:
                connection, peer = self._socket.accept()
            except BlockingIOError:
                return
            except OSError as error:
                if error.errno in _EXHAUSTED:
                    self._back_off(error)
                    return
                continue  # accept(2) also reports network errors of the new connection
            self._pause = None
            self._open(connection, peer[0])

    def _back_off(self, error: OSError) -> None:
        """Stop accepting for `PAUSE_SECONDS`. The socket stays readable, so watching it would spin the loop."""
        if self._pause is None:  # log only once until an accept succeeds again
            _log.error("cannot accept connections: %s", error.strerror)
        self._loop.remove_reader(self._socket.fileno())
        self._pause = self._loop.call_later(PAUSE_SECONDS, self._watch)

    def _open(self, connection: socket.socket, address: str) -> None:
        if self._https is None:
            task = self._loop.create_task(self._open_plain(connection))
        else:
            task = self._loop.create_task(self._open_secure(connection, address, self._https))
        self._opening.add(task)
        task.add_done_callback(self._opened)

    async def _open_plain(self, connection: socket.socket) -> None:
        await self._loop.connect_accepted_socket(self._protocol, connection)

    async def _open_secure(self, connection: socket.socket, address: str, https: HttpsContext) -> None:
        """Look at the client's first bytes, and make the handshake if they begin one."""
        with contextlib.ExitStack() as closing:
            closing.enter_context(connection)
            protocol = self._protocol()
            connection.setblocking(False)
            async with asyncio.timeout(HANDSHAKE_SECONDS):
                first = await self._peek(connection)
                if first and not begins_tls(first):
                    self._report(HandshakeCause.PLAINTEXT, address)
                    await self._answer_plain(connection)
            if not begins_tls(first):
                return
            closing.pop_all()
        try:
            await self._loop.connect_accepted_socket(
                lambda: protocol, connection, ssl=https.context, ssl_handshake_timeout=HANDSHAKE_SECONDS
            )
        except OSError as error:
            self._report(cause_of(error), address, getattr(error, "reason", None) or "")

    async def _peek(self, connection: socket.socket) -> bytes:
        """Wait for the client's first bytes, and return them without taking them. There are none if it has gone."""
        is_readable = asyncio.Event()
        self._loop.add_reader(connection.fileno(), is_readable.set)
        try:
            await is_readable.wait()
        finally:
            self._loop.remove_reader(connection.fileno())
        return connection.recv(2, socket.MSG_PEEK)

    async def _answer_plain(self, connection: socket.socket) -> None:
        """Send the answer, and discard the request. Closing with unread input would reset the connection instead."""
        await self._loop.sock_sendall(connection, self._plain_answer)
        connection.shutdown(socket.SHUT_WR)
        for _ in range(DISCARDED_READS_MAX):
            if not await self._loop.sock_recv(connection, RECEIVE_BYTES):
                return

    def _report(self, cause: HandshakeCause, address: str, detail: str = "") -> None:
        if self._failures is not None:
            self._failures.add(cause, address, detail)

    def _opened(self, task: asyncio.Task[Any]) -> None:
        self._opening.discard(task)
        error = None if task.cancelled() else task.exception()
        if error is not None and not isinstance(error, OSError):  # the client has gone, or has sent nothing in time
            _log.error("cannot open a connection", exc_info=error)
