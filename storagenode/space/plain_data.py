"""Tracks whether a node's disk may hold *plain* data: items that are not encrypted.

The marker file `encrypted` says that it holds none. Whoever sees or writes plain data calls `found`, and has a thread
remove the marker first. `upkeep/encrypting.py` calls `record_gone` once it has removed every plain copy.

In a folder with a key of its own, a file that the kernel does not encrypt is plain data too. The marker does not prove
that there is none, since older releases and copies of the folder have it as well, so each start looks at the files.
"""

import threading
from collections.abc import Collection
from contextlib import suppress
from functools import partial
from typing import Final

from trizone.cluster.encryption.folder_encryption import FolderEncryption
from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.files import replace_file
from trizone.storagenode.space.folder_contents import SMALL_FILES

FILE_NAME: Final = "encrypted"


class PlainData:
    """The marker, and whether all plain data `is_gone`.

    Only a node with a key service `is_watched`; any other always counts as holding plain data. `findings` counts the
    calls of `found`, so that a clean-up can tell whether more has appeared since it began.
    """

    def __init__(
        self, disk: Disk, directory: str, *, is_watched: bool, is_new: bool, folder: FolderEncryption | None = None
    ) -> None:
        """Read the marker. A watched folder that `is_new` has no data, and gets one at once. Blocks. Raises OSError."""
        self._disk, self._directory = disk, directory
        self.is_watched, self.folder = is_watched, folder
        self.is_gone = self._is_marked = disk.exists(f"{directory}/{FILE_NAME}")
        self.findings = 0
        self._lock = threading.Lock()  # for the marker
        if self.folder_state in (FolderState.WAITING, FolderState.MOVING):
            self._remove_drafts()
        if self.plain_files() or not is_watched:
            self.found()
            self.remove_marker()
        elif is_new:
            self._write_marker(self.findings)
            self.is_gone = True

    def _remove_drafts(self) -> None:
        """Delete what a crash has left of the replacement of a small file. No writer runs yet."""
        for name in SMALL_FILES:
            with suppress(FileNotFoundError):
                self._disk.remove(f"{self._directory}/{name}.new")

    @property
    def folder_state(self) -> FolderState:
        """How far the kernel encrypts the node's files."""
        return FolderState.UNAVAILABLE if self.folder is None else self.folder.state

    def plain_files(self) -> list[str]:
        """Return the files that the kernel should encrypt and does not. With none, the folder is ENCRYPTED. Blocks."""
        if self.folder is None or self.folder.state is not FolderState.MOVING:
            return []
        if not (paths := self.folder.plain_files()):
            self.folder.state = FolderState.ENCRYPTED
        return paths

    def rewrite_small_files(self, plain_files: Collection[str]) -> None:
        """Encrypt those of these files that are neither the log's nor a store's. Blocks. Raises OSError."""
        for name in SMALL_FILES:
            if self.folder is not None and (path := f"{self._directory}/{name}") in plain_files:
                self.folder.rewrite(path)

    def found(self) -> bool:
        """Record that plain data is on the disk, or about to be written. Return whether `remove_marker` must follow."""
        self.findings += 1
        self.is_gone = False
        return self._is_marked

    def remove_marker(self) -> None:
        """Durably remove the marker. Blocks. After an error, the next finding tries again."""
        with self._lock, suppress(OSError):
            if self._is_marked:
                with suppress(FileNotFoundError):
                    self._disk.remove(f"{self._directory}/{FILE_NAME}")
                self._disk.sync_directory(self._directory)
                self._is_marked = False

    async def record_gone(self, executor: BlockingExecutor) -> None:
        """Write the marker, unless more plain data is found meanwhile. Raises OSError."""
        findings = self.findings
        await executor.run(partial(self._write_marker, findings))
        self.is_gone = self.findings == findings

    def _write_marker(self, findings: int) -> None:
        with self._lock:
            # Set first: a finding after the next line must see it, and even a failed write may leave the file.
            self._is_marked = True
            if self.findings == findings:
                replace_file(self._disk, self._directory, FILE_NAME, b"")
