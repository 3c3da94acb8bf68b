"""Socket calls that differ between systems: Unix sockets found by a name, held TCP ports, and send queues.

On Linux a named socket is abstract. Elsewhere it is a file in a *claim* (claims.py), a private folder that its process
keeps locked. An *idle* socket is bound but does not listen.
"""

import errno
import fcntl
import os
import socket
import struct
import sys
import termios
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache

from trizone.cluster.system import claims

ABSTRACT = "\0"
"""Begins the address of a socket that has no file. It belongs to the network namespace and ends with its process."""
_LOOPBACK, _ALL_ADDRESSES = "127.0.0.1", "0.0.0.0"
_CREDENTIALS = struct.Struct("iII")  # struct ucred: pid, uid, gid
_FILE = "socket"
_SO_NWRITE = 0x1024  # of macOS


@cache
def has_abstract_sockets() -> bool:
    """Whether there are abstract sockets, and a way to learn who is at the other end of one."""
    with suppress(OSError), socket.socket(socket.AF_UNIX) as probe:
        probe.bind(f"{ABSTRACT}trizone-probe-{os.urandom(8).hex()}")
        return hasattr(socket, "SO_PEERCRED")
    return False


def address_of(name: str) -> str:
    """Where `listening(name)` is reached. Raises OSError."""
    return ABSTRACT + name if has_abstract_sockets() else str(claims.folder_of(name) / _FILE)


@contextmanager
def listening(name: str) -> Iterator[socket.socket]:
    """A Unix socket that is bound to `name` while the block runs. Raises OSError, also if the name is taken."""
    with ExitStack() as stack:
        if not has_abstract_sockets():
            stack.enter_context(claims.claimed(name))
        bound = stack.enter_context(socket.socket(socket.AF_UNIX))
        bound.bind(address_of(name))
        yield bound


def is_own_user(connection: socket.socket) -> bool:
    """Whether this user owns the other end of a connection to `address_of` a name."""
    if not has_abstract_sockets():
        return True  # nobody else can enter the socket's folder
    _, user, _ = _CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    return bool(user == os.geteuid())


def peer_process(connection: socket.socket) -> int | None:
    """Return the id of the process that listens at the other end of such a connection, if the system tells it."""
    if not has_abstract_sockets():
        return None
    pid, _, _ = _CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    return None if pid == os.getpid() else int(pid)  # gVisor answers with the caller's own id


def reserve_port(port: int) -> bool:
    """Mark a TCP port as chosen until this process ends, without binding it. False if another process has marked it."""
    # The mark is an abstract socket named after the port, or else the UDP port of the same number.
    abstract = has_abstract_sockets()
    with socket.socket(socket.AF_UNIX) if abstract else socket.socket(type=socket.SOCK_DGRAM) as mark:
        try:
            mark.bind(f"{ABSTRACT}trizone-reserved-port-{port}" if abstract else (_LOOPBACK, port))
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return False
        mark.detach()  # the descriptor stays open
    return True


def unacknowledged_bytes(connection: socket.socket) -> int:
    """Count the bytes in a TCP socket's send queue. Raises OSError."""
    if sys.platform == "darwin":
        return connection.getsockopt(socket.SOL_SOCKET, _SO_NWRITE)
    return int.from_bytes(fcntl.ioctl(connection, termios.TIOCOUTQ, bytes(4)), sys.byteorder)


def probe_port(host: str, port: int) -> None:
    """Raises OSError unless a server could have the TCP port to itself."""
    with _bound(host, port, socket.SO_REUSEADDR) as probe:
        probe.listen(1)
    if not _ignores_idle_sockets():  # BSD also lets a specific address shadow a server on all addresses
        _bound(_LOOPBACK if host == _ALL_ADDRESSES else _ALL_ADDRESSES, port, socket.SO_REUSEADDR).close()


@contextmanager
def hold_port(host: str, port: int, *, shared: bool) -> Iterator[socket.socket]:
    """A socket that keeps a TCP port (0: any) for listeners, which set SO_REUSEPORT if `shared`. Raises OSError.

    On BSD an idle TCP socket would block the listeners or swallow their connections. The UDP port of the same number
    stands in for it there, which keeps other clusters away, but not other programs.
    """
    if not _ignores_idle_sockets():
        with _udp_stand_in(host, port) as held:
            yield held
        return
    # SO_REUSEADDR lets the bind succeed despite connections in TIME_WAIT, but also if another process holds the port
    # in this way. The named Unix socket is a lock against that.
    with _bound(host, port, socket.SO_REUSEADDR) as held, listening(f"trizone-port-{host}-{held.getsockname()[1]}"):
        if shared:
            held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)  # or any server could listen there
        yield held


def _udp_stand_in(host: str, port: int) -> socket.socket:
    """Return a UDP socket on a port that is also free for TCP. For port 0, try until one is free for both."""
    while True:
        with _bound(host, port, socket.SO_REUSEADDR) as free:
            try:
                return _bound(host, free.getsockname()[1], None, socket.SOCK_DGRAM)
            except OSError as error:
                if port or error.errno != errno.EADDRINUSE:
                    raise


@cache
def _ignores_idle_sockets() -> bool:
    """Whether a TCP socket that does not listen is in nobody's way, as on Linux."""
    try:
        with _bound(_LOOPBACK, 0, socket.SO_REUSEADDR) as first:
            _bound(_LOOPBACK, first.getsockname()[1], socket.SO_REUSEADDR).close()
    except OSError as error:
        return error.errno != errno.EADDRINUSE
    return True


def _bound(host: str, port: int, option: int | None, kind: int = socket.SOCK_STREAM) -> socket.socket:
    bound = socket.socket(socket.AF_INET, kind)
    try:
        if option is not None:
            bound.setsockopt(socket.SOL_SOCKET, option, 1)
        bound.bind((host, port))
    except OSError:
        bound.close()
        raise
    return bound
