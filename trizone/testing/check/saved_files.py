"""Keeps what undoing a rerun would delete or overwrite, in one bounded folder outside the project."""

from __future__ import annotations

import errno
import os
import shutil
import tempfile
from collections.abc import Callable
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Final

BYTES_MAX: Final = 500 << 20
"""Bounds the files of one check. Those of the checks that have ended get as much together."""
BLOCK_BYTES: Final = 4_096
"""What each file costs besides its content."""


class SavedFiles:
    """One check's `folder` below `top`, which is made when it is first needed."""

    def __init__(self) -> None:
        self.top = Path(tempfile.gettempdir(), f".saved-by-trizone-{os.getuid()}")
        self.folder: Path | None = None
        self._bytes = 0

    def save(self, path: str, name: str, transfer: Callable[[str, Path], object]) -> None:
        """Let `transfer` move or copy the file to this name. Raises OSError, also if there is no room for it."""
        size = os.lstat(path).st_size + BLOCK_BYTES
        if self._bytes + size > BYTES_MAX:
            raise OSError(errno.ENOSPC, f"a check saves at most {BYTES_MAX >> 20} MB")
        target = self.place(name)
        try:
            transfer(path, target)
        except OSError:
            target.unlink(missing_ok=True)  # a move between file systems removes its source last
            raise
        self._bytes += os.lstat(target).st_size + BLOCK_BYTES

    def place(self, name: str) -> Path:
        """Return a free path for a file with this relative name, whose folder then exists. Raises OSError."""
        self.folder = self.folder or self._new_folder()
        (wanted := self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        paths = (Path(f"{wanted}.{number}") if number > 1 else wanted for number in count(1))
        return next(each for each in paths if not os.path.lexists(each))

    def _new_folder(self) -> Path:
        """Make this check's folder, and remove those of the oldest checks that exceed the bound."""
        self.top.mkdir(mode=0o700, exist_ok=True)
        if self.top.is_symlink() or self.top.stat().st_uid != os.getuid():  # anybody can take that name
            self.top = Path(tempfile.mkdtemp(prefix=self.top.name, dir=self.top.parent))
        (self.top / ".gitignore").write_text("*\n")  # TMPDIR may lie in a repository
        total = 0
        with suppress(OSError):  # another check is making room too
            for earlier in sorted(filter(_has_ended, self.top.glob("check-*")), key=os.path.getmtime, reverse=True):
                size = sum(each.lstat().st_size + BLOCK_BYTES for each in earlier.rglob("*") if not each.is_dir())
                if total and total + size > BYTES_MAX:  # the latest stays, even if it alone exceeds the bound
                    shutil.rmtree(earlier, ignore_errors=True)
                total += size
        return Path(tempfile.mkdtemp(prefix=f"check-{os.getpid()}-", dir=self.top))


def _has_ended(folder: Path) -> bool:
    """Return whether the process in the folder's name is gone. Its id may have passed to another user's."""
    with suppress(OSError, ValueError, OverflowError):
        os.kill(int(folder.name.split("-")[1]), 0)
        return False
    return True
