"""Moves the data of a process that a recovery has given up into a subfolder, where nothing reads or deletes it.

A subfolder works where the data directory is a mount point. It gets its final name last, so that the next start
finishes a move that a crash has interrupted.
"""

from itertools import count
from typing import Final

from trizone.cluster.runtime.disk import Disk

PREFIX: Final = "set-aside-"
_UNFINISHED: Final = PREFIX + "unfinished"
_STAYING: Final = ("lock", "lost+found", "ephemeral")


def set_aside(disk: Disk, directory: str) -> str:
    """Empty the directory into a new subfolder, and return its path. Blocks. Raises OSError."""
    unfinished = f"{directory}/{_UNFINISHED}"
    disk.make_directory(unfinished)
    disk.sync_directory(directory)
    for name in disk.list(directory):
        if name not in _STAYING and not name.startswith(PREFIX) and not disk.exists(f"{unfinished}/{name}"):
            disk.rename(f"{directory}/{name}", f"{unfinished}/{name}")
    disk.sync_directory(unfinished)
    disk.sync_directory(directory)
    folder = next(path for number in count(1) if not disk.exists(path := f"{directory}/{PREFIX}{number}"))
    disk.rename(unfinished, folder)
    disk.sync_directory(directory)
    return folder


def times_set_aside(disk: Disk, directory: str) -> int:
    """Return how many such subfolders a directory has; 0 if it cannot be read."""
    try:
        return sum(name.startswith(PREFIX) and name != _UNFINISHED for name in disk.list(directory))
    except OSError:
        return 0


def finish_setting_aside(disk: Disk, directory: str) -> None:
    """Finish an interrupted `set_aside`, if there is one. Call it before anything reads the directory."""
    if disk.exists(f"{directory}/{_UNFINISHED}"):
        set_aside(disk, directory)
