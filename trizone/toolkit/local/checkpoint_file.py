"""Stores and locks a checkpoint: the saved progress from which a long command, such as a copy, resumes."""

import fcntl
import os
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from trizone.cluster.runtime.file_kinds import exists
from trizone.errors import CommandError, explaining_os_errors
from trizone.toolkit.local.checkpoint_format import is_other_file
from trizone.toolkit.local.data_directory import write_json


class CheckpointInUseError(CommandError):
    """Another run holds the checkpoint."""


class CheckpointFile:
    """A checkpoint's file, which one run of `command` at a time holds until `close`. All methods raise CommandError.

    Each save replaces the checkpoint, so the lock is on a second file, whose name ends in `lock_suffix`.
    """

    def __init__(self, path: Path, command: str, lock_suffix: str = ".lock") -> None:
        if os.path.isdir(path):
            raise CommandError(f"The checkpoint {path} is a folder; name a file.")
        self.path = path
        self._lock_path = path.with_name(path.name.removesuffix(".json") + lock_suffix)
        with self._reporting():
            self._lock = self._lock_path.open("ab", buffering=0)
            try:
                fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if not os.fstat(self._lock.fileno()).st_nlink:  # a run that ended just now has removed it
                    raise BlockingIOError
            except BlockingIOError:
                self._lock.close()
                raise CheckpointInUseError(
                    f"Another {command} is using the checkpoint {path}; wait for it, or stop it."
                ) from None

    def read(self) -> bytes | None:
        """Return the file's content, if it exists. Refuse any other kind of file, so that it is not overwritten."""
        with self._reporting():
            data = self.path.read_bytes() if exists(self.path) else None
        if data and is_other_file(data):
            raise CommandError(f"{self.path} is not a checkpoint; move it, or name another file with --checkpoint.")
        return data

    def save(self, content: dict[str, Any]) -> None:
        """Replace the checkpoint atomically."""
        with self._reporting():
            write_json(self.path, content)

    def finish(self) -> None:
        """Delete the checkpoint, so that the next run starts from the first item."""
        with self._reporting():
            self.path.unlink(missing_ok=True)

    def close(self) -> None:
        """Give up the lock, and remove its file if that is empty. A backfill lists its failed items in that file."""
        with self._reporting(), self._lock:
            if not os.fstat(self._lock.fileno()).st_size:
                self._lock_path.unlink(missing_ok=True)

    def unusable(self, problem: str) -> CommandError:
        """Return the error for a checkpoint that the run cannot resume from."""
        return CommandError(
            f"The checkpoint {self.path} {problem}; pass --restart to start from the first item, "
            "or name another file with --checkpoint."
        )

    def _reporting(self) -> AbstractContextManager[None]:
        return explaining_os_errors(f"The checkpoint {self.path} cannot be kept")
