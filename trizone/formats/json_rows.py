"""Reads the rows of an imported JSON file.

ImportTable takes only lines of DynamoDB JSON. With `ReadOptions.lenient`, the first lines decide whether the file is
read line by line, or as a document whose values may span lines. `json_wrappers.py` finds the items in a document.
"""

import json
import re
from collections.abc import Iterator
from typing import Final

from trizone.formats.json_items import JsonItems, decoded
from trizone.formats.json_text import LINE_LENGTH_MAX, TOO_LONG, JsonText, TooLargeError, outline_of
from trizone.formats.json_wrappers import LISTS_DIALECT, JsonWalker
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
"""The start of a Scan response."""
_SEVERAL: Final = re.compile(r"\}[\s\ufeff]*(,|\{)")
"""The boundary between two objects on one line."""
_MARK: Final = "\ufeff"
"""Joining files leaves their byte order marks at the starts of lines."""


def json_rows(lines: Iterator[str], options: ReadOptions, findings: Findings) -> Rows:
    """Yield the file's rows. Raises FileError and EncodingError."""
    if not options.lenient:
        for number, marked in enumerate(lines, 1):
            line = marked.removeprefix(_MARK)
            yield _strict_row(number, line, options) if line and not line.isspace() else None
        return
    items = JsonItems(options, findings)
    start, lines = peek_lines(lines, SAMPLE_LINES)
    filled = [line.removeprefix(_MARK) for line in start if line.removeprefix(_MARK).strip()]
    if options.dialect == LISTS_DIALECT or _is_document(filled, items):
        text = JsonText(lines, options)
        yield from _document_rows(text, items, "file")
        if text.encoding_error:
            raise text.encoding_error
        return
    for number, whole in enumerate(_whole_lines(lines), 1):
        if whole is None:
            yield FileRow(number, error=TOO_LONG)
        elif (line := whole.removeprefix(_MARK)) and not line.isspace():
            yield from _line_rows(number, line, items)
        else:
            yield None


def _strict_row(line: int, text: str, options: ReadOptions) -> FileRow:
    try:
        return row_of(line, decoded(text, options), options)
    except ValueError as error:
        return error_row(line, error, malformed=not isinstance(error, TooManyValuesError))


def _is_cut(piece: str) -> bool:
    """Return whether the line continues in the next piece."""
    return len(piece) == PIECE_LENGTH and not piece.endswith(("\r", "\n"))


def _whole_lines(pieces: Iterator[str]) -> Iterator[str | None]:
    """Join pieces into lines. Yield None for a line that is too long."""
    for piece in pieces:
        parts = [piece]
        length = len(piece)
        while _is_cut(piece):
            piece = next(pieces, "")
            length += len(piece)
            if length <= LINE_LENGTH_MAX:
                parts.append(piece)
        yield "".join(parts) if length <= LINE_LENGTH_MAX else None


def _is_document(start: list[str], items: JsonItems) -> bool:
    """Return whether the first lines begin an array, a Scan response, or an object that is long or spans lines.

    A file of JSON lines is no document, even if its first line is malformed.
    """
    if not start:
        return False
    if _SCAN.match(start[0]):
        return True
    first = start[0].strip()
    if _is_cut(start[0]):
        return first.startswith("[") or (first.startswith("{") and not items.is_record(outline_of(first)))
    whole = [line.startswith("{") and line.rstrip().endswith("}") for line in start]
    if len(start) > 1 and all(whole[1:3]):  # the next two lines are complete objects
        return False
    if first.startswith("{") and (first.endswith("}") or any(whole)):
        return len(start) > 1 and _is_unfinished(first)
    return first.startswith(("[", "{"))


def _is_unfinished(line: str) -> bool:
    """Return whether a line is valid JSON so far, but ends inside a value."""
    try:
        json.loads(line, parse_int=len)  # only the syntax matters, and `int` would refuse a very long number
    except json.JSONDecodeError as error:
        return error.pos >= len(line)
    except RecursionError:
        pass
    return False


def _line_rows(line: int, text: str, items: JsonItems) -> Rows:
    """Yield the rows of one line, which has one record or a small document."""
    if "\x03" in text and not text.startswith("{"):
        text = _from_hive(text)
    try:
        value = decoded(text, items.options)
    except ValueError as error:
        has_trailing_text = "after" in str(error)  # orjson says "unexpected content after document"
        # Several objects on one line, as Firehose writes them, are no error. They are read as a document below.
        if not has_trailing_text or not _SEVERAL.search(text):
            yield error_row(line, error, malformed=True)
            return
    else:
        if items.is_record(value):
            yield items.row(line, text, value)
            return
    yield from _document_rows(JsonText(iter([text]), items.options, line), items, "line")


def _from_hive(text: str) -> str:
    """Convert a line of Hive or the first Data Pipeline to JSON. It has NAME ETX VALUE, with STX between attributes."""
    pairs = (each.partition("\x03") for each in text.strip("\r\n\x02").split("\x02"))
    return "{" + ",".join(f"{json.dumps(name, ensure_ascii=False)}:{value}" for name, _, value in pairs) + "}"


def _document_rows(text: JsonText, items: JsonItems, unit: str) -> Rows:
    """Yield the rows of a sequence of values. A syntax error ends the `unit`, which is "file" or "line"."""
    walk = JsonWalker(text, items)
    try:
        while text.peek():
            yield from walk.value(top=True)
        return
    except json.JSONDecodeError as error:
        if text.encoding_error:  # that has cut the text off
            return
        text.advance(error.pos)
        problem = f"Invalid JSON: {error.msg}"
    except TooLargeError as error:
        problem = str(error)
    except RecursionError:
        if unit == "file":
            raise FileError("A value is nested too deeply") from None
        problem = "A value is nested too deeply"
    yield FileRow(text.line, error=f"{problem}; the rest of the {unit} is skipped", malformed=True)
