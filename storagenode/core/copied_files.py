"""Notices at a node's start that its files are copies, as after a restore from a backup of its folder.

Each start writes a new file that records its own inode and birth time, and those of the file of flush counts. A copy
has the content but not those. Even `cp` onto the old folder shows if the node has started since the copy was made, and
`rsync` replaces the flush counts, which always change. A rename keeps both, and so does a snapshot of a whole volume.

Auto-admin decides what the finding means (`autoadmin/catalog/copied_files.py`).
"""

from contextlib import closing
from typing import Final

import msgspec

from trizone.cluster import flush_counts
from trizone.cluster.runtime.disk import Disk, FileOrigin
from trizone.cluster.runtime.files import read_file, replace_file

FILE_NAME: Final = "origin.json"


class _Origins(msgspec.Struct, frozen=True):
    """The file's content. `copy` names the last finding, and is empty if there was none."""

    files: dict[str, FileOrigin]
    copy: str


def last_copy(disk: Disk, directory: str) -> str:
    """Record the present files, and return a name for the last time at which they were found to be copies.

    The name is empty if they never were, and stays the same until they are copied again. Blocks. Raises OSError.
    """
    recorded = _recorded(disk, directory)
    counts = _origin_of(disk, f"{directory}/{flush_counts.FILE_NAME}")
    own = _origin_of(disk, f"{directory}/{FILE_NAME}.new")  # `replace_file` renames it
    is_copy = recorded is not None and not (
        _is_same(recorded.files.get(flush_counts.FILE_NAME), counts)
        and _is_same(recorded.files.get(FILE_NAME), disk.origin(f"{directory}/{FILE_NAME}"))
    )
    copy = f"{own.inode}-{own.birth_ns}" if is_copy else recorded.copy if recorded else ""
    present = _Origins({FILE_NAME: own, flush_counts.FILE_NAME: counts}, copy)
    replace_file(disk, directory, FILE_NAME, msgspec.json.encode(present))
    return copy


def _recorded(disk: Disk, directory: str) -> _Origins | None:
    """Return what the last start has recorded. A missing or damaged file proves nothing."""
    try:
        return msgspec.json.decode(read_file(disk, f"{directory}/{FILE_NAME}") or b"", type=_Origins)
    except msgspec.DecodeError:
        return None


def _origin_of(disk: Disk, path: str) -> FileOrigin:
    """Return the origin of a file, which is created if it is missing."""
    with closing(disk.open(path, create=True)):
        return disk.origin(path)


def _is_same(recorded: FileOrigin | None, found: FileOrigin) -> bool:
    """Prefer birth times, because a copy may reuse a freed inode, and some file systems renumber theirs at a mount."""
    if recorded is None:
        return True
    return (
        recorded.birth_ns == found.birth_ns if recorded.birth_ns and found.birth_ns else recorded.inode == found.inode
    )
