"""Asks what is at a path, and raises OSError if that cannot be told.

The methods of `Path` answer False for any error. A file that is unreadable for the moment would then be skipped, or
made anew.
"""

import errno
import stat
from pathlib import Path
from typing import Final

_ABSENT: Final = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ELOOP})


def exists(path: Path) -> bool:
    """Return whether the path leads to anything."""
    return bool(_mode(path))


def is_file(path: Path) -> bool:
    """Return whether the path leads to a regular file."""
    return stat.S_ISREG(_mode(path))


def is_dir(path: Path) -> bool:
    """Return whether the path leads to a folder."""
    return stat.S_ISDIR(_mode(path))


def _mode(path: Path) -> int:
    try:
        return path.stat().st_mode
    except ValueError:  # no file can have this name
        return 0
    except OSError as error:
        if error.errno in _ABSENT:
            return 0
        raise
