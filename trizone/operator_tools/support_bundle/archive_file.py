"""Writes a support bundle's files as one compressed tar file, which only its owner can read."""

import errno
import io
import os
import tarfile
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import IO, Final

from trizone.cluster.system.files import sync_file
from trizone.errors import CommandError, explaining_os_errors

COMPRESSION_LEVEL: Final = 6
"""The default of the program gzip. Python's default takes several times as long."""
_NO_HARD_LINKS: Final = (errno.EPERM, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOSYS)


def check_destination(path: Path) -> None:
    """Raise CommandError unless a new file can be written there."""
    with explaining_os_errors(f"{path} cannot be written"):
        try:
            path.lstat()
        except FileNotFoundError:
            tempfile.TemporaryFile(dir=path.parent).close()
        else:
            raise _exists(path)


def write_archive(path: Path, folder: str, files: Mapping[str, bytes], now: float) -> None:
    """Write a new file, whole or not at all, that unpacks into `folder`. Raises CommandError."""
    with explaining_os_errors(f"{path} cannot be written"):
        descriptor, draft = tempfile.mkstemp(prefix=".trizone-", dir=path.parent)  # with mode 0600
        try:
            with open(descriptor, "wb") as file:
                _pack(file, {f"{folder}/{name}": content for name, content in files.items()}, now)
                file.flush()
                sync_file(file.fileno())
            _publish(Path(draft), path)
        except FileExistsError:
            raise _exists(path) from None
        finally:
            Path(draft).unlink(missing_ok=True)


def _pack(file: IO[bytes], files: Mapping[str, bytes], now: float) -> None:
    with tarfile.open(fileobj=file, mode="w:gz", compresslevel=COMPRESSION_LEVEL) as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            member.mtime = int(now)
            member.mode = 0o600
            archive.addfile(member, io.BytesIO(content))


def _publish(draft: Path, path: Path) -> None:
    """Give the draft its name. Unlike a rename, this never replaces a file that has appeared meanwhile."""
    try:
        os.link(draft, path)
    except OSError as error:
        if error.errno not in _NO_HARD_LINKS:
            raise
        path.touch(0o600, exist_ok=False)  # without hard links, claim the name first, and then replace that empty file
        draft.replace(path)


def _exists(path: Path) -> CommandError:
    return CommandError(f"{path} exists already; delete it, or name another file with --output.")
