"""File operations that differ between Linux and macOS: syncs, preallocation, pipes and mounts."""

import ctypes
import errno
import fcntl
import os
import struct
from array import array
from contextlib import suppress
from pathlib import Path

from trizone.cluster.system.kernel import boot_session, c_function

MEMORY_FOLDER = Path("/dev/shm")
"""A file system in memory. macOS has none."""
FINDER_FILE = ".DS_Store"
"""What the Finder of macOS leaves in any folder that it shows."""
_STARTUP_VOLUME = "/System/Volumes/Data"
_FULL_SYNC: int | None = getattr(fcntl, "F_FULLFSYNC", None)
_UNSUPPORTED = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY)
# From linux/fs.h, for 64-bit x86, ARM and RISC-V.
_FS_IOC_GETFLAGS, _FS_IOC_SETFLAGS, _FS_NOCOW_FL = 0x80086601, 0x40086602, 0x00800000
_AT_FDCWD = -100
# From linux/stat.h.
_STATX_BTIME, _STATX_BYTES = 0x800, 256
_STATX_BIRTH = struct.Struct("I76xqI")  # the mask of known fields, and the seconds and nanoseconds of stx_btime
# From sys/fcntl.h of macOS.
_F_PREALLOCATE, _F_ALLOCATEALL, _F_PEOFPOSMODE = 42, 4, 3
_FSTORE = struct.Struct("Iiqqq")  # flags, position mode, offset, length, bytes allocated
_ZEROS_BYTES = 1 << 20
_SMALL_BYTES = 8 << 10
"""A new file up to this size is filled with zeros. That reserves its space too, without waiting for the disk."""
_ADVICE_BYTES = 128 << 10
"""Linux cuts advice off at the device's readahead, which is at least this by default."""


def allocated_sizes(folder: str) -> dict[str, int]:
    """Return what `du` counts for each file and folder in a folder, by relative path. Skips what cannot be read."""
    sizes, waiting = {}, [""]
    while waiting:
        prefix = waiting.pop()
        with suppress(OSError), os.scandir(f"{folder}/{prefix}") as entries:
            for entry in entries:
                with suppress(OSError):  # it may have been deleted meanwhile
                    sizes[prefix + entry.name] = entry.stat(follow_symlinks=False).st_blocks * 512
                    if entry.is_dir(follow_symlinks=False):
                        waiting.append(f"{prefix}{entry.name}/")
    return sizes


def sync_file(descriptor: int) -> None:
    """Make a file or a folder durable. On macOS, fsync alone leaves the data in the drive's cache (fsync(2))."""
    if _FULL_SYNC is None or not _control(descriptor, _FULL_SYNC):
        os.fsync(descriptor)


def sync_directory(path: Path | str) -> None:
    """Make the names in a folder durable."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        sync_file(descriptor)
    finally:
        os.close(descriptor)


def sync_data(descriptor: int) -> None:
    """Make a file's content and length durable."""
    if _FULL_SYNC is None and hasattr(os, "fdatasync"):
        os.fdatasync(descriptor)
    else:
        sync_file(descriptor)


def _control(descriptor: int, command: int, argument: bytes | int = 0) -> bool:
    """Run an fcntl command, and return False if the file system lacks it.

    Other errors are raised, because falling back on a second sync could hide a lost write.
    """
    try:
        fcntl.fcntl(descriptor, command, argument)
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise
        return False
    return True


def allocate(descriptor: int, length: int) -> None:
    """Grow a file to `length` with zeros that have their space on the disk. Never shrinks it."""
    size = os.fstat(descriptor).st_size
    has_fallocate = hasattr(os, "posix_fallocate")
    if has_fallocate and not size:
        _disable_copy_on_write(descriptor)
    if not size and length <= _SMALL_BYTES:
        _append_zeros(descriptor, size, length)
    elif has_fallocate:
        os.posix_fallocate(descriptor, 0, length)
    elif size < length and _preallocate(descriptor, length - size):
        os.ftruncate(descriptor, length)
    else:
        _append_zeros(descriptor, size, length)


def _append_zeros(descriptor: int, size: int, length: int) -> None:
    while size < length:
        size += os.pwrite(descriptor, bytes(min(_ZEROS_BYTES, length - size)), size)


def _preallocate(descriptor: int, more: int) -> bool:
    request = _FSTORE.pack(_F_ALLOCATEALL, _F_PEOFPOSMODE, 0, more, 0)
    return _FULL_SYNC is not None and _control(descriptor, _F_PREALLOCATE, request)  # only macOS has either


def _disable_copy_on_write(descriptor: int) -> None:
    """As `chattr +C`. Otherwise btrfs needs new space for each overwrite. Other file systems refuse the flag."""
    flags = array("I", [0, 0])
    with suppress(OSError):
        fcntl.ioctl(descriptor, _FS_IOC_GETFLAGS, flags)
        flags[0] |= _FS_NOCOW_FL
        fcntl.ioctl(descriptor, _FS_IOC_SETFLAGS, flags)


def cache_single_pages(descriptor: int, start: int, end: int) -> None:
    """Extend a file to `end`, and have Linux cache each page from `start` on by itself. Only for its one writer.

    Nothing is written, allocated or cut off. Pages that are read on advice never form a large folio, a group of pages
    that the kernel caches as one.
    """
    if hasattr(os, "posix_fadvise"):
        if os.fstat(descriptor).st_size < end:
            os.ftruncate(descriptor, end)
        for offset in range(start, end, _ADVICE_BYTES):
            os.posix_fadvise(descriptor, offset, _ADVICE_BYTES, os.POSIX_FADV_WILLNEED)


def uncache(descriptor: int, start: int, end: int) -> None:
    """Have Linux drop a file's clean pages from `start` to `end`, unless they are mapped."""
    if hasattr(os, "posix_fadvise") and start < end:
        os.posix_fadvise(descriptor, start, end - start, os.POSIX_FADV_DONTNEED)


def birth_ns(path: str) -> int:
    """Return when a file was created, or 0 if that is not known. No call of Linux can set this time.

    macOS lacks statx, and its copies may keep the time anyway.
    """
    statx, status = c_function("statx"), ctypes.create_string_buffer(_STATX_BYTES)
    if statx is None or statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, status):
        return 0
    known, seconds, nanoseconds = _STATX_BIRTH.unpack_from(status)
    return seconds * 10**9 + nanoseconds if known & _STATX_BTIME else 0


def mount_id(path: str) -> str | None:
    """What changes when the volume of `path` is mounted again; None if a remount is likely and would go unnoticed.

    It is the inode of the sysfs folder that ext4 and XFS create at each mount. Bind mounts of containers share it.
    macOS has nothing like it, so there only the startup volume, which cannot be unplugged, has an id. That id
    is the constant "", as for Linux's other file systems.
    """
    number = os.stat(path).st_dev
    if boot_session():  # only macOS has one
        return "" if os.path.exists(_STARTUP_VOLUME) and os.stat(_STARTUP_VOLUME).st_dev == number else None
    device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}")
    for kind in ("ext4", "xfs"):
        with suppress(OSError):
            return str(os.stat(f"/sys/fs/{kind}/{device.readlink().name}").st_ino)
    return ""
