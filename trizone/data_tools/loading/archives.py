"""Unpacks a zip or tar archive, such as dynamodump's, so that it can be imported as a folder.

The whole archive is unpacked and verified before any of its files is read.
"""

import io
import re
import shutil
import tarfile
import tempfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import chain
from pathlib import Path, PurePosixPath
from typing import IO, Any, Final, cast

from trizone.cluster.runtime.file_kinds import is_file
from trizone.data_tools.loading.reading import start_of
from trizone.errors import CommandError
from trizone.formats.rows import FileError
from trizone.formats.signatures import is_text
from trizone.formats.streams import Decompressor, compression_of
from trizone.formats.zip_files import MEMBERS_MAX, CheckedZip

try:
    from lzma import LZMAError
except ImportError:  # CPython may be built without lzma and bz2, so only an archive that needs one imports it
    LZMAError = OSError  # type: ignore[assignment, misc]

ARCHIVE: Final = re.compile(r".+\.(zip|tgz|tbz2|tar(\.(gz|bz2|xz))?)", re.IGNORECASE)
UNPACKED_BYTES_MAX: Final = 4 << 30
FOLDER_DEPTH_MAX: Final = 100
HEADER_BYTES_MAX: Final = 1 << 20
"""The limit on the header of one tar member, with its long name and extended attributes."""
HEADERS_BYTES_MAX: Final = 16 << 20
"""The limit on the headers of all members together, beyond the `_USUAL_HEADER_BYTES` of each."""
GLOBAL_ATTRIBUTES_MAX: Final = 100
"""The limit on a tar archive's global attributes. `tarfile` copies them for each member."""
PADDING_BYTES_MAX: Final = 64 << 20

_USUAL_HEADER_BYTES: Final = 4 << 10
_PIECE_BYTES: Final = 1 << 20
_DAMAGE: Final = (
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    LZMAError,
    ModuleNotFoundError,
    FileError,
    EOFError,
    OSError,
    RuntimeError,
    ValueError,
    LookupError,
    OverflowError,
    MemoryError,
)
"""The exceptions that a damaged archive may cause."""

type _Member = tuple[str, int, Iterator[bytes] | None]
"""A name, a size and, for a regular file, the pieces of its content."""


@contextmanager
def unpacked(path: Path, warn: Callable[[str], None]) -> Iterator[Path]:
    """Yield a temporary folder with an archive's regular files, or any other path as it is.

    Raises CommandError and OSError.
    """
    if not ARCHIVE.fullmatch(path.name) or not is_file(path) or is_text(start_of(path)):
        yield path
        return
    with tempfile.TemporaryDirectory(prefix="trizone-import-") as parent:
        folder = Path(parent, path.name.partition(".")[0] or "archive")
        folder.mkdir()
        try:
            with path.open("rb") as file:
                is_zip = path.suffix.lower() == ".zip" or file.peek(4).startswith(b"PK\x03\x04")
                _unpack(_zip_members(file) if is_zip else _tar_members(file, warn), folder)
        except tarfile.ReadError:  # bzip2 returns a damaged block's bytes before it compares the checksum
            raise CommandError(f"The archive {path} cannot be unpacked: it is damaged, or no tar archive.") from None
        except _DAMAGE as error:
            raise CommandError(f"The archive {path} cannot be unpacked: {_cause(error)[:200]}.") from None
        yield folder


def _cause(error: Exception) -> str:
    if isinstance(error, MemoryError):
        return "it needs too much memory"
    if isinstance(error, ModuleNotFoundError):
        return f"this Python was built without {str(error.name).lstrip('_')}, so unpack it yourself"
    if isinstance(error, OSError):
        return error.strerror or "it is damaged"  # bzip2 reports damage as an OSError without a number
    return str(error)


