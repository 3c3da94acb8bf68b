"""LMDB's lock file. LMDB creates it sparse and writes it through a map, which raises SIGBUS on a full disk."""

from __future__ import annotations

from contextlib import closing
from typing import Final

from trizone.cluster.runtime.disk import Disk

LOCK_BYTES: Final = 8192
"""The size that LMDB gives the file for its default of 126 readers."""


def allocate_lock_file(disk: Disk, path: str, *, is_file: bool = False) -> None:
    """Call before opening the environment at `path`. Raises OSError on a full disk."""
    with closing(disk.open(f"{path}-lock" if is_file else f"{path}/lock.mdb", create=True)) as file:
        file.allocate(LOCK_BYTES)
