"""Parses Ion with amazon.ion, and keeps harmful input from that library's C extension.

In version 0.15 the extension crashes the process at a name that is not UTF-8, and needs quadratic time for a long
integer. So text is checked for both first, and binary Ion goes to the library's slower Python parser.
"""

from __future__ import annotations

import io
import re
from collections.abc import Callable, Iterator
from typing import Any, Final, NoReturn

from amazon.ion import simpleion

from trizone.router.formats.rows import RECORD_BYTES_MAX, RECORD_TOO_LARGE, FileError
from trizone.router.formats.streams import NOT_UTF8, is_decoded, text_of

_BINARY: Final = b"\xe0\x01\x00\xea"
_MODEL: Final = simpleion.IonPyValueModel
_UNDECODED: Final = re.compile("[\ud800-\udfff]")
_LONG_NUMBER: Final = re.compile(r"\d\w{1000}", re.ASCII)
_TOKENS: Final = re.compile(
    r"""(?: [^"'/{\w$]++
      | [A-Za-z_$] [\w$]*+ (?=.)
      | " [^"\\]*+ (?: \\. [^"\\]*+ )* "
      | \d \w{0,999}+ (?=\W)
      | \{ (?=[^{]) | \{\{ [\w\s+/=]*+ (?=.)
      | ''' [^'\\]*+ (?: (?: \\. | '(?!'') ) [^'\\]*+ )* '''
      | '(?!'') [^'\\]*+ (?: \\. [^'\\]*+ )* ' (?=.)
      | / (?=[^/*]) | // [^\r\n]*+ (?=.) | /\* .*? \*/
    )*""",
    re.ASCII | re.DOTALL | re.VERBOSE,
)
"""Punctuation, names, strings, numbers, blobs, long strings, symbols and comments. It stops at a long number, and at a
token that may continue in the next piece of text."""


def ion_values(content: io.BufferedReader, encoding: str) -> Iterator[Any]:
    """The top-level values. Raises FileError at a syntax error."""
    binary = content.peek(len(_BINARY)).startswith(_BINARY)
    source = _Source(content.read if binary else _CheckedText(text_of(content, encoding)).read)
    try:
        for value in _binary_values(source) if binary else _text_values(source):
            source.length = 0
            yield value
    except Exception as error:  # damaged input makes the parsers raise errors of many kinds
        raise source.error or FileError(f"Invalid Ion: {str(error).strip()}") from error
    if source.error:
        raise source.error


def _text_values(source: _Source) -> Any:
    model = _MODEL.MAY_BE_BARE | _MODEL.SYMBOL_AS_TEXT | _MODEL.STRUCT_AS_STD_DICT
    return simpleion.load(
        source, single_value=False, parse_eagerly=False, text_buffer_size_limit=1 << 20, value_model=model
    )


def _binary_values(source: _Source) -> Any:
    return simpleion.load_python(source, _NoSharedSymbols(), single_value=False, parse_eagerly=False)


class _NoSharedSymbols:
    """The default catalog would allocate as many placeholders as the file asks for."""

    def resolve(self, name: str, *_: object) -> NoReturn:
        raise FileError(f"The shared symbol table {name!r} is unknown")


class _Source:
    """Bounds the length of a value, and keeps the error that the parser would replace with its own."""

    def __init__(self, read: Callable[[int], bytes]) -> None:
        self._read = read
        self._unread = b""
        self.length = 0
        self.error: Exception | None = None

    def read(self, count: int) -> bytes:
        try:
            if self.length > RECORD_BYTES_MAX:
                raise FileError(RECORD_TOO_LARGE)
            data, self._unread = self._unread or self._read(count), b""
        except (FileError, OSError) as error:
            self.error = error
            return b""
        self.length += len(data)
        return data

    def tell(self) -> int:
        return 0

    def seek(self, _: int) -> None:
        """The Python parser goes back once, after it has read the version marker."""
        self._unread = _BINARY


class _CheckedText:
    """Returns the text before a problem as UTF-8, and then raises FileError."""

    def __init__(self, text: io.TextIOWrapper) -> None:
        self._text = text
        self._piece = io.BytesIO()
        self._open_token = self._problem = ""

    def read(self, count: int) -> bytes:
        data = self._piece.read(count)
        if not data and not self._problem:  # pieces grow with an open token, because each one scans it again
            self._piece = io.BytesIO(self._checked(count + len(self._open_token)).encode())
            data = self._piece.read(count)
        if not data and self._problem:
            raise FileError(self._problem)
        return data

    def _checked(self, length: int) -> str:
        try:
            piece = self._text.read(length)
        except UnicodeError:
            piece, self._problem = "", f"The file is not valid {self._text.encoding}"
        if not is_decoded(piece):
            piece, self._problem = _UNDECODED.split(piece, maxsplit=1)[0], NOT_UTF8
        self._open_token = _TOKENS.sub("", self._open_token + piece, count=1)
        if _LONG_NUMBER.match(self._open_token):
            piece, self._problem = piece[: -len(self._open_token)], "A number has more than 1,000 digits"
        return piece
