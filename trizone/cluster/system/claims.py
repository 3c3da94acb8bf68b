"""Names that belong to a process until it ends, without abstract sockets or /proc.

macOS has neither, so sockets.py and processes.py use these *claims* there to name sockets and to find live processes.

A claim is a folder that its owner keeps locked, inside a folder that only this user can enter. The kernel unlocks it
when the owner dies, and the next claim of any name removes it.
"""

from __future__ import annotations

import errno
import fcntl
import hashlib
import os
import shutil
import stat
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

PARENT = "/tmp"
"""Preferred to $TMPDIR, which differs between shells and may leave no room in the 104 bytes of a socket's path."""


def folder_of(name: str) -> Path:
    """Where the claim of `name` is, or would be. Raises OSError."""
    return _private_folder() / hashlib.sha256(os.fsencode(name)).hexdigest()[:16]


@contextmanager
def claimed(name: str) -> Iterator[Path]:
    """Own `name` and its folder while the block runs. Raises OSError, also if a living process has the name."""
    folder, descriptor = folder_of(name), claim(name)
    try:
        yield folder
    finally:
        with suppress(OSError), _locked(folder.parent):
            shutil.rmtree(folder)
        os.close(descriptor)


def claim(name: str) -> int:
    """Own `name` until the returned descriptor is closed. Raises OSError, also if a living process has the name."""
    folder = folder_of(name)
    with _locked(folder.parent):
        for other in folder.parent.iterdir():
            if not _has_owner(other):
                shutil.rmtree(other, ignore_errors=True)
        folder.mkdir(0o700)
        os.mkfifo(folder / "kept")  # after three days, macOS removes empty folders and plain files from /tmp
        descriptor = os.open(folder, os.O_RDONLY)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        return descriptor


def is_claimed(name: str) -> bool:
    """Whether a living process of this user owns `name`."""
    with suppress(OSError):
        folder = folder_of(name)
        with _locked(folder.parent):
            return _has_owner(folder)
    return False


def links_named(name: str) -> list[str]:
    """Return the targets of the links of this name that living processes have put into their claims' folders."""
    return list(links_by_folder(name).values())


def links_by_folder(name: str) -> dict[Path, str]:
    """Return the same targets as `links_named`, by the claim's folder."""
    targets = {}
    with suppress(OSError), _locked(parent := _private_folder()):
        for folder in filter(_has_owner, parent.iterdir()):
            with suppress(OSError):
                targets[folder] = os.readlink(folder / name)
    return targets


def _has_owner(folder: Path) -> bool:
    """Return whether the folder is locked, by trying to lock it. In doubt, one that exists counts as owned."""
    try:
        with _locked(folder, fcntl.LOCK_NB):
            return False
    except OSError as error:
        return not isinstance(error, FileNotFoundError)


@contextmanager
def _locked(folder: Path, flags: int = 0) -> Iterator[None]:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | flags)
        yield
    finally:
        os.close(descriptor)


def _private_folder() -> Path:
    user = os.geteuid()
    folders = [Path(parent, f"trizone-user-{user}") for parent in (PARENT, tempfile.gettempdir())]
    for folder in folders:
        with suppress(OSError):
            folder.mkdir(0o700, exist_ok=True)
            status = folder.lstat()
            if stat.S_ISDIR(status.st_mode) and status.st_uid == user and not status.st_mode & 0o077:
                return folder
    raise OSError(errno.EACCES, f"{folders[0]} is not a folder that only this user can enter")
