"""Reads and decodes text files of a limited size. It is the part of `text_files` that runs on Python 3.10."""

from __future__ import annotations

import codecs
import errno
import os
from typing import IO, Final

FILE_BYTES_MAX: Final = 4 << 20


class TextError(ValueError):
    """A file cannot be decoded or parsed. The message names the line."""


def read_limited(source: str | os.PathLike[str] | IO[bytes], limit: int = FILE_BYTES_MAX) -> bytes:
    """Return the content of a path or an open file. Raises OSError, also if it has more than `limit` bytes."""
    if isinstance(source, str | os.PathLike):
        with open(source, "rb") as file:
            return read_limited(file, limit)
    if len(content := source.read(limit + 1)) > limit:
        raise OSError(errno.EFBIG, f"it is larger than {limit >> 20} MB", getattr(source, "name", None))
    return content


def decode_text(content: bytes) -> str:
    """The text without a byte order mark and with Unix line ends. Raises TextError.

    Windows PowerShell writes UTF-16 with a byte order mark when output is redirected; everything else must be UTF-8.
    """
    encoding = "UTF-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "UTF-8"
    try:
        return content.decode(encoding).removeprefix("\ufeff").replace("\r\n", "\n")
    except UnicodeDecodeError as error:
        line = content[: error.start].decode(encoding, "replace").count("\n") + 1
        raise TextError(f"line {line} is not {encoding}") from None
