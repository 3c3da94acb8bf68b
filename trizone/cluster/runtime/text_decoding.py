"""Turns the bytes of users' files into text. `decoded_pieces` is the only decoder, and it never guesses.

This module also runs in a project's own Python 3.10, which gets webencodings from `testing/redirect/outside.py`.
"""

from __future__ import annotations

import codecs
import errno
import io
import os
from collections.abc import Iterator
from functools import partial
from typing import IO, Final

FILE_BYTES_MAX: Final = 4 << 20
PIECE_BYTES: Final = 16 << 10


class TextError(ValueError):
    """A file cannot be decoded or parsed. The message names the line."""


class EncodingError(TextError):
    """A line has bytes that are not valid in the file's encoding."""

    def __init__(self, line: int, encoding: str) -> None:
        super().__init__(f"line {line} is not {encoding}; save the file as UTF-8")
        self.line = line
        self.encoding = encoding


def read_limited(source: str | os.PathLike[str] | IO[bytes], limit: int = FILE_BYTES_MAX) -> bytes:
    """Return the content of a path or an open file. Raises OSError, also if it has more than `limit` bytes."""
    if isinstance(source, str | os.PathLike):
        with open(source, "rb") as file:
            return read_limited(file, limit)
    if len(content := source.read(limit + 1)) > limit:
        raise OSError(errno.EFBIG, f"it is larger than {limit >> 20} MB", getattr(source, "name", None))
    return content


def decoded_pieces(file: io.BufferedIOBase, encoding: str = "") -> Iterator[str]:
    """Yield a file's text as it arrives. At invalid bytes, yield the text before them and raise EncodingError.

    A byte order mark of UTF-8 or UTF-16 decides the encoding, and is dropped. Otherwise it is `encoding`, or UTF-8.
    """
    import webencodings

    # Python's names, not the web's labels: those lack utf-16-le, and take latin1 and ascii for Windows-1252.
    codec = codecs.lookup(encoding or "utf-8")
    decoder = webencodings.IncrementalDecoder(webencodings.Encoding(encoding or "utf-8", codec), errors="strict")
    line, last = 1, ""
    is_valid, is_final = True, False
    while is_valid and not is_final:
        data = file.read1(PIECE_BYTES)
        is_final = not data
        if not last and data.startswith(codecs.BOM_UTF32_LE):  # which begins like the mark of UTF-16
            raise EncodingError(1, "UTF-8 or UTF-16")
        try:
            text = decoder.decode(data, is_final)
        except UnicodeError as error:
            valid = error.object[: error.start] if isinstance(error, UnicodeDecodeError) else b""
            text, is_valid = decoder.encoding.codec_info.decode(valid, "ignore")[0], False
        if text:
            line += text.count("\n")
            if "\r" in text or last == "\r":
                line += text.count("\r") - (last + text).count("\r\n")
            last = text[-1]
            yield text
    if not is_valid:
        raise EncodingError(line, decoder.encoding.name.upper())


def decode_text(content: bytes) -> str:
    """Return a whole file's text, with Unix line ends. Raises EncodingError."""
    return "".join(decoded_pieces(io.BytesIO(content))).replace("\r\n", "\n")


def split_lines(pieces: Iterator[str], length_max: int) -> Iterator[str]:
    """Yield the lines with their endings, which may be LF, CRLF or CR. A line over `length_max` comes in parts."""
    rest = ""  # the last line, while the next piece may continue it
    try:
        for piece in pieces:
            has_end = rest.endswith("\r") or "\n" in piece or "\r" in piece
            rest += piece
            if has_end or len(rest) > length_max:
                lines = list(iter(partial(io.StringIO(rest, newline="").readline, length_max), ""))
                rest = "" if rest.endswith("\n") else lines.pop()
                yield from lines
    except EncodingError:
        if rest.endswith("\r"):
            yield rest
        raise
    if rest:
        yield rest


def searchable(content: bytes) -> bytes:
    """Return bytes in which to look for ASCII words or magic numbers, also if the content is binary or cut off.

    Content without a byte order mark is unchanged. The result serves to recognise a file, never to read its values.
    """
    import webencodings

    unchanged = webencodings.Encoding("latin-1", codecs.lookup("latin-1"))
    text: str = webencodings.decode(content, unchanged)[0]
    return text.encode("latin-1", "replace")


def is_utf16(start: bytes) -> bool:
    """Return whether the byte order mark in these first bytes makes a file UTF-16."""
    import webencodings

    return webencodings.decode(start[:2], webencodings.UTF8)[1] is not webencodings.UTF8
