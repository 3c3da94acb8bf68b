"""Whether a node's disk may hold items that are not encrypted. The marker file `encrypted` says that it does not."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import replace_file

FILE_NAME: Final = "encrypted"


class PlainData:
    """Only a node with a key service `is_watched`. `findings` counts the times that plain data was seen."""

    def __init__(self, disk: Disk, folder: str, *, is_watched: bool, is_new: bool) -> None:
        """Blocks. Raises OSError."""
        self._disk, self._folder = disk, folder
        self.is_watched = is_watched
        self.is_gone = self._is_marked = disk.exists(f"{folder}/{FILE_NAME}")
        self.findings = 0
        if not is_watched:
            self.found()
        elif is_new:
            self.record_gone()

    def found(self) -> None:
        """Plain data is on the disk, or about to be written. This blocks only when it removes the marker."""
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
        self._is_marked = True
        replace_file(self._disk, self._folder, FILE_NAME, b"")
        self.is_gone = True
