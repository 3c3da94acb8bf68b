"""Implements `cluster.runtime.disk` on the local file system."""

import errno
import os
import shutil
import uuid
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

from trizone.cluster.runtime.disk import FileOrigin, Volume
from trizone.cluster.system.files import (
    FINDER_FILE,
    allocate,
    birth_ns,
    mount_id,
    sync_data,
    sync_directory,
    uncache,
)
from trizone.cluster.system.kernel import kernel_boot_id
from trizone.cluster.system.write_back import write_back

_PROCESS_ID = uuid.uuid4().hex


class LocalFile:
    """An open file descriptor. Reads and writes carry their own offset, so threads may share it."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def write_at(self, offset: int, data: bytes) -> None:
        """Write all of `data`, however many calls the kernel needs for it."""
        view = memoryview(data)
        while view:
            written = os.pwrite(self._descriptor, view, offset)
            if written == 0:
                raise OSError(errno.EIO, "write made no progress")
            offset += written
            view = view[written:]

    def read_at(self, offset: int, length: int) -> bytes:
        """Up to `length` bytes; fewer only at the end of the file."""
        data = os.pread(self._descriptor, length, offset)
        if len(data) == length or not data:
            return data
        parts = [data]
        got = len(data)
        while got < length and (data := os.pread(self._descriptor, length - got, offset + got)):
            parts.append(data)
            got += len(data)
        return b"".join(parts)

    def sync(self) -> None:
        """Make the content and the length durable."""
        sync_data(self._descriptor)

    def write_back(self, start: int, end: int, *, at_once: bool = False) -> None:
        """Send these bytes to the disk, in slices or at once."""
        write_back(self._descriptor, start, end, at_once=at_once)

    def uncache(self, start: int, end: int) -> None:
        """Let these bytes leave the page cache, if they are on the disk."""
        uncache(self._descriptor, start, end)

    def size(self) -> int:
        """Length in bytes."""
        return os.fstat(self._descriptor).st_size

    def truncate(self, length: int) -> None:
        """Set the length."""
        os.ftruncate(self._descriptor, length)

    def allocate(self, length: int) -> None:
        """Give the first `length` bytes their space: never shrinks, keeps what is there."""
        allocate(self._descriptor, length)

    def close(self) -> None:
        """Close without syncing; a second call does nothing."""
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            os.close(descriptor)


class LocalDisk:
    """The file system as this process sees it."""

    _file: Callable[[int], LocalFile] = LocalFile
    before_creating: Callable[[], None] | None = None
    """If set, it is called before a file or folder may be created, on the thread that does so."""
    create_file: Callable[[str], None] | None = None
    """If set, it is called next with a file's path, and may create the file in its own way, such as encrypted."""
    guard_rename: Callable[[str], AbstractContextManager[object]] = nullcontext
    """Returns the context in which a rename to this path runs."""

    def open(self, path: str, *, create: bool = False) -> LocalFile:
        """Open for reading and writing. Raises FileNotFoundError unless `create`."""
        if create and self.before_creating:
            self.before_creating()
        if create and self.create_file:
            self.create_file(path)
        flags = os.O_RDWR | os.O_CLOEXEC | (os.O_CREAT if create else 0)
        return self._file(os.open(path, flags, 0o600))

    def exists(self, path: str) -> bool:
        """Whether there is a file or folder of this name. Raises OSError if that is unknown."""
        try:
            os.stat(path)
        except FileNotFoundError, NotADirectoryError:
            return False
        return True

    def origin(self, path: str) -> FileOrigin:
        """Return the inode and birth time of a file. Raises OSError."""
        return FileOrigin(os.stat(path).st_ino, birth_ns(path))

    def list(self, path: str) -> list[str]:
        """Names in a folder, sorted."""
        return sorted(name for name in os.listdir(path) if name != FINDER_FILE)

    def make_directory(self, path: str) -> None:
        """Create a folder and its parents; no error if it is there."""
        if self.before_creating:
            self.before_creating()
        os.makedirs(path, mode=0o700, exist_ok=True)

    def rename(self, source: str, target: str) -> None:
        """Move a file or folder, replacing a file of the target name."""
        with self.guard_rename(target):
            os.replace(source, target)

    def remove(self, path: str) -> None:
        """Remove a file."""
        os.unlink(path)

    def remove_tree(self, path: str) -> None:
        """Remove a folder recursively."""
        shutil.rmtree(path)

    def sync_directory(self, path: str) -> None:
        """fsync of the folder."""
        sync_directory(path)

    def free(self, path: str) -> int:
        """Bytes that an ordinary user may still fill."""
        status = os.statvfs(path)
        return status.f_bavail * status.f_frsize

    def volume(self, path: str) -> Volume:
        """Return the id and size of the file system, without the blocks that are reserved for root.

        The id is built on the boot id, because containers on one machine share that.
        """
        status = os.statvfs(path)
        blocks = status.f_blocks - status.f_bfree + status.f_bavail
        return Volume(f"{kernel_boot_id() or os.uname().nodename}/{os.stat(path).st_dev}", blocks * status.f_frsize)

    def boot_id(self) -> str:
        """Return the id of this boot. Where a sandbox hides it, every process counts as a new boot."""
        return kernel_boot_id() or _PROCESS_ID

    def mount_id(self, path: str) -> str:
        """Return the id of this mount. Where a remount would go unnoticed, every process counts as a new mount."""
        known = mount_id(path)
        return _PROCESS_ID if known is None else known


class UnsyncedFile(LocalFile):
    """A file of `UnsyncedDisk`."""

    def sync(self) -> None:
        """Nothing: the operating system has the data."""

    def write_back(self, start: int, end: int, *, at_once: bool = False) -> None:
        """Nothing: there is no sync that these pages could delay."""


class UnsyncedDisk(LocalDisk):
    """For the data of an ephemeral cluster, which has to survive only the end of a process."""

    _file = UnsyncedFile

    def sync_directory(self, path: str) -> None:
        """Nothing: the operating system has the names."""
