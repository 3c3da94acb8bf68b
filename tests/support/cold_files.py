"""Drops files from the page cache, as a restart of their machine would."""

import os
from contextlib import suppress


def evict(paths):
    """Linux keeps the pages that a running process has mapped and touched."""
    for path in paths:
        with suppress(FileNotFoundError), open(path, "rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
