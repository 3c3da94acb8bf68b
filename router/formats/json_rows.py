"""Reads items from JSON: lines of DynamoDB JSON and, if lenient, plain JSON, arrays and the output of a Scan."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Final

import orjson

from trizone.router.formats.plain_json import ExactNumber, typed_value
from trizone.router.formats.rows import FileError, FileRow, ReadOptions, Rows, is_change, row_of
from trizone.router.formats.streams import NOT_UTF8, is_decoded, peek_lines

DOCUMENT_LENGTH_MAX: Final = 256 << 20
"""A file that is not in lines is held in memory."""

SAMPLE_LINES: Final = 20

_SCAN = re.compile(r'\s*\{\s*("\w*Count"\s*:\s*\d+\s*,\s*)*"Items"\s*:\s*\[')
_ITEMS = re.compile(r'"Items"\s*:\s*\[')
_SPACE = re.compile(r"[\s,]*")
_SCAN_MEMBERS = {"Items", "Count", "ScannedCount", "ConsumedCapacity", "LastEvaluatedKey", "NextToken"}


_exact = json.JSONDecoder(parse_float=ExactNumber, parse_int=ExactNumber, parse_constant=ExactNumber)


def json_rows(lines: Iterator[str], options: ReadOptions) -> Rows:
    """The file's rows. Raises FileError."""
    start, lines = peek_lines(lines, SAMPLE_LINES if options.lenient else 0)
    if _is_document([line for line in start if not line.isspace()]):
        yield from _Document(_joined(lines), options).rows()
        return
    for number, line in enumerate(lines, 1):
        yield None if line.isspace() else _row(number, line.removeprefix("\ufeff"), options)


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


def _joined(lines: Iterator[str]) -> str:
    kept, length = [], 0
    for line in lines:
        kept.append(line.rstrip("\r\n"))
        if (length := length + len(line)) > DOCUMENT_LENGTH_MAX:
            raise FileError("A JSON file of more than 256 MB needs one item per line")
    return "\n".join(kept)


class _Document:
    """A sequence of items, arrays of items and Scan responses, in any layout."""

    def __init__(self, text: str, options: ReadOptions) -> None:
        self._text = text
        self._line = 1
        self._options = options
        self._at = 0

    def rows(self) -> Rows:
        try:
            while character := self._peek():
                yield from self._array(self._at + 1) if character == "[" else self._object()
        except json.JSONDecodeError as error:
            self._advance(error.pos)
            yield FileRow(
                self._line, error=f"Invalid JSON: {error.msg}; the rest of the file is skipped", malformed=True
            )
        except RecursionError:
            raise FileError("A value is nested too deeply") from None

    def _object(self) -> Rows:
        value, end = _exact.raw_decode(self._text, self._at)
        items = _ITEMS.search(self._text, self._at, end)
        if items and type(value) is dict and value.keys() <= _SCAN_MEMBERS:
            yield from self._array(items.end())
            self._advance(end)
        else:
            yield self._item(end)

    def _array(self, start: int) -> Rows:
        self._advance(start)
        while self._peek() != "]":
            yield self._item(_exact.raw_decode(self._text, self._at)[1])
        self._advance(self._at + 1)

    def _item(self, end: int) -> FileRow:
        row = _row(self._line, self._text[self._at : end], self._options)
        self._advance(end)
        return row

    def _peek(self) -> str:
        """The next character after spaces and commas; empty at the end."""
        if space := _SPACE.match(self._text, self._at):
            self._advance(space.end())
        return self._text[self._at : self._at + 1]

    def _advance(self, to: int) -> None:
        self._line += self._text.count("\n", self._at, to)
        self._at = to
