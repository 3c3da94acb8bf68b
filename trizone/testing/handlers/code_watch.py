"""Notices that a handler's code has changed: in its folder, its layers or its build, or a file of its bundle."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Iterable
from contextlib import suppress
from itertools import islice
from typing import Final

from trizone.testing.handlers.definition import Handler
from trizone.testing.handlers.sources import ENTRIES_MAX, SUFFIXES, TYPESCRIPT, handler_file, source_paths

QUICK_S: Final = 0.02
SLOW_PAUSE_S: Final = 1.0
"""A folder that takes longer than `QUICK_S` to read is read only this often, and others before every call."""
LAYER_FILES_MAX: Final = 2_000
"""A layer's packages are watched too, because its own code is often among them."""


class CodeWatch:
    """It looks only when it is asked, so an idle handler costs nothing."""

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self._version, self._valid_until = 0, 0.0
        self._looking = asyncio.Lock()
        self._bundled: dict[str, tuple[int, ...]] = {}
        self._bundled_edits = 0

    async def version(self) -> int:
        """A number that differs after a change."""
        async with self._looking:
            if time.monotonic() >= self._valid_until:
                self._version, cost_s = await asyncio.to_thread(self._look)
                self._valid_until = time.monotonic() + SLOW_PAUSE_S if cost_s > QUICK_S else 0.0
            return self._version

    def include(self, paths: Iterable[str]) -> None:
        """Watch these files from now on. That in itself is no change."""
        for path in islice(paths, max(0, ENTRIES_MAX - len(self._bundled))):
            self._bundled.setdefault(path, _stamp(path))

    def _look(self) -> tuple[int, float]:
        began, handler = time.thread_time(), self._handler
        suffixes = SUFFIXES[handler.runtime] + (TYPESCRIPT if handler.runtime == "node" else ())
        places = ((handler.folder, handler.name), *handler.build.outputs)
        paths = [str(handler_file(name, folder, handler.runtime) or "") for folder, name in places]
        if handler.build.project and any(paths):  # a build does not say which files it has bundled
            paths += source_paths(handler.build.project, suffixes)
        paths += source_paths(handler.folder, suffixes)
        for layer in handler.layers:
            paths += islice(source_paths(layer.folder, suffixes, skipped=()), LAYER_FILES_MAX)
        for path, known in self._bundled.copy().items():
            if (stamp := _stamp(path)) != known:
                self._bundled[path], self._bundled_edits = stamp, self._bundled_edits + 1
        found = frozenset((path, _stamp(path)) for path in paths)
        return hash((found, self._bundled_edits)), time.thread_time() - began


def _stamp(path: str) -> tuple[int, ...]:
    with suppress(OSError):
        status = os.stat(path)
        return status.st_mtime_ns, status.st_size, status.st_ino
    return ()
