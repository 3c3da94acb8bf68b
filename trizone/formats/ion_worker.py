"""The process that parses Ion for `ion_rows.py`, within limits on its time and memory.

Its standard input is the connection to the reader, and it ends when that closes. Each file is parsed in a fork, so that
none inherits another's memory. If a signal ends the fork, the worker exits with 128 plus its number, as a shell does.
"""

import io
import os
import signal
import sys
from contextlib import suppress
from multiprocessing.connection import Connection
from typing import NoReturn

import msgspec

from trizone.cluster.system.processes import limit_memory
from trizone.formats.ion_rows import MEMORY_BYTES, Reply
from trizone.formats.ion_values import parsed_rows
from trizone.formats.json_size import has_more_values
from trizone.formats.rows import RECORD_BYTES_MAX, RECORD_TOO_LARGE, TOO_MANY_VALUES, FileError, FileRow, ReadOptions

REPLY_BYTES = 1 << 20
"""Symbols can make a short piece expand to many large rows. They are sent once they have this size."""


class _RemoteFile:
    """The file that the reader sends. Each request for a piece takes the rows so far along."""

    def __init__(self, connection: Connection, options: ReadOptions, record_cpu_s: float) -> None:
        self._connection = connection
        self._options = options
        self._marks_max = 2 * options.values_max  # in DynamoDB JSON, each value has a comma and a brace
        self._record_cpu_s = record_cpu_s
        self._piece = io.BytesIO()
        self._rows: list[bytes] = []
        self._rows_bytes = self._record_bytes = 0

    def parse(self) -> NoReturn:
        """Send all rows, and end the process."""
        try:
            self._begin_record()
            for row in parsed_rows(self, self._options):
                self._add(row)
                self._begin_record()
        except FileError as error:
            self._finish(str(error))
        except MemoryError:
            self._finish(f"The record needs more than {MEMORY_BYTES >> 20} MB of memory")
        self._finish()

    def read(self, count: int) -> bytes:
        """Give the library its next bytes. It would hide an exception, so a failure ends the process here."""
        if self._record_bytes > RECORD_BYTES_MAX:
            self._finish(RECORD_TOO_LARGE)
        if not (data := self._piece.read(count)):
            try:
                self._reply(needs_input=True)
                self._piece = io.BytesIO(self._connection.recv_bytes())
            except EOFError, OSError:
                os._exit(1)
            data = self._piece.read(count)
        self._record_bytes += len(data)
        return data

    def _begin_record(self) -> None:
        self._record_bytes = 0
        signal.setitimer(signal.ITIMER_PROF, self._record_cpu_s)  # without a handler, it also ends a loop in C

    def _add(self, row: FileRow) -> None:
        """Queue a row, or an error if it would cost the reader more than a record of JSON may."""
        encoded = msgspec.json.encode(row)
        if len(encoded) > RECORD_BYTES_MAX or has_more_values(encoded, self._marks_max):
            encoded = msgspec.json.encode(FileRow(row.line, error=TOO_MANY_VALUES))
        self._rows.append(encoded)
        self._rows_bytes += len(encoded)
        if self._rows_bytes > REPLY_BYTES:
            self._reply()

    def _reply(self, *, needs_input: bool = False, is_last: bool = False, error: str = "") -> None:
        self._connection.send_bytes(msgspec.msgpack.encode(Reply(self._rows, needs_input, is_last, error)))
        self._rows, self._rows_bytes = [], 0

    def _finish(self, error: str = "") -> NoReturn:
        signal.setitimer(signal.ITIMER_PROF, 0)
        self._reply(is_last=True, error=error)
        os._exit(0)


def main() -> NoReturn:
    """Parse one file after another."""
    signal.signal(signal.SIGPROF, signal.SIG_DFL)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # without a reader, there is nothing to report
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # it is meant for the fork
    limit_memory(MEMORY_BYTES)
    connection = Connection(sys.stdin.fileno())
    code = 0
    with suppress(EOFError, ConnectionError):
        while not code:
            options, record_cpu_s = msgspec.json.decode(connection.recv_bytes(), type=tuple[ReadOptions, float])
            if not (child := os.fork()):
                signal.signal(signal.SIGTERM, signal.SIG_DFL)
                _RemoteFile(connection, options, record_cpu_s).parse()
            code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    os._exit(128 - code if code < 0 else code)  # the reader must not see the connection close before the code is set


if __name__ == "__main__":
    main()
