"""Decompresses and decodes input files as they are read."""

import io
from collections.abc import Callable, Iterator
from itertools import chain, islice
from typing import IO, Any

from isal import igzip, isal_zlib

from trizone.cluster.runtime.text_decoding import EncodingError, decoded_pieces, split_lines
from trizone.formats.rows import RECORD_BYTES_MAX, RECORD_TOO_LARGE, Compression, FileError

FRAMES_MAX = 20_000
"""The most zstd frames that one record may span. Each takes microseconds, even if it is empty."""
UNBROKEN_BYTES_MAX = 256 << 20
"""The longest run of decompressed bytes without a line break or a closing brace. Checking more could take hours."""
COMPRESSED_SUFFIXES = (".gz", ".zst", ".zstd")
STEP_BYTES = 1 << 18
"""So much is decompressed at a time while no rows are read."""
_MAGIC: dict[bytes, Compression] = {b"\x1f\x8b": "GZIP", b"\x28\xb5\x2f\xfd": "ZSTD"}


def compression_of(start: bytes) -> Compression:
    """Return the compression of a file that begins with these four bytes."""
    if start[1:4] == b"\x2a\x4d\x18" and start[0] >> 4 == 5:  # a skippable frame, as pzstd writes first
        return "ZSTD"
    return next((name for magic, name in _MAGIC.items() if start.startswith(magic)), "NONE")


class Decompressor(io.RawIOBase):
    """A stream of a file's decompressed content. Reading raises FileError if the file is damaged or truncated.

    `frames` counts zstd frames against `FRAMES_MAX`. The caller resets it after each record.
    `size` counts the decompressed bytes so far.
    """

    def __init__(self, file: IO[bytes], compression: Compression) -> None:
        self.frames = 0
        self.size = 0
        self._file = file
        self._compression = compression
        self._unread = io.BytesIO()
        self._errors: tuple[type[Exception], ...] = ()
        self._read: Callable[[int], bytes] = file.read
        if compression == "GZIP":
            self._read = igzip.GzipFile(fileobj=file, mode="rb").read1  # type: ignore[no-untyped-call]
            self._errors = (EOFError, igzip.BadGzipFile, isal_zlib.error)  # type: ignore[assignment]
        elif compression == "ZSTD":
            from compression import zstd

            self._new_frame = zstd.ZstdDecompressor
            self._frame = zstd.ZstdDecompressor()
            self._read = self._read_zstd
            self._errors = (EOFError, zstd.ZstdError)

    def _read_zstd(self, length: int, /) -> bytes:
        """Return up to `length` bytes, or none at the end of the file. Each frame needs a new decompressor."""
        data = b""
        while not data:
            if self._frame.eof:
                packed = self._frame.unused_data or self._file.read(io.DEFAULT_BUFFER_SIZE)
                if not packed:
                    break
                self._frame = self._new_frame()
                self.frames += 1
                if self.frames > FRAMES_MAX:
                    raise FileError("The record has too many ZSTD frames")
            elif not self._frame.needs_input:
                packed = b""
            elif not (packed := self._file.read(io.DEFAULT_BUFFER_SIZE)):
                raise EOFError("it ends within a frame")
            data = self._frame.decompress(packed, length)
        return data

    def unread(self, data: bytes) -> None:
        """Put these bytes before the remaining content."""
        self._unread = io.BytesIO(data)

    def readable(self) -> bool:
        """Return True, as `io.BufferedReader` requires."""
        return True

    def readinto(self, buffer: Any) -> int:
        """Fill the start of the buffer."""
        try:
            if not (data := self._unread.read(len(buffer))):
                data = self._read(len(buffer))
                self.size += len(data)
        except self._errors as error:
            raise FileError(f"The file is not valid {self._compression}: {error}") from error
        buffer[: len(data)] = data
        return len(data)


def checking_steps(file: IO[bytes], compression: Compression) -> Iterator[None]:
    """Decompress a whole file, in short steps, to verify its checksums and its end. Raises FileError.

    A checksum comes after the rows that it covers, and a flipped bit may look like a cut. So no row of a compressed
    file can be trusted before this has ended.
    """
    content = Decompressor(file, compression)
    buffer = bytearray(STEP_BYTES)
    unbroken = 0  # the bytes since the last step that had a possible end of a record
    while length := content.readinto(buffer):
        has_break = any(buffer.find(end, 0, length) >= 0 for end in b"\n\r}")
        unbroken = 0 if has_break else unbroken + length
        if unbroken > UNBROKEN_BYTES_MAX:
            raise FileError(f"A record is larger than {UNBROKEN_BYTES_MAX >> 20} MB")
        content.frames = 0
        yield
    if not file.tell():
        raise FileError(f"The file is not valid {compression}: it is empty")


def text_pieces(content: io.BufferedReader, encoding: str = "") -> Iterator[str]:
    """Return the content's text. Raises FileError, and reading it may raise EncodingError."""
    if (compression := compression_of(content.peek(4))) != "NONE":
        raise FileError(f"The file is compressed with {compression}")
    return decoded_pieces(content, encoding)


def text_lines(content: io.BufferedReader, encoding: str = "", cut_at: int = 0) -> Iterator[str]:
    """Yield the lines with their endings, which may be LF, CRLF or CR. Raises FileError and EncodingError.

    A line longer than `cut_at` comes in pieces. If `cut_at` is 0, a line over `RECORD_BYTES_MAX` is an error.
    """
    for line in split_lines(text_pieces(content, encoding), cut_at or RECORD_BYTES_MAX + 1):
        if len(line) > RECORD_BYTES_MAX and not cut_at:
            raise FileError(RECORD_TOO_LARGE)
        yield line


def peek_lines(lines: Iterator[str], count: int) -> tuple[list[str], Iterator[str]]:
    """Return the first `count` lines (fewer if they are long), and an iterator over all lines, including those.

    An error in the first lines is postponed: the iterator raises it after the lines that precede it.
    """
    start: list[str] = []

    def replay(error: Exception) -> Iterator[str]:
        yield from start
        raise error

    try:
        length = 0
        for line in islice(lines, count):
            start.append(line)
            length += len(line)
            if length > RECORD_BYTES_MAX:
                break
    except (FileError, EncodingError) as error:
        return start, replay(error)
    return start, chain(start, lines)
