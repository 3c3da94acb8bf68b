"""Writes and reads an undo file, which holds the old values of the items that a backfill has changed.

A backfill appends a durable record before each write, and an undo reads the records by item. `undo_records` has the
format. A *cut* line is the incomplete last one that a crash or a full disk leaves.
"""

import fcntl
import hashlib
import os
import sqlite3
import stat
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.system.files import sync_data, sync_directory
from trizone.data_tools.backfill.changes import GuardedChange
from trizone.data_tools.backfill.checkpoint import BackfillSubject
from trizone.data_tools.backfill.undo_records import (
    UndoHeader,
    UndoRecord,
    decode_line,
    encode_line,
    is_cut_line,
    record_of,
)
from trizone.dynamo.values import Item
from trizone.errors import CommandError, explaining_os_errors

LINE_BYTES_MAX: Final = 32 << 20
"""Far more than the JSON of two items of 400 KB."""
_MODE: Final = 0o600


class UndoFile:
    """An open undo file, locked against other commands until `close`. All methods raise CommandError.

    `header` is None if the file is empty. `size` counts the bytes that are known to be valid and durable.
    """

    def __init__(self, path: Path, *, is_writable: bool) -> None:
        self.path = path
        self.size = 0
        self.has_cut_line = False
        self._verb = "written" if is_writable else "read"
        self._append_lock = threading.Lock()
        self._sync_lock = threading.Lock()
        self._appended = 0  # like `size`, but including the bytes that are not synced yet
        self._failure = ""
        flags = os.O_RDWR | os.O_CREAT | os.O_APPEND if is_writable else os.O_RDONLY
        with self._reporting():
            if exists(path) and not stat.S_ISREG(path.stat().st_mode):
                raise CommandError(f"The undo file {path} is not a regular file.")
            self._file = os.fdopen(os.open(path, flags, _MODE), "rb")
            try:
                fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                self.header = self._read_header()
            except BaseException as error:
                self._file.close()
                if isinstance(error, BlockingIOError):
                    raise CommandError(f"Another command is using the undo file {path}; wait for it.") from None
                raise

    def records(self) -> Iterator[tuple[UndoRecord, int, int]]:
        """Verify and yield each record with its offset and length, once. A cut last line was never acted on."""
        with self._reporting():
            lines = iter(partial(self._file.readline, LINE_BYTES_MAX), b"")
            for number, line in enumerate(lines, start=2):  # line 1 is the header
                try:
                    record = decode_line(line, UndoRecord) if line.strip() else None
                except ValueError as error:
                    if is_cut_line(line) and not self._file.peek(1):
                        self.has_cut_line = True
                        return
                    advice = "delete that line to go on without its item"
                    raise CommandError(f"Line {number:,} of the undo file {self.path} {error}; {advice}.") from None
                self.size += len(line)
                if record:
                    yield record, self.size - len(line), len(line)

    def record_at(self, offset: int, length: int) -> UndoRecord:
        """Read a record again."""
        try:
            with self._reporting():
                return decode_line(os.pread(self._file.fileno(), length, offset), UndoRecord)
        except ValueError:
            raise CommandError(f"The undo file {self.path} was changed while it was in use.") from None

    def prepare(self, subject: BackfillSubject, size_min: int, *, is_function: bool) -> None:
        """Make the file ready for `add`.

        It may already hold changes of the same `subject`, the table and the transform. `size_min` is the size that the
        checkpoint of a resumed run has recorded for it. A cut line is removed.
        """
        has_records = sum(1 for _ in self.records()) > 0  # reads to the end, which sets `size`
        difference = self.header.subject.difference(subject) if self.header else ""
        if has_records and difference:
            raise CommandError(f"The undo file {self.path} is for {difference}; name another file with --undo-file.")
        if self.size < size_min:
            raise CommandError(
                f"The undo file {self.path} lacks changes of the run that is resumed; "
                "name that run's file with --undo-file, or pass --restart."
            )
        descriptor = self._file.fileno()
        with self._reporting():
            os.fchmod(descriptor, _MODE)
            if not has_records:
                self.size = 0
            self._appended = self.size
            os.ftruncate(descriptor, self.size)
            if not has_records:
                self._append(encode_line(UndoHeader(subject, is_function)))
            elif os.pread(descriptor, 1, self.size - 1) != b"\n":
                self._append(b"\n")
            sync_directory(self.path.resolve().parent)

    def add(self, *changes: GuardedChange) -> None:
        """Record the changes, and return once the records are durable."""
        self._append(b"".join(encode_line(record_of(change)) for change in changes))

    def withdraw(self, *changes: GuardedChange) -> None:
        """Record that the changes were not applied, so that an undo keeps an equal value from the application."""
        self._append(b"".join(encode_line(UndoRecord(change.key, withdrawn=True)) for change in changes))

    def close(self) -> None:
        """Give up the lock. A writer that is still running gets an error."""
        with self._append_lock, self._sync_lock:
            self._failure = f"The undo file {self.path} is closed."
            self._file.close()

    def _read_header(self) -> UndoHeader | None:
        line = self._file.readline(LINE_BYTES_MAX)
        try:
            header = decode_line(line, UndoHeader)
        except ValueError as error:
            if is_cut_line(line) and not self._file.peek(1):
                return None
            raise CommandError(f"The first line of {self.path} {error}.") from None
        self.size = len(line)
        return header

    def _append(self, data: bytes) -> None:
        """Append and sync. Writers that wait for the same sync share the next one."""
        with self._append_lock, self._failing_for_good():
            rest = data
            while rest:
                written = os.write(self._file.fileno(), rest)
                rest = rest[written:]
            self._appended += len(data)
            end = self._appended
        with self._sync_lock:
            if self.size < end:
                with self._failing_for_good():
                    appended = self._appended
                    sync_data(self._file.fileno())
                    self.size = appended

    @contextmanager
    def _failing_for_good(self) -> Iterator[None]:
        """Remember the block's I/O error, and raise it again on every later use.

        A further append would put a line after a cut one, and a second sync could succeed although data was lost.
        """
        if self._failure:
            raise CommandError(self._failure)
        try:
            with self._reporting():
                yield
        except CommandError as error:
            self._failure = str(error)
            raise

    def _reporting(self) -> AbstractContextManager[None]:
        return explaining_os_errors(f"The undo file {self.path} cannot be {self._verb}")


