"""Implements `cluster.runtime.disk` on the local file system."""

from __future__ import annotations

import errno
import fcntl
import os
import shutil
import uuid
from array import array
from contextlib import suppress
from pathlib import Path

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_PROCESS_ID = uuid.uuid4().hex
# From linux/fs.h, for 64-bit x86, ARM and RISC-V.
_FS_IOC_GETFLAGS, _FS_IOC_SETFLAGS, _FS_NOCOW_FL = 0x80086601, 0x40086602, 0x00800000


def kernel_boot_id() -> str:
    """The kernel's random id of this boot; empty where a sandbox hides it."""
    try:
        return _BOOT_ID.read_text().strip()
    except OSError:
        return ""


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
        """fdatasync."""
        os.fdatasync(self._descriptor)

    def size(self) -> int:
        """Length in bytes."""
        return os.fstat(self._descriptor).st_size

    def truncate(self, length: int) -> None:
        """Set the length."""
        os.ftruncate(self._descriptor, length)

    def allocate(self, length: int) -> None:
        """posix_fallocate from the start: never shrinks, keeps what is there."""
        if not self.size():
            self._disable_copy_on_write()
        os.posix_fallocate(self._descriptor, 0, length)

    def _disable_copy_on_write(self) -> None:
        """As `chattr +C`. Otherwise btrfs needs new space for each overwrite. Other file systems refuse the flag."""
        flags = array("I", [0, 0])
        with suppress(OSError):
            fcntl.ioctl(self._descriptor, _FS_IOC_GETFLAGS, flags)
            flags[0] |= _FS_NOCOW_FL
            fcntl.ioctl(self._descriptor, _FS_IOC_SETFLAGS, flags)

    def close(self) -> None:
        """Close without syncing; a second call does nothing."""
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            os.close(descriptor)


class LocalDisk:
    """The file system as this process sees it."""

    _file = LocalFile

    def open(self, path: str, *, create: bool = False) -> LocalFile:
        """Open for reading and writing. Raises FileNotFoundError unless `create`."""
        flags = os.O_RDWR | os.O_CLOEXEC | (os.O_CREAT if create else 0)
        return self._file(os.open(path, flags, 0o600))

    def exists(self, path: str) -> bool:
        """Whether there is a file or folder of this name."""
        return os.path.exists(path)

    def list(self, path: str) -> list[str]:
        """Names in a folder, sorted."""
        return sorted(os.listdir(path))

    def make_directory(self, path: str) -> None:
        """Create a folder and its parents; no error if it is there."""
        os.makedirs(path, mode=0o700, exist_ok=True)

    def rename(self, source: str, target: str) -> None:
        """Move a file or folder, replacing a file of the target name."""
        os.replace(source, target)

    def remove(self, path: str) -> None:
        """Remove a file."""
        os.unlink(path)

    def remove_tree(self, path: str) -> None:
        """Remove a folder recursively."""
        shutil.rmtree(path)

    def sync_directory(self, path: str) -> None:
        """fsync of the folder."""
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def free(self, path: str) -> int:
        """Bytes that an ordinary user may still fill."""
        status = os.statvfs(path)
        return status.f_bavail * status.f_frsize

    def boot_id(self) -> str:
        """Where a sandbox hides the kernel's id, every process counts as a new boot."""
        return kernel_boot_id() or _PROCESS_ID

    def mount_id(self, path: str) -> str:
        """The inode of the sysfs folder that ext4 and XFS create at each mount. Bind mounts of containers share it."""
        number = os.stat(path).st_dev
        device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}")
        for kind in ("ext4", "xfs"):
            with suppress(OSError):
                return str(os.stat(f"/sys/fs/{kind}/{device.readlink().name}").st_ino)
        return ""


class UnsyncedFile(LocalFile):
    """A file of `UnsyncedDisk`."""

    def sync(self) -> None:
        """Nothing: the operating system has the data."""


class UnsyncedDisk(LocalDisk):
    """For the data of an ephemeral cluster, which has to survive only the end of a process."""

    _file = UnsyncedFile

    def sync_directory(self, path: str) -> None:
        """Nothing: the operating system has the names."""
