"""Reads items from JSON: lines of DynamoDB JSON and, if lenient, plain JSON, arrays and the output of a Scan."""

from __future__ import annotations

import io
import json
import re
from collections.abc import Iterator
from typing import Any, Final

import orjson

from trizone.formats.json_size import has_more_values
from trizone.formats.plain_json import ExactNumber, typed_value
from trizone.formats.rows import TOO_MANY_VALUES, FileError, FileRow, ReadOptions, Rows, is_change, row_of
from trizone.formats.streams import NOT_UTF8, is_decoded, peek_lines

LINE_LENGTH_MAX: Final = 32 << 20
"""Of a lenient record, which may have two items or much indentation."""
TOO_LONG: Final = "The record is larger than 32 MB"
SAMPLE_LINES: Final = 20

_SCAN = re.compile(r'\s*\{\s*("\w*Count"\s*:\s*\d+\s*,\s*)*"Items"\s*:\s*\[')
_ITEMS = re.compile(r'"Items"\s*:\s*\[')
_SPACE = re.compile(r"[\s,]+")
_PIECE_LENGTH: Final = 1 << 10
_HEAD_LENGTH: Final = 1 << 16
_TOKEN_LENGTH: Final = 16
"""An error this close to the end of a piece may be a word, number or escape that is cut in two."""
_SCAN_MEMBERS = {"Items", "Count", "ScannedCount", "ConsumedCapacity", "LastEvaluatedKey", "NextToken"}


_exact = json.JSONDecoder(parse_float=ExactNumber, parse_int=ExactNumber, parse_constant=ExactNumber)


def json_rows(lines: Iterator[str], options: ReadOptions) -> Rows:
    """The file's rows. Raises FileError."""
    start, lines = peek_lines(lines, SAMPLE_LINES if options.lenient else 0)
    if _is_document([line for line in start if not line.isspace()]):
        yield from _Document(lines, options).rows()
        return
    for number, line in enumerate(lines, 1):
        if _is_cut(line):
            yield FileRow(number, error=TOO_LONG)
            while _is_cut(next(lines, "")):
                pass
        else:
            yield None if line.isspace() else _row(number, line.removeprefix("\ufeff"), options)


def _is_cut(line: str) -> bool:
    return len(line) == LINE_LENGTH_MAX and not line.endswith(("\r", "\n"))


def has_too_many_values(text: str, options: ReadOptions) -> bool:
    """Whether this JSON cannot be a valid record. In DynamoDB JSON a value takes a comma and a bracket."""
    limit = 2 * options.values_max
    return len(text) > limit and has_more_values(text.encode(errors="replace"), limit)


def _is_document(start: list[str]) -> bool:
    """Whether the first lines begin an array, a Scan response, or an object of several lines. JSON lines whose first
    line is broken do not."""
    if not start or _SCAN.match(start[0]):
        return bool(start)
    whole = [line.startswith("{") and line.rstrip().endswith("}") for line in start]
    if start[1:] and all(whole[1:3]):
        return False
    first = start[0].strip()
    return first.startswith("[") or (first.startswith("{") and not first.endswith("}") and not any(whole))


def _row(line: int, text: str, options: ReadOptions) -> FileRow:
    if has_too_many_values(text, options):
        return FileRow(line, error=TOO_MANY_VALUES)
    try:
        record = orjson.loads(text)
    except orjson.JSONDecodeError as error:
        return FileRow(line, error=f"Invalid JSON: {error.msg}" if is_decoded(text) else NOT_UTF8, malformed=True)
    if not options.lenient or type(record) is not dict or is_change(record) or record.keys() == {"Item"}:
        return row_of(line, record, options)
    # A key is a scalar, so it is an object only in DynamoDB JSON.
    if all(type(record.get(name)) is dict for name in options.keys[:1] or record):
        return FileRow(line, record)
    try:
        return FileRow(line, typed_value(_exact.decode(text), tags=False)["M"])
    except RecursionError:
        return FileRow(line, error="The value is nested too deeply")