class UndoIndex:
    """Finds the records of each item, for one thread at a time. Its methods raise CommandError.

    The constructor verifies the whole file. The index is a temporary SQLite database, so that memory does not grow with
    the file, and it holds only hashes of keys.
    """

    def __init__(self, file: UndoFile) -> None:
        self._file = file
        self._database = sqlite3.connect("", check_same_thread=False)
        try:
            with self._reporting():
                self._database.execute(
                    "CREATE TABLE records (key, start, length, PRIMARY KEY (key, start)) WITHOUT ROWID"
                )
                self._database.executemany("INSERT INTO records VALUES (?, ?, ?)", self._rows())
                (self.items,) = self._database.execute("SELECT count(DISTINCT key) FROM records").fetchone()
        except BaseException:
            self.close()
            raise

    def keys(self) -> Iterator[Item]:
        """Yield each item's key once, in an order that spreads over the partitions."""
        with self._reporting():
            for start, length in self._database.execute("SELECT min(start), length FROM records GROUP BY key"):
                yield self._file.record_at(start, length).key

    def records_of(self, key: Item) -> list[UndoRecord]:
        """Return the item's records in the order of the file."""
        with self._reporting():
            query = "SELECT start, length FROM records WHERE key = ? ORDER BY start"
            return [self._file.record_at(*place) for place in self._database.execute(query, (_hash(key),))]

    def close(self) -> None:
        """Delete the index."""
        self._database.close()

    def _rows(self) -> Iterator[tuple[bytes, int, int]]:
        for record, start, length in self._file.records():
            yield _hash(record.key), start, length

    @contextmanager
    def _reporting(self) -> Iterator[None]:
        try:
            yield
        except sqlite3.Error as error:
            advice = "set TMPDIR to a folder with free space"
            raise CommandError(f"The index of {self._file.path} cannot be kept: {error}; {advice}.") from None


def _hash(key: Item) -> bytes:
    return hashlib.sha256(msgspec.json.encode(key, order="sorted")).digest()[:16]
