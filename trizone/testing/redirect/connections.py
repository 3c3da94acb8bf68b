"""Sends botocore's requests to the test server over plain sockets.

Suites that run on a mock often forbid or fake the network by patching `socket` or urllib3, so this uses neither.
"""

from __future__ import annotations

from _socket import MSG_PEEK, socket
from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from os import getpid  # tests patch os.getpid
from typing import Final, NamedTuple

READ_BYTES: Final = 1 << 16


class RawReply(NamedTuple):
    """An HTTP response."""

    status: int
    headers: dict[str, str]
    body: bytes


class ServerConnections:
    """A pool of HTTP connections to the server, for any number of threads and forked processes."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._idle: dict[int, list[socket]] = defaultdict(list)  # by process

    def post(self, path: str, headers: Mapping[str, str | bytes], body: bytes, seconds: float | None) -> RawReply:
        """Send a POST request, and return its response.

        Raises TimeoutError after `seconds` of silence, and another OSError if the connection ends.
        """
        fields = {"host": f"127.0.0.1:{self._port}", **{name.lower(): value for name, value in headers.items()}}
        fields |= {"content-length": str(len(body)), "accept-encoding": "identity"}
        lines = (f"{name}: {each.decode() if isinstance(each, bytes) else each}\r\n" for name, each in fields.items())
        connection = self._take()
        try:
            connection.settimeout(seconds)
            connection.sendall(f"POST {path} HTTP/1.1\r\n{''.join(lines)}\r\n".encode() + body)
            reply = _read_reply(connection)
        except BaseException:
            connection.close()
            raise
        self._idle[getpid()].append(connection)
        return reply

    def close(self) -> None:
        """Close the idle connections."""
        for connection in self._idle.pop(getpid(), ()):
            connection.close()

    def _take(self) -> socket:
        """Return an idle connection that is still open, or else a new one."""
        with suppress(IndexError):  # no idle connection is left
            while True:
                connection = self._idle[getpid()].pop()
                if _is_open(connection):
                    return connection
                connection.close()
        connection = socket()
        connection.connect_ex(("127.0.0.1", self._port))  # sending reports a failure
        return connection


def _is_open(connection: socket) -> bool:
    """Return whether an idle connection is usable, which it is only if a read would block."""
    try:
        connection.settimeout(0)
        connection.recv(1, MSG_PEEK)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


def _read_reply(connection: socket) -> RawReply:
    """Read one response. The server always sends a Content-Length."""
    received = bytearray()
    while b"\r\n\r\n" not in received:
        received += _read(connection)
    head, _, body = received.partition(b"\r\n\r\n")
    first, *lines = head.decode("latin-1").split("\r\n")
    headers = {}
    for line in lines:
        name, _, value = line.partition(":")
        headers[name.lower()] = value.strip()
    while len(body) < int(headers["content-length"]):
        body += _read(connection)
    return RawReply(int(first.split()[1]), headers, bytes(body))


def _read(connection: socket) -> bytes:
    if chunk := connection.recv(READ_BYTES):
        return chunk
    raise ConnectionResetError("the server has closed the connection")
