"""Tracks whether a node's disk may hold *plain* data: items that are not encrypted.

The marker file `encrypted` says that it holds none. Whoever sees or writes plain data calls `found`, which removes the
marker. `upkeep/encrypting.py` calls `record_gone` once it has removed every plain copy.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import replace_file

FILE_NAME: Final = "encrypted"


class PlainData:
    """The marker, and whether all plain data `is_gone`.

    Only a node with a key service `is_watched`; any other always counts as holding plain data. `findings` counts the
    calls of `found`, so that a clean-up can tell whether more has appeared since it began.
    """

    def __init__(self, disk: Disk, folder: str, *, is_watched: bool, is_new: bool) -> None:
        """Read the marker. A watched folder that `is_new` has no data, and gets one at once. Blocks. Raises OSError."""
        self._disk, self._folder = disk, folder
        self.is_watched = is_watched
        self.is_gone = self._is_marked = disk.exists(f"{folder}/{FILE_NAME}")
        self.findings = 0
        if not is_watched:
            self.found()
        elif is_new:
            self.record_gone()

    def found(self) -> None:
        """Record that plain data is on the disk, or about to be written. Blocks only to remove the marker."""
        self.findings += 1
        self.is_gone = False
        if self._is_marked:
            with suppress(OSError):  # callers are in the middle of a step; the next finding tries again
                with suppress(FileNotFoundError):
                    self._disk.remove(f"{self._folder}/{FILE_NAME}")
                self._disk.sync_directory(self._folder)
                self._is_marked = False

    def record_gone(self) -> None:
        """Write the marker. Blocks, so that no plain data can arrive meanwhile. Raises OSError."""
        self._is_marked = True  # set first, since even a failed write may leave the file
        replace_file(self._disk, self._folder, FILE_NAME, b"")
        self.is_gone = True
