"""Notices that a Lambda handler's code has changed, so that its processes can be replaced.

It polls the files in the handler's folder, in its layers and in its build, and those that went into its bundle.
"""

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
"""The most files watched in one layer. Its packages count too, because its own code is often among them."""


class CodeWatch:
    """A watcher of one handler's files. It scans them only when it is asked, so an idle handler costs nothing."""

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self._version = 0
        self._valid_until = 0.0
        self._looking = asyncio.Lock()
        self._bundled: dict[str, tuple[int, ...]] = {}  # the last `_file_state` of each file from `include`
        self._bundled_edits = 0

    async def version(self) -> int:
        """Return a number that changes whenever the code does."""
        async with self._looking:
            if time.monotonic() >= self._valid_until:
                self._version, cost_s = await asyncio.to_thread(self._look)
                self._valid_until = time.monotonic() + SLOW_PAUSE_S if cost_s > QUICK_S else 0.0
            return self._version

    def include(self, paths: Iterable[str]) -> None:
        """Also watch these files, which a process has bundled. Adding them does not change the version."""
        for path in islice(paths, max(0, ENTRIES_MAX - len(self._bundled))):
            self._bundled.setdefault(path, _file_state(path))

    def _look(self) -> tuple[int, float]:
        """Scan the files. Return a hash of their states, and the CPU seconds that the scan took."""
        began = time.thread_time()
        handler = self._handler
        suffixes = SUFFIXES[handler.runtime] + (TYPESCRIPT if handler.runtime == "node" else ())
        places = ((handler.folder, handler.name), *handler.build.outputs)
        paths = [str(handler_file(name, folder, handler.runtime) or "") for folder, name in places]
        # A handler's file may be a build's output, whose inputs are unknown. So watch the whole project's folder.
        if handler.build.project and any(paths):
            paths += source_paths(handler.build.project, suffixes)
        paths += source_paths(handler.folder, suffixes)
        for layer in handler.layers:
            paths += islice(source_paths(layer.folder, suffixes, skipped=()), LAYER_FILES_MAX)
        # Bundled files enter the hash only as a count of edits, so that `include` leaves the version as it is.
        for path, known in self._bundled.copy().items():
            state = _file_state(path)
            if state != known:
                self._bundled[path] = state
                self._bundled_edits += 1
        found = frozenset((path, _file_state(path)) for path in paths)
        return hash((found, self._bundled_edits)), time.thread_time() - began


def _file_state(path: str) -> tuple[int, ...]:
    """Return the metadata that an edit changes, or () if the file is missing."""
    with suppress(OSError):
        status = os.stat(path)
        return status.st_mtime_ns, status.st_size, status.st_ino
    return ()