class _Document:
    """A sequence of items, arrays of items and Scan responses, in any layout. It holds about one item's text."""

    def __init__(self, lines: Iterator[str], options: ReadOptions) -> None:
        self._lines = lines
        self._text = self._line_break = ""
        self._line = 1
        self._options = options
        self._at = 0

    def rows(self) -> Rows:
        try:
            while character := self._peek():
                yield from self._array(1) if character == "[" else self._object()
        except json.JSONDecodeError as error:
            self._advance(error.pos)
            yield FileRow(
                self._line, error=f"Invalid JSON: {error.msg}; the rest of the file is skipped", malformed=True
            )
        except RecursionError:
            raise FileError("A value is nested too deeply") from None
        except _TooLargeError as error:
            yield FileRow(self._line, error=f"{error}; the rest of the file is skipped", malformed=True)

    def _object(self) -> Rows:
        try:
            value, length = self._decode()
        except _TooLargeError:  # only a Scan response may be that large, so the members before its items decide
            start = _ITEMS.search(self._ahead(_HEAD_LENGTH))
            if start is None or not _is_scan(_exact.decode(self._ahead(start.end()) + "]}")):
                raise
        else:
            start = _ITEMS.search(self._ahead(length))
            if start is None or not _is_scan(value):
                yield self._item(length)
                return
            del value
        yield from self._array(start.end())
        if self._peek() == "}":
            self._advance(1)
        else:  # skip the members after the items, as an object of their own
            self._text, self._at = "{" + self._text[self._at :], 0
            self._advance(self._decode()[1])

    def _array(self, start: int) -> Rows:
        self._advance(start)
        while self._peek() != "]":
            yield self._item(self._decode()[1])
        self._advance(1)

    def _item(self, length: int) -> FileRow:
        row = _row(self._line, self._ahead(length), self._options)
        self._advance(length)
        return row

    def _decode(self) -> tuple[Any, int]:
        """The next value and its length, from the shortest piece of text that holds it."""
        length = _PIECE_LENGTH
        while True:
            text = self._ahead(length)
            try:
                value, end = _exact.raw_decode(text)
                if end < length - _TOKEN_LENGTH or len(text) < length:  # else a number may go on
                    return value, end
            except json.JSONDecodeError as error:
                is_cut = error.pos >= length - _TOKEN_LENGTH or error.msg.startswith("Unterminated")
                if len(text) < length or not is_cut:
                    raise
            if length >= LINE_LENGTH_MAX or has_too_many_values(text, self._options):
                raise _TooLargeError(TOO_LONG if length >= LINE_LENGTH_MAX else TOO_MANY_VALUES)
            length *= 2

    def _peek(self) -> str:
        """The next character after spaces and commas; empty at the end."""
        while self._ahead(1) and (space := _SPACE.match(self._text, self._at)):
            self._advance(space.end() - self._at)
        return self._ahead(1)

    def _ahead(self, length: int) -> str:
        """The next characters; fewer only at the end. Each line break but the last becomes one LF."""
        if (missing := self._at + length - len(self._text)) > 0:
            text = io.StringIO()
            text.write(self._text[self._at :])
            missing += _HEAD_LENGTH
            while missing > 0 and (line := next(self._lines, "")):
                missing -= text.write(self._line_break + line.rstrip("\r\n"))
                self._line_break = "\n" if line.endswith(("\r", "\n")) else ""
            self._text, self._at = text.getvalue(), 0
        return self._text[self._at : self._at + length]

    def _advance(self, length: int) -> None:
        self._line += self._text.count("\n", self._at, self._at + length)
        self._at += length


class _TooLargeError(Exception):
    pass


def _is_scan(value: object) -> bool:
    return type(value) is dict and type(value.get("Items")) is list and value.keys() <= _SCAN_MEMBERS
