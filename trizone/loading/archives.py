"""Unpacks a zip or tar archive, such as dynamodump's, so that it can be imported as a folder."""

from __future__ import annotations

import lzma
import re
import shutil
import tarfile
import tempfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path, PurePosixPath
from typing import IO, Final

from trizone.errors import CommandError

ARCHIVE: Final = re.compile(r".+\.(zip|tgz|tbz2|tar(\.(gz|bz2|xz))?)", re.IGNORECASE)
FILES_MAX: Final = 100_000
UNPACKED_BYTES_MAX: Final = 4 << 30

_DAMAGE: Final = (tarfile.TarError, zipfile.BadZipFile, zlib.error, lzma.LZMAError, EOFError, RuntimeError, ValueError)


@contextmanager
def unpacked(path: Path, warn: Callable[[str], None]) -> Iterator[Path]:
    """Yield a temporary folder with an archive's regular files, or any other path as it is.

    Raises CommandError and OSError.
    """
    if not ARCHIVE.fullmatch(path.name) or not path.is_file() or not _is_archive(path):
        yield path
        return
    with tempfile.TemporaryDirectory(prefix="trizone-import-") as parent:
        folder = Path(parent, path.name.partition(".")[0] or "archive")
        folder.mkdir()
        try:
            _unpack(path, folder, warn)
        except _DAMAGE as error:
            raise CommandError(f"The archive {path} cannot be unpacked: {str(error)[:200]}.") from None
        yield folder


def _is_archive(path: Path) -> bool:
    try:
        return zipfile.is_zipfile(path) or tarfile.is_tarfile(path)
    except _DAMAGE:
        return True


def _unpack(path: Path, folder: Path, warn: Callable[[str], None]) -> None:
    room = min(UNPACKED_BYTES_MAX, shutil.disk_usage(folder).free // 2)
    limit = f"it has more than {FILES_MAX:,} files or {room >> 20:,} MB, so unpack it yourself"
    for count, (name, size, opened) in enumerate(_members(path, warn)):
        if (room := room - size) < 0 or count >= FILES_MAX:
            raise ValueError(limit)
        parts = [part for part in PurePosixPath(name.replace("\\", "/")).parts if part.strip("/") not in ("", "..")]
        if parts and opened and (source := opened()):
            (target := folder.joinpath(*parts)).parent.mkdir(parents=True, exist_ok=True)
            with source, target.open("wb") as file:
                shutil.copyfileobj(source, file)


def _members(
    path: Path, warn: Callable[[str], None]
) -> Iterator[tuple[str, int, Callable[[], IO[bytes] | None] | None]]:
    """Yield each member's name, its size and, for a regular file, a function that opens it."""
    if path.suffix.lower() == ".zip":
        with zipfile.ZipFile(path) as archive:
            for entry in archive.infolist():
                yield entry.filename, entry.file_size, None if entry.is_dir() else partial(archive.open, entry)
    else:
        with tarfile.open(path) as tar:
            for member in tar:
                if member.issym() or member.islnk():
                    warn(f"{path}/{member.name}: skipped, because it is a link; to import it, unpack the archive")
                yield member.name, member.size, partial(tar.extractfile, member) if member.isfile() else None
