"""The file system interface of the services, limited to the operations that durability needs.

A write is durable only after `File.sync`. A create, rename or remove is durable only after `sync_directory` on its
folder. In a crash, the simulated disk loses exactly the unsynced changes. All calls block, so services run the slow
ones in threads.
"""

import errno
from typing import NamedTuple, Protocol

FULL_ERRORS = frozenset({errno.ENOSPC, errno.EDQUOT})


class Volume(NamedTuple):
    """A file system. `id` is the same for all processes that use it, or empty if that is not known."""

    id: str
    size: int


class FileOrigin(NamedTuple):
    """What a file keeps when it is renamed or its volume is moved, and what a copy of it lacks."""

    inode: int
    birth_ns: int
    """0 if it is not known."""


class File(Protocol):
    """An open file."""

    def write_at(self, offset: int, data: bytes) -> None:
        """Write all of `data`. Raises OSError (ENOSPC, EIO)."""
        ...

    def read_at(self, offset: int, length: int) -> bytes:
        """Up to `length` bytes; fewer only at the end of the file."""
        ...

    def sync(self) -> None:
        """Make all writes durable (fdatasync). After an OSError the written data cannot be trusted."""
        ...

    def write_back(self, start: int, end: int, *, at_once: bool = False) -> None:
        """Send these bytes to the disk, in slices or at once, without making them durable. Fails as `sync` does."""
        ...

    def uncache(self, start: int, end: int) -> None:
        """Let these bytes leave the page cache, if they are on the disk."""
        ...

    def size(self) -> int:
        """Length in bytes."""
        ...

    def truncate(self, length: int) -> None:
        """Set the length."""
        ...

    def allocate(self, length: int) -> None:
        """Reserve space up to `length`, zero-filled. Raises OSError (ENOSPC)."""
        ...

    def close(self) -> None:
        """Close without syncing."""
        ...


class Disk(Protocol):
    """A file system."""

    def open(self, path: str, *, create: bool = False) -> File:
        """Open for reading and writing. Raises FileNotFoundError unless `create`."""
        ...

    def exists(self, path: str) -> bool:
        """Whether there is a file or folder of this name."""
        ...

    def origin(self, path: str) -> FileOrigin:
        """The inode and birth time of a file. Raises OSError."""
        ...

    def list(self, path: str) -> list[str]:
        """Names in a folder, sorted."""
        ...

    def make_directory(self, path: str) -> None:
        """Create a folder and its parents; no error if it is there."""
        ...

    def rename(self, source: str, target: str) -> None:
        """Move a file or folder, replacing a file of the target name.

        It must be atomic, also for a folder that moves between two directories: a power cut leaves it whole, under
        exactly one of its names. A storage node replaces its stores in this way.
        """
        ...

    def remove(self, path: str) -> None:
        """Remove a file."""
        ...

    def remove_tree(self, path: str) -> None:
        """Remove a folder recursively."""
        ...

    def sync_directory(self, path: str) -> None:
        """Make the folder's entries durable."""
        ...

    def free(self, path: str) -> int:
        """Bytes free on the file system of `path`."""
        ...

    def volume(self, path: str) -> Volume:
        """The file system of `path`."""
        ...

    def boot_id(self) -> str:
        """Differs after every start of the machine."""
        ...

    def mount_id(self, path: str) -> str:
        """Differs each time the file system of `path` is mounted during one boot; empty if that is not known."""
        ...
