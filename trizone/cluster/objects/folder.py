"""A folder as an object store. It syncs what it writes, and follows no link out of the folder."""

import asyncio
import contextlib
import errno
import os
import secrets
import shutil
import sys
from collections.abc import AsyncIterator, Callable
from functools import partial
from pathlib import Path

from trizone.cluster.objects.store import (
    AccessDeniedError,
    NoSuchBucketError,
    NoSuchKeyError,
    ObjectInfo,
    StoreFullError,
    StoreUnavailableError,
    checked_key,
    folder_of,
)
from trizone.cluster.runtime.file_kinds import exists, is_dir, is_file
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.system.files import FINDER_FILE, sync_file
from trizone.cluster.system.write_back import write_back

_PARTIAL = ".trizone-partial"
AMPLE_RESERVES = 4
AMPLE_SHARE = 0.1
"""Ample room is so many times the reserve, and this share of the disk."""
_PERMANENT = {errno.EACCES, errno.EPERM, errno.EROFS, errno.ENAMETOOLONG, errno.ENOTDIR, errno.EISDIR, errno.EEXIST}


class FolderStore:
    """An `ObjectStore` and `DiskStore` of the files under `root`. With `create`, a missing root counts as empty.

    `create` is set for folders that Trizone fills itself, such as the archive, and not for users' buckets.
    `reserve` returns the bytes that a write of a key must leave free.
    """

    def __init__(self, root: Path, *, create: bool = False, reserve: Callable[[str], int] = lambda _: 0) -> None:
        self._root = root
        self._create = create
        self._reserve = reserve

    async def put(self, key: str, data: bytes) -> str:
        """Write a temporary file, sync it and rename it."""
        return await self._run(partial(self._put, checked_key(key), data))

    async def get(self, key: str, start: int = 0, end: int | None = None) -> bytes:
        """A range of the file."""
        return await self._run(partial(self._get, checked_key(key), start, end))

    async def list(self, prefix: str = "") -> AsyncIterator[ObjectInfo]:
        """The matching files, folder by folder."""
        folders = [folder_of(prefix)]
        while folders:
            for entry in await self._run(partial(self._entries, folders.pop(), prefix)):
                if isinstance(entry, str):
                    folders.append(entry)
                else:
                    yield entry

    async def delete(self, key: str) -> None:
        """Delete the file, and the folders that this leaves empty."""
        await self._run(partial(self._delete, checked_key(key)))

    async def link(self, source: str, key: str) -> bool:
        """Make a hard link, if the source exists and the file system can."""
        return await self._run(partial(self._link, checked_key(source), checked_key(key)))

    async def has_ample_room(self, key: str, size: int) -> bool:
        """Return whether `size` more bytes leave ample room. Some network file systems report no size, and pass."""
        usage = await self._run(partial(shutil.disk_usage, self._root))
        ample = max(AMPLE_RESERVES * self._reserve(key), AMPLE_SHARE * usage.total)
        return not usage.total or usage.free - size >= ample

    async def _run[T](self, work: Callable[[], T]) -> T:
        try:
            return await asyncio.to_thread(work)
        except OSError as error:
            kind = AccessDeniedError if error.errno in _PERMANENT else StoreUnavailableError
            raise kind(f"{error.filename or self._root}: {error.strerror}") from error

    def _path(self, key: str) -> Path:
        if not self._create and not is_dir(self._root):
            raise NoSuchBucketError(f"The specified bucket does not exist (create the folder {self._root})")
        path = self._root / key
        if not Path(os.path.realpath(path)).is_relative_to(os.path.realpath(self._root)):
            raise AccessDeniedError(f"The key {key} is a link that leaves the bucket")
        return path

    def _put(self, key: str, data: bytes) -> str:
        path = self._path(key)
        new_folders = [folder for folder in path.parents if not exists(folder)]
        # Free space is measured at the nearest folder that exists.
        if (reserve := self._reserve(key)) and _free_bytes(path.parents[len(new_folders)]) - len(data) < reserve:
            raise StoreFullError(f"The disk of {self._root} has no free space beyond archive_reserve_bytes")
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary = path.with_name(f".{secrets.token_hex(8)}{_PARTIAL}")
        try:
            with temporary.open("xb") as file:
                file.write(data)
                file.flush()
                write_back(file.fileno(), 0, len(data))
                sync_file(file.fileno())
                status = os.fstat(file.fileno())
            temporary.replace(path)
        finally:
            temporary.unlink(missing_ok=True)
        for created in (path, *new_folders):
            LocalDisk().sync_directory(str(created.parent))
        return _etag(status)

    def _link(self, source: str, key: str) -> bool:
        original, path = self._path(source).resolve(), self._path(key)
        path.parent.mkdir(parents=True, exist_ok=True)
        for created in path.parents[: key.count("/")]:  # also if the link fails: `put` syncs only its own folders
            LocalDisk().sync_directory(str(created.parent))
        with contextlib.suppress(OSError):
            os.link(original, path)
        if is_linked := is_file(path):
            LocalDisk().sync_directory(str(path.parent))
        return is_linked

    def _get(self, key: str, start: int, end: int | None) -> bytes:
        try:
            with self._path(key).open("rb") as file:
                file.seek(start)
                return file.read(-1 if end is None else end - start)
        except FileNotFoundError, IsADirectoryError, NotADirectoryError:
            raise NoSuchKeyError(f"The key {key} does not exist") from None

    def _entries(self, folder: str, prefix: str) -> tuple[ObjectInfo | str, ...]:
        """The matching files of one folder, and the keys of its matching subfolders."""
        found: list[ObjectInfo | str] = []
        with contextlib.suppress(FileNotFoundError, NotADirectoryError), os.scandir(self._path(folder)) as entries:
            for entry in entries:
                key = f"{folder}/{entry.name}" if folder else entry.name
                if not key.startswith(prefix) or key.endswith(_PARTIAL) or entry.name == FINDER_FILE:
                    continue
                try:
                    self._check_entry(key, entry)
                except AccessDeniedError:
                    if self._create:
                        continue  # a stray file in the archive must not hide the others
                    raise
                with contextlib.suppress(FileNotFoundError):
                    if entry.is_dir(follow_symlinks=False):
                        found.append(key)
                    elif entry.is_file():
                        found.append(ObjectInfo(key, entry.stat().st_size, _etag(entry.stat())))
        return tuple(found)

    def _check_entry(self, key: str, entry: os.DirEntry[str]) -> None:
        if key.encode(errors="replace").decode() != key:
            raise AccessDeniedError(f"The file name {key!a} is not UTF-8")
        if entry.is_symlink():
            self._path(key)  # raises if the link leads out of the root

    def _delete(self, key: str) -> None:
        path = self._path(key)
        path.unlink(missing_ok=True)
        with contextlib.suppress(OSError):
            for folder in path.parents[: key.count("/")]:
                folder.rmdir()


def _free_bytes(folder: Path) -> int:
    """Return the free space, which counts as unlimited on network file systems that report no size."""
    usage = shutil.disk_usage(folder)
    return usage.free if usage.total else sys.maxsize


def _etag(status: os.stat_result) -> str:
    """Return an ETag without reading the file. It has the form of a multipart upload's, which is no content MD5."""
    return f"{status.st_mtime_ns:016x}{status.st_size:016x}-1"
