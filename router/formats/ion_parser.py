"""Parses text Ion with amazon.ion, and keeps harmful input from that library's C extension.

In version 0.15 the extension crashes the process at a name that is not UTF-8, and needs quadratic time for a long
integer. It also builds values of any size, keeps every symbol table, and copies a symbol for each use of its id.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterator
from typing import Any, Final

from amazon.ion import simpleion

from trizone.router.formats.ion_binary import NUMBER_TOO_LONG
from trizone.router.formats.rows import RECORD_BYTES_MAX, RECORD_TOO_LARGE, TOO_MANY_VALUES, FileError
from trizone.router.formats.streams import NOT_UTF8, is_decoded, text_of

_MODEL: Final = simpleion.IonPyValueModel
_UNDECODED: Final = re.compile("[\ud800-\udfff]")
_UNCOUNTED_BYTES: Final = 64 << 10
"""The values of a shorter record are not counted, to save the time."""
_LONG_NUMBER: Final = re.compile(r"\d\w{1000}", re.ASCII)
_STRING: Final = r""" " [^"\\]*+ (?: \\. [^"\\]*+ )* " """
_LONG_STRING: Final = r""" ''' [^'\\]*+ (?: (?: \\. | '(?!'') ) [^'\\]*+ )* ''' """
_SYMBOL: Final = r""" '(?!'') [^'\\]*+ (?: \\. [^'\\]*+ )* ' """
_TABLE_NAME: Final = rf""" (?: \$ion_symbol_table (?![\w$]) | (?= '\$ion_symbol_table' | '[^'\\]*+\\ ) {_SYMBOL} )"""
"""What may spell the annotation of a symbol table."""
_SYMBOL_ID: Final = r""" \$ 0*+ [1-9] \d*+ """
_FLAGS: Final = re.ASCII | re.DOTALL | re.VERBOSE
_SYMBOL_TABLE: Final = re.compile(rf"{_SYMBOL_ID} [^\w$] | {_TABLE_NAME} \s*+ (?: :: | / )", _FLAGS)
_TOKENS: Final = re.compile(
    rf"""(?: [^"'/{{\w$]++
      | [A-Za-z_] [\w$]*+ (?=.)
      | {_STRING}
      | \d \w{{0,999}}+ (?=\W)
      | \{{ (?=[^{{]) | \{{\{{ [\w\s+/=]*+ (?=.)
      | {_LONG_STRING}
      | {_TABLE_NAME} (?= \s*+ (?: [^:/] | :[^:] ) )
      | (?! {_TABLE_NAME} | {_SYMBOL_ID} (?![\w$]) ) (?: \$ [\w$]*+ | {_SYMBOL} ) (?=.)
      | / (?=[^/*]) | // [^\r\n]*+ (?=.) | /\* .*? \*/
    )*""",
    _FLAGS,
)
"""Punctuation, names, strings, numbers, blobs, long strings, symbols and comments. It stops at a long number, at a
symbol table or id, and at a token that may continue in the next piece of text."""
_VALUE: Final = re.compile(
    rf"""{_STRING} | {_LONG_STRING} | {_SYMBOL} | \{{\{{ [\w\s+/=]*+ | // [^\r\n]*+ | /\* .*? \*/
      | \$dynamodb_\w\w::\[ | -? \d [\w.]*+ (?: [-+] \d++ )? | [\w$]++ | [^\s,:\]}})]""",
    _FLAGS,
)
"""One match for each value, name and annotation."""


def text_values(content: io.BufferedReader, encoding: str, values_max: int) -> Iterator[Any]:
    """The top-level values. Raises FileError at a syntax error."""
    source = _CheckedText(text_of(content, encoding), values_max)
    model = _MODEL.MAY_BE_BARE | _MODEL.SYMBOL_AS_TEXT | _MODEL.STRUCT_AS_STD_DICT
    try:
        for value in simpleion.load(
            source, single_value=False, parse_eagerly=False, text_buffer_size_limit=1 << 20, value_model=model
        ):
            source.begin_record()
            yield value
    except Exception as error:  # damaged input makes the parser raise errors of many kinds
        raise source.error or FileError(f"Invalid Ion: {str(error).strip()}") from error
    if source.error:
        raise source.error


class _CheckedText:
    """Returns the text before a problem as UTF-8, and keeps the error that the parser would replace with its own."""

    def __init__(self, text: io.TextIOWrapper, values_max: int) -> None:
        self._text = text
        self._values_max = values_max
        self._piece = io.BytesIO()
        self._open_token = self._problem = ""
        self._length = self._values = 0
        self.error: Exception | None = None

    def begin_record(self) -> None:
        self._length = self._values = 0

    def read(self, count: int) -> bytes:
        try:
            data = self._read(count)
        except (FileError, OSError) as error:
            self.error = error
            return b""
        self._length += len(data)
        return data

    def _read(self, count: int) -> bytes:
        if self._length > RECORD_BYTES_MAX:
            raise FileError(RECORD_TOO_LARGE)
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
        text = self._open_token + piece
        self._open_token = _TOKENS.sub("", text, count=1)
        if self._length + len(piece) > _UNCOUNTED_BYTES:
            self._values += sum(1 for _ in _VALUE.finditer(text, 0, len(text) - len(self._open_token)))
            if self._values > self._values_max:
                raise FileError(TOO_MANY_VALUES)
        if _LONG_NUMBER.match(self._open_token):
            self._problem = NUMBER_TOO_LONG
        elif _SYMBOL_TABLE.match(self._open_token):
            self._problem = "Text Ion cannot have symbol tables or ids such as $10; write the symbols out"
        else:
            return piece
        return piece[: -len(self._open_token)]
