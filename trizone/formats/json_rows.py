"""Reads items from JSON: lines of DynamoDB JSON and, if lenient, any layout and what other tools write."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Final

from trizone.formats.json_items import JsonItems, decoded
from trizone.formats.json_text import LINE_LENGTH_MAX, TOO_LONG, JsonText, TooLargeError, outline_of
from trizone.formats.json_wrappers import LISTS, Walk
from trizone.formats.rows import (
    FileError,
    FileRow,
    Findings,
    ReadOptions,
    Rows,
    TooManyValuesError,
    error_row,
    row_of,
)
from trizone.formats.streams import peek_lines

PIECE_LENGTH: Final = 1 << 18
"""A lenient reader gets longer lines in pieces, because a whole response may be one line."""
SAMPLE_LINES: Final = 20

_SCAN: Final = re.compile(r'\s*\{\s*("\w*Count"\s*:\s*\d+\s*,\s*)*"Items"\s*:\s*\[')
_SEVERAL: Final = re.compile(r"\}\s*(,|\{)")


def json_rows(lines: Iterator[str], options: ReadOptions, findings: Findings) -> Rows:
    """The file's rows. Raises FileError."""
    if not options.lenient:
        yield from (None if line.isspace() else _strict_row(at, line, options) for at, line in enumerate(lines, 1))
        return
    items = JsonItems(options, findings)
    start, lines = peek_lines(lines, SAMPLE_LINES)
    if options.dialect == LISTS or _is_document([line for line in start if not line.isspace()], items):
        yield from _document_rows(JsonText(lines, options), items, "file")
        return
    for number, line in enumerate(_whole_lines(lines), 1):
        if line is None:
            yield FileRow(number, error=TOO_LONG)
        elif line.isspace():
            yield None
        else:
            yield from _line_rows(number, line.removeprefix("\ufeff"), items)


def _strict_row(line: int, text: str, options: ReadOptions) -> FileRow:
    try:
        return row_of(line, decoded(text.removeprefix("\ufeff"), options), options)
    except ValueError as error:
        return error_row(line, error, malformed=not isinstance(error, TooManyValuesError))


def _is_cut(piece: str) -> bool:
    return len(piece) == PIECE_LENGTH and not piece.endswith(("\r", "\n"))


def _whole_lines(pieces: Iterator[str]) -> Iterator[str | None]:
    """None stands for a line that is too long."""
    for piece in pieces:
        parts, length = [piece], len(piece)
        while _is_cut(piece):
            piece = next(pieces, "")
            if (length := length + len(piece)) <= LINE_LENGTH_MAX:
                parts.append(piece)
        yield "".join(parts) if length <= LINE_LENGTH_MAX else None


def _is_document(start: list[str], items: JsonItems) -> bool:
    """Whether the first lines begin an array, a Scan response, or an object that is long or has several lines. JSON
    lines whose first line is broken do not."""
    if not start or _SCAN.match(start[0]):
        return bool(start)
    first = start[0].strip()
    if _is_cut(start[0]):
        return first.startswith("[") or (first.startswith("{") and not items.is_record(outline_of(first)))
    whole = [line.startswith("{") and line.rstrip().endswith("}") for line in start]
    if start[1:] and all(whole[1:3]):
        return False
    if first.startswith("{") and (first.endswith("}") or any(whole)):
        return bool(start[1:]) and _is_unfinished(first)
    return first.startswith(("[", "{"))


def _is_unfinished(line: str) -> bool:
    try:
        json.loads(line, parse_int=len)
    except json.JSONDecodeError as error:
        return error.pos >= len(line)
    except RecursionError:
        pass
    return False


def _line_rows(line: int, text: str, items: JsonItems) -> Rows:
    if "\x03" in text and not text.startswith("{"):
        text = _from_hive(text)
    try:
        value = decoded(text, items.options)
    except ValueError as error:
        if "after" not in str(error) or not _SEVERAL.search(text):  # Firehose puts nothing between its records
            yield error_row(line, error, malformed=True)
            return
    else:
        if items.is_record(value):
            yield items.row(line, text, value)
            return
    yield from _document_rows(JsonText(iter([text]), items.options, line), items, "line")


def _from_hive(text: str) -> str:
    """Hive and the first Data Pipeline write NAME ETX VALUE, with STX between the attributes."""
    pairs = (each.partition("\x03") for each in text.strip("\r\n\x02").split("\x02"))
    return "{" + ",".join(f"{json.dumps(name, ensure_ascii=False)}:{value}" for name, _, value in pairs) + "}"


def _document_rows(text: JsonText, items: JsonItems, unit: str) -> Rows:
    """The rows of a sequence of values."""
    walk = Walk(text, items)
    try:
        while text.peek():
            yield from walk.value(top=True)
        return
    except json.JSONDecodeError as error:
        text.advance(error.pos)
        problem = f"Invalid JSON: {error.msg}"
    except TooLargeError as error:
        problem = str(error)
    except RecursionError:
        if unit == "file":
            raise FileError("A value is nested too deeply") from None
        problem = "A value is nested too deeply"
    yield FileRow(text.line, error=f"{problem}; the rest of the {unit} is skipped", malformed=True)
