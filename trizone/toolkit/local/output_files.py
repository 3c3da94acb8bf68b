"""Writes a file that a user has asked a command for."""

import errno
import os
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path

from trizone.cluster.runtime.file_kinds import is_file
from trizone.cluster.system.files import sync_file


def write_output(path: Path, content: bytes, *, replaces: bool) -> None:
    """Write a file so that a failure or a crash leaves its former content, and never a part of the new one.

    Devices, pipes and files that cannot be renamed are written in place. Raises OSError, which is a FileExistsError if
    the file exists and `replaces` is false.
    """
    is_new = not (replaces and os.path.lexists(path))
    if is_new:
        path.open("xb").close()  # claims the name atomically, or raises FileExistsError
    try:
        is_regular = is_file(path) and path.parent != Path("/dev")  # /dev/stdout may lead to a regular file
        was_replaced = is_regular and _replace(path.resolve(), content)
        if not was_replaced:
            path.write_bytes(content)
    except BaseException:
        if is_new:
            path.unlink(missing_ok=True)
        raise


def _replace(path: Path, content: bytes) -> bool:
    """Replace a file atomically. Return False if its folder is read-only, or it is mounted by itself."""
    path.open("ab").close()  # raises for a read-only file, which renaming would silently replace
    try:
        with tempfile.TemporaryDirectory(prefix=".trizone-", dir=path.parent) as folder:
            draft = Path(folder, path.name)
            with draft.open("wb") as file:
                file.write(content)
                file.flush()
                sync_file(file.fileno())
            with suppress(OSError):  # only root can keep another user as the owner
                os.chown(draft, path.stat().st_uid, path.stat().st_gid)
            shutil.copymode(path, draft)
            draft.replace(path)
    except OSError as error:
        if error.errno not in (errno.EACCES, errno.EPERM, errno.EROFS, errno.EBUSY):
            raise
        return False
    return True
