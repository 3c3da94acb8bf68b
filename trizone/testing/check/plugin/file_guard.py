"""Tells a `WriteJournal` what this process is about to change, so that a rerun under pytest leaves no trace in files.

Python's audit events show each path that is opened, renamed or removed. They miss child processes, and libraries that
write from C, such as SQLite.
"""

from __future__ import annotations

import gc
import os
import shutil
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from io import BufferedWriter, TextIOWrapper
from pathlib import Path
from typing import IO, Any, Final

from trizone.testing.check.write_journal import WriteJournal

_EVENTS: Final = frozenset(
    (
        *("open", "os.truncate", "os.utime", "os.chmod", "os.mkdir", "os.link", "os.symlink"),
        *("os.remove", "os.rmdir", "shutil.rmtree", "os.rename"),
    )
)
_CHANGING: Final = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_FILE_TYPES: Final = frozenset((TextIOWrapper, BufferedWriter))


class FileGuard:
    """The guard of the project's files. Create it after the first run, since an audit hook cannot be removed."""

    def __init__(self, journal: WriteJournal) -> None:
        self._journal = journal
        self._is_watching = False
        self._open_files = {file: os.path.realpath(file.name) for file in _open_files(journal)}
        journal.list_existing()
        sys.addaudithook(self._on_event)

    @contextmanager
    def undoing(self) -> Iterator[None]:
        """Undo the block's changes when it ends."""
        self._journal.begin()
        positions = _positions(list(self._open_files))
        self._is_watching = True
        try:
            yield
        finally:
            self._is_watching = False
            with _deferring_signals():
                for file, position in _positions(list(positions)).items():
                    copy_end = partial(_copy_end, positions[file])
                    if position > positions[file] and self._journal.save(self._open_files[file], copy_end):
                        with suppress(OSError):
                            file.seek(positions[file])
                            file.truncate()
                self._journal.undo()

    def _on_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Note the paths of an event, unless they are descriptors, or relative to one (which is otherwise -1)."""
        if not self._is_watching or event not in _EVENTS:
            return
        journal = self._journal
        with suppress(Exception):  # the test's own call must go on, whatever it has passed or patched
            match event, *arguments:
                case ("open", path, _, int(flags)) if flags & _CHANGING:
                    journal.before_write(os.fsdecode(path))
                case ("os.truncate", path, *_) | ("os.utime" | "os.chmod", path, *_, -1):
                    journal.before_write(os.fsdecode(path))
                case ("os.mkdir", path, _, -1) | ("os.symlink", _, path, -1) | ("os.remove" | "os.rmdir", path, -1):
                    journal.before_entry_change(os.fsdecode(path))
                case ("os.link", source, target, -1, -1):
                    journal.before_write(os.fsdecode(source))  # a new link counts as a change of the file
                    journal.before_entry_change(os.fsdecode(target))
                case ("shutil.rmtree", path, None) | ("shutil.rmtree", path):
                    journal.before_tree_removal(os.fsdecode(path))
                case ("os.rename", source, target, -1, -1):
                    journal.before_move(os.fsdecode(source), os.fsdecode(target))


def _copy_end(start: int, source: str, target: Path) -> None:
    with open(source, "rb") as whole, open(target, "wb") as end:
        whole.seek(start)
        shutil.copyfileobj(whole, end)


@contextmanager
def _deferring_signals() -> Iterator[None]:
    """Let Ctrl-C and requests to end take effect only after the block, so that no file stays half restored."""
    arrived: list[int] = []
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    is_main = threading.current_thread() is threading.main_thread()
    handlers = {number: handler for number in numbers if is_main and (handler := signal.getsignal(number)) is not None}
    for number in handlers:
        signal.signal(number, lambda received, _: arrived.append(received))
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        if arrived:
            signal.raise_signal(arrived[0])


def _open_files(journal: WriteJournal) -> Iterator[IO[Any]]:
    """Yield the project's files that the first run has left open only for writing, such as logs."""
    for each in gc.get_objects():
        if type(each) in _FILE_TYPES:
            with suppress(AttributeError, OSError, TypeError, ValueError):  # it is closed, or has no path
                is_at_its_path = os.path.samestat(os.stat(os.fspath(each.name)), os.fstat(each.fileno()))
                if not each.readable() and is_at_its_path and journal.guards(os.path.realpath(each.name)):
                    yield each


def _positions(files: list[IO[Any]]) -> dict[IO[Any], int]:
    """Flush the files, and return the positions of those that are open and at their end."""
    positions = {}
    for file in files:
        with suppress(OSError, ValueError):
            file.flush()
            if file.tell() == os.fstat(file.fileno()).st_size:
                positions[file] = file.tell()
    return positions
