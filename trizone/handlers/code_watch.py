"""Notices that the source files in a handler's folder have changed."""

from __future__ import annotations

import asyncio
import os
import time
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Final

from trizone.handlers.definition import SUFFIXES, Handler

ENTRIES_MAX: Final = 20_000
"""In a larger folder, the handler's own file and those nearest to the top are watched."""
QUICK_S: Final = 0.02
SLOW_PAUSE_S: Final = 1.0
"""A folder that takes longer than `QUICK_S` to read is read only this often, and others before every call."""

_SKIPPED: Final = ("node_modules", "__pycache__", "site-packages")


class CodeWatch:
    """It looks only when it is asked, so an idle handler costs nothing."""

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self._version, self._valid_until = 0, 0.0
        self._looking = asyncio.Lock()

    async def version(self) -> int:
        """A number that differs after a change."""
        async with self._looking:
            if time.monotonic() >= self._valid_until:
                self._version, cost_s = await asyncio.to_thread(self._look)
                self._valid_until = time.monotonic() + SLOW_PAUSE_S if cost_s > QUICK_S else 0.0
            return self._version

    def _look(self) -> tuple[int, float]:
        began, suffixes, found = time.thread_time(), SUFFIXES[self._handler.runtime], set()
        paths = [path for path in islice(_paths(str(self._handler.folder)), ENTRIES_MAX) if path.endswith(suffixes)]
        for path in (str(self._handler.file or ""), *paths):
            with suppress(OSError):
                status = os.stat(path)
                found.add((path, status.st_mtime_ns, status.st_size, status.st_ino))
        return hash(frozenset(found)), time.thread_time() - began


def _paths(top: str) -> Iterator[str]:
    """Breadth first, without hidden files and installed packages."""
    folders = deque([top])
    while folders:
        with suppress(OSError), os.scandir(folders.popleft()) as entries:
            for entry in entries:
                if not entry.name.startswith(".") and entry.name not in _SKIPPED:
                    if entry.is_dir(follow_symlinks=False):
                        folders.append(entry.path)
                    yield entry.path
