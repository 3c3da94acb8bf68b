"""A streaming JSON reader for import files of any size and layout. It buffers about one record's text.

It finds where each value begins and ends, and leaves decoding to the caller.
"""

import io
import json
import re
from collections.abc import Iterator
from typing import Final

from trizone.cluster.runtime.text_decoding import EncodingError
from trizone.formats.json_size import has_too_many_values
from trizone.formats.rows import RECORD_BYTES_MAX, TOO_MANY_VALUES, ReadOptions

LINE_LENGTH_MAX: Final = 32 << 20
"""The longest record under `ReadOptions.lenient`. A record may have two items or much indentation."""
TOO_LONG: Final = "The record is larger than 32 MB"
HEAD_LENGTH: Final = 1 << 16
"""How many characters are read ahead. A value within this length is handled in one piece."""

type Outline = dict[str, str]
"""The names of an object's members, each with the start of its value's text."""

_SPACE: Final = re.compile(r"[\s,\ufeff]+")
_NAME: Final = re.compile(r'[\s,]*+("(?:[^"\\]++|\\.)*+")\s*+:\s*+')
_FIRST_LENGTH: Final = 1 << 10
"""How many characters of a value are examined at first, and are kept in an outline."""
_TOKEN_LENGTH: Final = 16
"""An error this close to the end of a piece may be a word, number or escape that is cut in two."""
_measure: Final = json.JSONDecoder(object_pairs_hook=len, parse_int=len, parse_float=len).raw_decode
"""Returns (value, end offset). To save memory, `len` replaces objects and numbers; strings are decoded as usual."""


class TooLargeError(Exception):
    """The next value is too long, or has too many values inside it, to be one record of an import."""


class JsonText:
    """A cursor in JSON text that arrives in pieces. Commas count as whitespace.

    The methods raise JSONDecodeError, whose position is relative to the cursor. Invalid bytes end the text,
    and `encoding_error` keeps their error, so that reading ahead loses none of the records before them.
    """

    def __init__(self, pieces: Iterator[str], options: ReadOptions, line: int = 1) -> None:
        self.line = line
        self.encoding_error: EncodingError | None = None
        self._pieces = pieces
        self._text = self._line_break = ""  # the buffered text, and the line break that `_more` holds back
        self._options = options
        self._at = 0  # the cursor, as an offset in `_text`

    def peek(self) -> str:
        """Move to the next value or bracket, and return its first character; empty at the end."""
        while self.ahead(1) and (space := _SPACE.match(self._text, self._at)):
            self.advance(space.end() - self._at)
        return self.ahead(1)

    def value(self) -> str:
        """Consume the next value, and return its text. Raises TooLargeError."""
        self.peek()
        if not (length := self.measure(LINE_LENGTH_MAX)):
            raise TooLargeError(TOO_LONG)
        text = self.ahead(length)
        self.advance(length)
        return text

    def skip(self) -> None:
        """Pass over the next value, which may have any size."""
        first = self.peek()
        if first in ("[", "{") and not self.measure(HEAD_LENGTH):
            children = self.elements() if first == "[" else self.members()
            for _ in children:
                self.skip()
        else:
            self.value()

    def elements(self) -> Iterator[None]:
        """Yield at each element of the next array. The caller must consume it. null counts as an empty array."""
        return self._inside("[]")

    def members(self) -> Iterator[str]:
        """Yield the name of each member of the next object. The caller must consume the member's value."""
        for _ in self._inside("{}"):
            if self.peek() != '"':
                raise json.JSONDecodeError("Expecting a name in double quotes", "", 0)
            name = json.loads(self.value())
            if self.peek() != ":":
                raise json.JSONDecodeError("Expecting ':' delimiter", "", 0)
            self.advance(1)
            self.peek()
            yield name

    def outline(self) -> Outline:
        """Return the outline of the next object, without moving.

        If the object is malformed or larger than any item, the outline has only its first members.
        """
        try:
            length = self.measure(RECORD_BYTES_MAX)
        except json.JSONDecodeError, TooLargeError:
            length = 0
        return outline_of(self.ahead(length or HEAD_LENGTH))

    def measure(self, length_max: int) -> int:
        """Return the length of the next value, or 0 if it exceeds `length_max`. Raises TooLargeError."""
        # Parse a window of text, and double it until the value fits. Text shorter than the window is the file's end.
        length = _FIRST_LENGTH
        while True:
            text = self.ahead(length)
            try:
                end = _measure(text)[1]
                if end < length - _TOKEN_LENGTH or len(text) < length:  # else a number may go on
                    return end
            except json.JSONDecodeError as error:
                is_cut = error.pos >= length - _TOKEN_LENGTH or error.msg.startswith("Unterminated")
                if len(text) < length or not is_cut:
                    raise
            if length >= length_max:
                return 0
            if has_too_many_values(text, self._options):
                raise TooLargeError(TOO_MANY_VALUES)
            length *= 2

    def ahead(self, length: int) -> str:
        """Return the next `length` characters, or fewer at the end. Each line break but the last becomes one LF."""
        missing = self._at + length - len(self._text)
        if missing > 0:
            parts = [self._text[self._at :]]
            while missing > -HEAD_LENGTH and (text := self._more()):  # read `HEAD_LENGTH` beyond what is needed
                parts.append(text)
                missing -= len(text)
            if parts[1:]:  # more text was read
                self._text, self._at = "".join(parts), 0
        return self._text[self._at : self._at + length]

    def advance(self, length: int) -> None:
        """Move the cursor forward by `length` characters."""
        self.line += self._text.count("\n", self._at, self._at + length)
        self._at += length

    def _more(self) -> str:
        """Read about `HEAD_LENGTH` more characters. A line break is held back until text follows it."""
        text = io.StringIO()
        missing = HEAD_LENGTH
        try:
            while missing > 0 and (piece := next(self._pieces, "")):
                missing -= text.write(self._line_break + piece.rstrip("\r\n"))
                self._line_break = "\n" if piece.endswith(("\r", "\n")) else ""
        except EncodingError as error:
            self.encoding_error = error
        return text.getvalue()

    def _inside(self, brackets: str) -> Iterator[None]:
        """Consume a pair of brackets, and yield at each entry between them. null counts as empty."""
        if self.peek() != brackets[0]:
            if self.ahead(4) != "null":
                raise json.JSONDecodeError(f"Expecting {brackets[0]!r}", "", 0)
            self.advance(4)
            return
        self.advance(1)
        while (character := self.peek()) != brackets[1]:
            if not character:
                raise json.JSONDecodeError(f"The file ends before {brackets[1]!r}", "", 0)
            yield
        self.advance(1)


def outline_of(text: str) -> Outline:
    """Return the outline of the object that begins the text, up to a member that is malformed, cut off or too deep."""
    outline = {}
    at = 1  # after the opening brace
    try:
        while name := _NAME.match(text, at):
            outline[json.loads(name[1])] = text[name.end() : name.end() + _FIRST_LENGTH]
            at = _measure(text, name.end())[1]
    except json.JSONDecodeError, RecursionError:
        pass
    return outline


def string_at(start: str) -> str:
    """Decode the string that begins a value of an `Outline`. Return "" for any other type."""
    try:
        return str(_measure(start)[0]) if start.startswith('"') else ""
    except json.JSONDecodeError:
        return ""
