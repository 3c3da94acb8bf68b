"""`trizone logs`: the log files of `trizone up`, merged in the order of time."""

import os
import re
import sys
import time
from collections import deque
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.errors import CommandError
from trizone.toolkit.local.data_directory import DataDirectory
from trizone.toolkit.terminal.text import printable

PAUSE_S = 0.2
_TIME = re.compile(r'(?:\{"time":")?(\d{4}-\d\d-\d\dT[\d:.]+Z)')


class Line(NamedTuple):
    """One line of a log. A line without a time of its own, as in a traceback, has that of the line before it."""

    time: str
    process: str
    text: str


class LogReader:
    """A reader that follows one log, also across its rotation into NAME.log.1."""

    def __init__(self, process: str, path: Path) -> None:
        self.process = process
        self._path = path
        self._offset: int | None = None
        self._time = ""

    def read(self, last: int | None = None) -> Iterable[Line]:
        """Return the whole lines written since the previous call, or only the `last` ones. Raises OSError."""
        lines: deque[Line] = deque(maxlen=last)
        try:
            if self._offset is None or os.path.getsize(self._path) < self._offset:
                # This is the first read, or the log was rotated: begin with the rest of the older file.
                older = self._path.with_suffix(".log.1")
                if older.exists():
                    self._read(older, self._offset or 0, lines)
                self._offset = 0
            self._offset = self._read(self._path, self._offset, lines)
        except FileNotFoundError:  # an ephemeral cluster has ended
            pass
        return lines

    def _read(self, path: Path, offset: int, lines: deque[Line]) -> int:
        """Append the file's whole lines from `offset` on to `lines`, and return the offset after them."""
        with path.open("rb") as file:
            file.seek(offset)
            for raw in file:
                if not raw.endswith(b"\n"):
                    break
                offset += len(raw)
                text = raw.decode("utf-8", "replace").rstrip()
                if found := _TIME.match(text):
                    self._time = found[1]
                lines.append(Line(self._time, self.process, text))
        return offset


def show_logs(clusters: Sequence[DataDirectory], names: Sequence[str], last: int, *, follow: bool) -> None:
    """Print the `last` lines and, with `follow`, new ones until the cluster stops. Raises CommandError."""
    readers = _readers(clusters, names)
    width = max((len(reader.process) for reader in readers), default=0)
    _print(deque(_merged(readers, last), maxlen=last), width)
    while follow:
        time.sleep(PAUSE_S)
        follow = any(cluster.in_use() for cluster in clusters)
        _print(_merged(readers, None), width)


def _readers(clusters: Sequence[DataDirectory], names: Sequence[str]) -> list[LogReader]:
    """Return a reader for each log that `names` select, exactly or else as a prefix. No names select all logs."""
    logs = {
        path: f"{cluster.path.name}/{path.stem}" if len(clusters) > 1 else path.stem
        for cluster in clusters
        for path in sorted(cluster.logs.glob("*.log"))
    }
    chosen = {} if names else logs
    for name in names:
        exact = {path: label for path, label in logs.items() if name in (label, path.stem)}
        matching = exact or {path: label for path, label in logs.items() if f"/{name}" in f"/{label}"}
        if not matching:
            known = sorted({path.stem for path in logs})
            hint = suggestion(closest(name, known)) or f" There are: {', '.join(known)}."
            raise CommandError(f"There is no log of {name}.{hint}")
        chosen |= matching
    return [LogReader(label, path) for path, label in chosen.items()]


def _merged(readers: Sequence[LogReader], last: int | None) -> list[Line]:
    try:
        return sorted((line for reader in readers for line in reader.read(last)), key=lambda line: line.time)
    except OSError as error:
        raise CommandError(f"{error.filename} cannot be read: {error.strerror}.", code=1) from None


def _print(lines: Iterable[Line], width: int) -> None:
    for line in lines:
        print(f"{line.process:<{width}}  {printable(line.text)}")
    sys.stdout.flush()