def _unpack(members: Iterator[_Member], folder: Path) -> None:
    """Write the regular files below `folder`, which no name can escape. Raises ValueError beyond a limit."""
    room = min(UNPACKED_BYTES_MAX, shutil.disk_usage(folder).free // 2)
    limit = f"it has more than {MEMBERS_MAX:,} files or {room >> 20:,} MB, so unpack it yourself"
    for count, (name, size, content) in enumerate(members):
        room -= size
        if room < 0 or count >= MEMBERS_MAX:
            raise ValueError(limit)
        parts = [part for part in PurePosixPath(name.replace("\\", "/")).parts if part.strip("/") not in ("", "..")]
        if len(parts) > FOLDER_DEPTH_MAX:
            raise ValueError(f"its folders are nested more than {FOLDER_DEPTH_MAX} deep")
        if parts and content:
            target = folder.joinpath(*parts)
            target.parent.mkdir(parents=True, exist_ok=True)
            with target.open("wb") as file:
                file.writelines(content)


def _zip_members(file: IO[bytes]) -> Iterator[_Member]:
    with CheckedZip(file) as archive:
        for entry in archive.infolist():
            archive.open(entry).close()  # verifies the header: a folder may be a file with a damaged name
            yield entry.filename, entry.file_size, None if entry.is_dir() else archive.pieces(entry)


def _tar_members(file: io.BufferedReader, warn: Callable[[str], None]) -> Iterator[_Member]:
    """Yield the members of a tar archive in bounded memory, and then verify its end."""
    stream = _TarStream(_decompressed(file))
    spare = HEADERS_BYTES_MAX
    with tarfile.open(fileobj=cast("IO[bytes]", stream), mode="r:") as tar:
        while member := tar.next():
            header_bytes = HEADER_BYTES_MAX - stream.allowance
            spare += _USUAL_HEADER_BYTES - header_bytes
            if spare < 0 or len(tar.pax_headers) > GLOBAL_ATTRIBUTES_MAX:
                raise ValueError("its headers have too many attributes, so unpack it yourself")
            if member.size < 0:
                raise ValueError("a header is damaged")
            if member.issym() or member.islnk():
                warn(f"{file.name}/{member.name}: skipped, because it is a link; to import it, unpack the archive")
            stream.allowance = member.size + tarfile.BLOCKSIZE
            content = tar.extractfile(member) if member.isfile() else None
            yield member.name, member.size, iter(partial(content.read, _PIECE_BYTES), b"") if content else None
            stream.seek(tar.offset)
            stream.allowance = HEADER_BYTES_MAX
            # `tarfile` would otherwise keep every header in memory.
            tar.members.clear()  # type: ignore[attr-defined]
    stream.check_end()


def _decompressed(file: io.BufferedReader) -> io.BufferedIOBase:
    """Return a reader of the file's content. Its first bytes decide how it is decompressed."""
    start = file.peek(10)
    if re.match(rb"BZh[1-9]1AY", start):
        import bz2

        return bz2.BZ2File(file)
    if start.startswith(b"\xfd7zXZ\0"):
        return io.BufferedReader(_XzStreams(file))
    if start.startswith(b"]\0\0\x80"):  # the older .lzma format
        import lzma

        return lzma.LZMAFile(file)
    return io.BufferedReader(Decompressor(file, compression_of(start)))


class _XzStreams(io.RawIOBase):
    """An xz reader that accepts zeros after each stream. bsdtar writes them, and `LZMAFile` reports truncation."""

    def __init__(self, file: IO[bytes]) -> None:
        import lzma

        self._file = file
        self._new_stream = partial(lzma.LZMADecompressor, lzma.FORMAT_XZ)
        self._stream = self._new_stream()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = b""
        while not data:
            if self._stream.eof:
                pieces = chain([self._stream.unused_data], iter(partial(self._file.read, _PIECE_BYTES), b""))
                unpadded = (piece.lstrip(b"\0") for piece in pieces)
                packed = next(filter(None, unpadded), b"")
                if not packed:  # no further stream follows
                    break
                self._stream = self._new_stream()
            elif not self._stream.needs_input:
                packed = b""
            elif not (packed := self._file.read(io.DEFAULT_BUFFER_SIZE)):
                raise EOFError("it is cut off")
            data = self._stream.decompress(packed, len(buffer))
        buffer[: len(data)] = data
        return len(data)


class _TarStream:
    """The file that `tarfile` reads. It moves only forward, and by at most `allowance` bytes.

    `tarfile` reads a header of any size into memory. It also takes a damaged or missing header for the archive's end,
    and stops before the checksum of a compressed archive.
    """

    def __init__(self, content: io.BufferedIOBase) -> None:
        self.allowance = HEADER_BYTES_MAX
        self._content = content
        self._position = 0
        self._last = b""

    def tell(self) -> int:
        return self._position

    def seekable(self) -> bool:
        return True

    def seek(self, position: int) -> None:
        while self._position != position:
            self.read(min(position - self._position, _PIECE_BYTES))

    def read(self, size: int) -> bytes:
        if not 0 <= size <= self.allowance:
            raise ValueError(f"a header is damaged, or larger than {HEADER_BYTES_MAX >> 20} MB")
        self._last = self._content.read(size)
        if len(self._last) < size:
            raise EOFError("it is cut off, or no tar archive")
        self.allowance -= size
        self._position += size
        return self._last

    def check_end(self) -> None:
        """Raise unless `tarfile` has stopped at the end marker, two blocks of zeros, and only zeros follow it."""
        if self._last != bytes(tarfile.BLOCKSIZE) or any(self.read(tarfile.BLOCKSIZE)):
            raise ValueError("a header is damaged")
        length = 0
        while piece := self._content.read(_PIECE_BYTES):
            length += len(piece)
            if piece.strip(b"\0") or length > PADDING_BYTES_MAX:
                raise ValueError("it goes on after its end marker, so it is damaged or several archives in one")
