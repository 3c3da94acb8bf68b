"""Reads the rows of an Ion file through a worker process, `ion_worker.py`, which bounds the cost of parsing.

The reader sends the file's options, and then a piece of the file whenever a `Reply` asks for one. The worker parses
that piece while the caller takes the reply's rows. A worker that has finished its file is kept for the next one,
because starting it takes longer than a small file does.
"""

import atexit
import io
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from multiprocessing import Pipe
from typing import Final

import msgspec

from trizone.cluster.runtime.text_decoding import PIECE_BYTES, EncodingError
from trizone.formats.rows import FileError, FileRow, OnWait, ReadOptions, Rows
from trizone.formats.streams import text_pieces

VERSION_MARKER: Final = b"\xe0\x01\x00\xea"
"""Binary Ion begins with this."""
RECORD_CPU_S = 5.0
"""The densest item of 400 KB takes about a second."""
MEMORY_BYTES: Final = 512 << 20
_CRASHES: Final = (signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT)

_decode_row: Final = msgspec.json.Decoder(FileRow).decode


class Reply(msgspec.Struct):
    """The rows since the last reply, each as JSON. The file's last reply may have the `error` that ends it."""

    rows: list[bytes]
    needs_input: bool = False
    is_last: bool = False
    error: str = ""


class _Worker:
    """The process and its connection. The methods raise FileError, or ChildProcessError if no file is at fault."""

    def __init__(self) -> None:
        try:
            self.connection, theirs = Pipe()
            with theirs:
                self.process = subprocess.Popen(
                    [sys.executable, "-P", "-m", "trizone.formats.ion_worker"],
                    stdin=theirs.fileno(),
                    stdout=subprocess.DEVNULL,
                    start_new_session=True,  # Ctrl-C is for the caller
                )
        except OSError as error:
            raise ChildProcessError(f"The process that parses Ion cannot be started: {error.strerror}") from error

    def send(self, data: bytes) -> None:
        with suppress(ConnectionError):  # `receive` finds out why
            self.connection.send_bytes(data)

    def receive(self) -> Reply:
        with suppress(EOFError, OSError):
            return msgspec.msgpack.decode(self.connection.recv_bytes(), type=Reply)
        self.close()
        code = self.process.returncode
        if code == 128 + signal.SIGPROF:
            raise FileError(f"The record takes more than {RECORD_CPU_S:g} s to parse")
        if code - 128 in _CRASHES:
            raise FileError("The record is damaged or too large, and has crashed Ion's parser")
        raise ChildProcessError(f"The process that parses Ion has ended with the code {code}")

    def close(self) -> None:
        """End the fork with a signal that the worker ignores, so that it reaps the fork and leaves no zombie."""
        self.connection.close()
        if self.process.returncode is None:
            with suppress(ProcessLookupError, PermissionError):  # macOS refuses to signal a group that has ended
                os.killpg(self.process.pid, signal.SIGTERM)
        self.process.wait()


_idle: Final[list[_Worker]] = []


def ion_rows(content: io.BufferedReader, options: ReadOptions, on_wait: OnWait | None = None) -> Rows:
    """Yield a row for each top-level value, and None for each reply.

    Raises FileError, EncodingError and ChildProcessError.
    """
    pieces = _pieces(content, options.encoding)
    worker = _take_worker()
    reply = Reply([])
    damage: Exception | None = None
    try:
        worker.send(msgspec.json.encode((options, RECORD_CPU_S)))
        while not reply.is_last:
            if on_wait:
                on_wait(worker.connection.fileno())
            yield None
            reply = worker.receive()
            if reply.needs_input:
                try:
                    piece = b"" if damage else next(pieces, b"")
                except (FileError, EncodingError) as error:  # end the file here, to get the rows before the damage
                    piece, damage = b"", error
                worker.send(piece)
            yield from map(_decode_row, reply.rows)
    finally:
        if reply.is_last and not _idle:
            _idle.append(worker)
        else:
            worker.close()
    if damage or reply.error:
        raise damage or FileError(reply.error)


def _pieces(content: io.BufferedReader, encoding: str) -> Iterator[bytes]:
    """Return binary Ion as it is, and text in UTF-8."""
    if content.peek(len(VERSION_MARKER)).startswith(VERSION_MARKER):
        return iter(partial(content.read1, PIECE_BYTES), b"")
    return (piece.encode(errors="surrogatepass") for piece in text_pieces(content, encoding))


def _take_worker() -> _Worker:
    with suppress(IndexError):
        worker = _idle.pop()
        if worker.process.poll() is None:
            return worker
        worker.close()
    return _Worker()


@atexit.register
def _close_idle() -> None:
    while _idle:
        _idle.pop().close()
