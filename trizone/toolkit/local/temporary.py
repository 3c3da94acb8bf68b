"""Temporary data folders: in memory if there is space, and cleaned up even if their owner was killed."""

import contextlib
import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

from trizone.cluster.system.files import MEMORY_FOLDER
from trizone.errors import CommandError

PREFIX = "trizone-"
ALIVE = "alive"
"""A file in each folder, locked while the owning process lives."""
MEMORY = MEMORY_FOLDER
FREE_BYTES_MIN = 2 << 30


@contextlib.contextmanager
def temporary_folder() -> Iterator[Path]:
    """Yield a new folder, and remove it afterwards. Abandoned folders are removed first."""
    try:
        parent = MEMORY if _has_room(MEMORY) else Path(tempfile.gettempdir())
    except FileNotFoundError:
        raise CommandError("No temporary folder is writable; set TMPDIR, or give a container --tmpfs /tmp.") from None
    remove_abandoned(parent)
    folder = Path(tempfile.mkdtemp(prefix=PREFIX, dir=parent))
    alive = _locked(folder)
    try:
        yield folder
    finally:
        os.close(alive)
        shutil.rmtree(folder, ignore_errors=True)


def _has_room(folder: Path) -> bool:
    try:
        return os.access(folder, os.W_OK) and shutil.disk_usage(folder).free >= FREE_BYTES_MIN
    except OSError:
        return False


def _locked(folder: Path) -> int:
    """Lock the folder's `alive` file before giving it that name, so that no process sees it unlocked."""
    draft = folder / "alive.new"
    descriptor = os.open(draft, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    draft.rename(folder / ALIVE)
    return descriptor


def remove_abandoned(parent: Path) -> None:
    """Remove the folders whose owners have exited."""
    for alive in parent.glob(f"{PREFIX}*/{ALIVE}"):
        with contextlib.suppress(OSError), alive.open("r+b") as file:  # it may be locked, gone or another user's
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(alive.parent, ignore_errors=True)
