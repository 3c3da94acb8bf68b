"""LMDB's lock file. LMDB creates it sparse and writes it through a map, which raises SIGBUS on a full disk."""

from contextlib import closing
from typing import Final

from trizone.cluster.lmdb.meta import DATA_FILE
from trizone.cluster.runtime.disk import Disk

LOCK_FILE: Final = "lock.mdb"
LOCK_BYTES: Final = 8192
"""The size that LMDB gives the file for its default of 126 readers."""


def allocate_lock_file(disk: Disk, path: str) -> None:
    """Give the lock file its space, so that a full disk raises OSError instead. Call it before LMDB opens `path`.

    It also creates a missing data file, empty, because the kernel encrypts only the files that `disk` creates.
    """
    with closing(disk.open(f"{path}/{LOCK_FILE}", create=True)) as file:
        file.allocate(LOCK_BYTES)
    disk.open(f"{path}/{DATA_FILE}", create=True).close()
