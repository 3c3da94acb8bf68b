"""Parses text Ion with amazon.ion, and keeps harmful input from that library's C extension.

In version 0.15 the extension crashes the process at a name that is not UTF-8, and needs quadratic time for a long
integer. It also builds values of any size, keeps every symbol table, and copies a symbol for each use of its id. So it
sees neither tables nor ids: this module prefixes their tokens with `MARK`, which makes them ordinary symbols, and
`ion_symbols` resolves them after parsing.

The text is checked in pieces. The "open token" is the end of a piece, held back because the next piece may continue it.
"""

import io
import re
from collections.abc import Iterator
from typing import Any, Final

from amazon.ion import simpleion

from trizone.formats.ion_binary import NUMBER_TOO_LONG
from trizone.formats.ion_symbols import MARK, VERSION, MarkedSymbols, marked
from trizone.formats.rows import RECORD_BYTES_MAX, RECORD_TOO_LARGE, TOO_MANY_VALUES, FileError, NotUtf8Error
from trizone.formats.streams import is_decoded, text_of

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
_TO_MARK: Final = re.compile(
    rf"(?: {_SYMBOL_ID} | {re.escape(VERSION)} ) (?=[^\w$]) | {_TABLE_NAME} (?= \s*+ (?: :: | / ) )", _FLAGS
)


def _tokens(ids: str) -> re.Pattern[str]:
    """Return a pattern for a run of punctuation, names, strings, numbers, blobs, long strings, symbols and comments.

    It stops at a long number, a symbol table, one of `ids`, and a token that may continue in the next piece of text.
    """
    return re.compile(
        rf"""(?: [^"'/{{\w$]++
      | [A-Za-z_] [\w$]*+ (?=.)
      | {_STRING}
      | \d \w{{0,999}}+ (?=\W)
      | \{{ (?=[^{{]) | \{{\{{ [\w\s+/=]*+ (?=.)
      | {_LONG_STRING}
      | {_TABLE_NAME} (?= \s*+ (?: [^:/] | :[^:] ) )
      | (?! {_TABLE_NAME} | (?:{ids}) (?![\w$]) ) (?: \$ [\w$]*+ | {_SYMBOL} ) (?=.)
      | / (?=[^/*]) | // [^\r\n]*+ (?=.) | /\* .*? \*/
    )*""",
        _FLAGS,
    )


_TOKENS: Final = _tokens(_SYMBOL_ID)
_TOKENS_AFTER_MARK: Final = _tokens(rf"{_SYMBOL_ID} | {re.escape(VERSION)}")
"""A version resets the symbol table. Until there may be one, versions need no mark: exports have one in each line."""
_VALUE: Final = re.compile(
    rf"""{_STRING} | {_LONG_STRING} | {_SYMBOL} | \{{\{{ [\w\s+/=]*+ | // [^\r\n]*+ | /\* .*? \*/
      | \$dynamodb_\w\w::\[ | -? \d [\w.]*+ (?: [-+] \d++ )? | [\w$]++ | [^\s,:\]}})]""",
    _FLAGS,
)
"""One match for each value, name and annotation."""


def text_values(content: io.BufferedReader, encoding: str, values_max: int) -> Iterator[Any]:
    """Yield the top-level values, with `NO_VALUE` for a symbol table or version. Raises FileError at a syntax error."""
    source = _CheckedText(text_of(content, encoding), values_max)
    symbols = MarkedSymbols(values_max)
    model = _MODEL.MAY_BE_BARE | _MODEL.SYMBOL_AS_TEXT | _MODEL.STRUCT_AS_STD_DICT
    try:
        for value in simpleion.load(
            source, single_value=False, parse_eagerly=False, text_buffer_size_limit=1 << 20, value_model=model
        ):
            source.begin_record()
            yield symbols.resolved(value) if source.has_marks else value
    except FileError:
        raise
    except Exception as error:  # damaged input makes the parser raise errors of many kinds
        raise source.error or FileError(f"Invalid Ion: {str(error).strip()}") from error
    if source.error:
        raise source.error


class _CheckedText:
    """The file that amazon.ion reads: checked and marked text in UTF-8, which ends at the first problem.

    The problem is kept in `error`, because the parser would replace an exception with its own.
    """

    def __init__(self, text: io.TextIOWrapper, values_max: int) -> None:
        self._text = text
        self._values_max = values_max
        self._piece = io.BytesIO()
        self._open_token = ""
        self._problem: FileError | None = None  # raised once the text before it has been read
        self._length = 0  # the current record's bytes
        self._values = 0  # the current record's values
        self._ended = False
        self.has_marks = False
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
        while not (data := self._piece.read(count)) and not self._ended:
            if len(self._open_token) > RECORD_BYTES_MAX:
                raise FileError(RECORD_TOO_LARGE)
            # Pieces grow with an open token, because each one scans it again.
            self._piece = io.BytesIO(self._checked(count + len(self._open_token)).encode())
        if not data and self._problem:
            raise self._problem
        return data

    def _checked(self, length: int) -> str:
        """Read `length` more characters, check the limits, and return the complete tokens with their marks."""
        try:
            piece = self._text.read(length)
        except UnicodeError:
            piece = ""
            self._problem = FileError(f"The file is not valid {self._text.encoding}")
        if not is_decoded(piece):
            piece = _UNDECODED.split(piece, maxsplit=1)[0]
            self._problem = NotUtf8Error()
        self._ended = not piece or bool(self._problem)
        text = self._open_token + piece
        if self._ended:
            text += "\n"  # closes the last token, and is removed below
        parts, end = self._closed_tokens(text)
        self._open_token = text[end:]
        if self._length + len(text) > _UNCOUNTED_BYTES:
            self._values += sum(1 for _ in _VALUE.finditer(text, 0, end))
            if self._values > self._values_max:
                raise FileError(TOO_MANY_VALUES)
        marks = len(parts) // 2
        self._length -= marks * len(MARK)  # they are no part of the record
        if _LONG_NUMBER.match(self._open_token):
            self._problem = FileError(NUMBER_TOO_LONG)
            self._ended = True
        elif self._ended:
            return ("".join(parts) + self._open_token)[:-1]
        return "".join(parts)

    def _closed_tokens(self, text: str) -> tuple[list[str], int]:
        """Return the text before the open token, as unchanged and marked parts in turn, and that token's offset."""
        parts = []
        at = 0
        while True:
            plain = (_TOKENS_AFTER_MARK if self.has_marks else _TOKENS).match(text, at)
            assert plain is not None
            parts.append(plain[0])
            if not (token := _TO_MARK.match(text, plain.end())):
                return parts, plain.end()
            parts.append(marked(token[0]))
            at = token.end()
            self.has_marks = True
