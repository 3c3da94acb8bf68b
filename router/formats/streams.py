"""Decompresses and decodes input files as they are read."""

from __future__ import annotations

import codecs
import io
import sys
from collections.abc import Iterator
from itertools import chain, islice
from typing import IO, Any

from isal import igzip, isal_zlib

from trizone.router.formats.rows import RECORD_BYTES_MAX, RECORD_TOO_LARGE, Compression, FileError

NOT_UTF8 = "The text is not valid UTF-8"
_MAGIC: dict[bytes, Compression] = {b"\x1f\x8b": "GZIP", b"\x28\xb5\x2f\xfd": "ZSTD"}


def compression_of(start: bytes) -> Compression:
    """The compression of a file that begins with these four bytes."""
    return next((name for magic, name in _MAGIC.items() if start.startswith(magic)), "NONE")


def decompressed(file: IO[bytes], compression: Compression) -> io.BufferedReader:
    """The file's content. Reading raises FileError if it is damaged or truncated."""
    return io.BufferedReader(_Decompressor(file, compression))


class _Decompressor(io.RawIOBase):
    def __init__(self, file: IO[bytes], compression: Compression) -> None:
        self._compression = compression
        self._errors: tuple[type[Exception], ...] = ()
        self._read = file.read
        if compression == "GZIP":
            self._read = igzip.GzipFile(fileobj=file, mode="rb").read1  # type: ignore[no-untyped-call]
            self._errors = (EOFError, igzip.BadGzipFile, isal_zlib.error)  # type: ignore[assignment]
        elif compression == "ZSTD":
            if sys.version_info >= (3, 14):
                from compression import zstd
            else:
                from backports import zstd
            self._read = zstd.ZstdFile(file).read1
            self._errors = (EOFError, zstd.ZstdError)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        try:
            data = self._read(len(buffer))
        except self._errors as error:
            raise FileError(f"The file is not valid {self._compression}: {error}") from error
        buffer[: len(data)] = data
        return len(data)


def text_of(content: io.BufferedReader, encoding: str = "") -> io.TextIOWrapper:
    """The decoded content. Raises FileError, and reading it may raise UnicodeError.

    A byte order mark overrides `encoding`. Invalid bytes become surrogates, so that they spoil only their own row.
    """
    start = content.peek(4)
    if (compression := compression_of(start)) != "NONE":
        raise FileError(f"The file is compressed with {compression}")
    if start.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        encoding = "utf-32" if start.startswith(codecs.BOM_UTF32_LE) else "utf-16"
    elif start.startswith(codecs.BOM_UTF8) or not encoding:
        encoding = "utf-8-sig"
    return io.TextIOWrapper(content, encoding, errors="surrogateescape", newline="")


def text_lines(content: io.BufferedReader, encoding: str = "", length_max: int = RECORD_BYTES_MAX) -> Iterator[str]:
    """The lines of `text_of` with their endings, which may be LF, CRLF or CR. Raises FileError."""
    text = text_of(content, encoding)
    try:
        while line := text.readline(length_max + 1):
            if len(line) > length_max:
                raise FileError(RECORD_TOO_LARGE)
            yield line
    except UnicodeError as error:
        raise FileError(f"The file is not valid {text.encoding}") from error


def peek_lines(lines: Iterator[str], count: int) -> tuple[list[str], Iterator[str]]:
    """The first lines, and all lines. A FileError is raised only after the lines before it."""
    start: list[str] = []

    def replay(error: FileError) -> Iterator[str]:
        yield from start
        raise error

    try:
        start.extend(islice(lines, count))
    except FileError as error:
        return start, replay(error)
    return start, chain(start, lines)


def is_decoded(text: str) -> bool:
    """Whether text from `text_lines` had no invalid bytes."""
    return text.isascii() or text.encode(errors="replace").decode() == text
