"""Reads items from CSV. Columns are strings unless they have a type, and an empty cell is a missing attribute."""

from __future__ import annotations

import csv
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from trizone.formats.json_rows import has_too_many_values
from trizone.formats.rows import (
    RECORD_BYTES_MAX,
    RECORD_TOO_LARGE,
    TOO_MANY_VALUES,
    VALUES_MAX,
    FileError,
    FileRow,
    ReadOptions,
    Rows,
)
from trizone.formats.streams import NOT_UTF8, is_decoded, peek_lines
from trizone.formats.typed_csv import Column, parse_header, parse_item

DELIMITERS: Final = ",;\t|: "
HEADER_LINES_MAX: Final = 20
"""How far down the header may be, below a title or Excel's `sep=` line."""


def csv_rows(lines: Iterator[str], options: ReadOptions) -> Rows:
    """The rows below the header. Raises FileError if the header is unusable."""
    csv.field_size_limit(max(csv.field_size_limit(), RECORD_BYTES_MAX))
    delimiter, skipped, padded = options.delimiter or ",", 0, False
    if options.lenient and not options.header:
        start, lines = peek_lines(lines, HEADER_LINES_MAX)
        skipped, delimiter = _find_header(start, options)
        padded = any(0 < each.count(delimiter) == each.count(delimiter + " ") for each in start[skipped : skipped + 1])
        lines = islice(lines, skipped, None)
    header = _Header(options.header, options) if options.header else None
    for line, cells in _records(_Lines(lines, skipped), delimiter, padded):
        if isinstance(cells, csv.Error):
            yield FileRow(line, error=f"The row is not valid CSV: {cells}", malformed=True)
        elif not (text := "".join(cells)).strip():
            yield None
        elif len(cells) - cells.count("") > VALUES_MAX // 2:
            yield FileRow(line, error=TOO_MANY_VALUES, malformed=header is None)
        elif header is None:
            header = _Header([cell.strip() for cell in cells] if options.lenient else cells, options)
        elif not is_decoded(text):
            yield FileRow(line, error=NOT_UTF8)
        elif options.lenient and cells == header.names and len(cells) > 1:
            yield FileRow(line, error="The row repeats the header")
        else:
            yield _row(line, header, cells, options)


def _row(line: int, header: _Header, cells: list[str], options: ReadOptions) -> FileRow:
    names, columns = header.names, header.columns
    if any(cells[len(names) :]) or len(cells) < header.width:
        return FileRow(line, error=f"The header has {len(names)} columns, and the row has {len(cells)}")
    if columns:
        nested = (cell for (_, kind), cell in zip(columns, cells, strict=False) if kind not in ("S", "N", "B"))
        if has_too_many_values("".join(nested), options):
            return FileRow(line, error=TOO_MANY_VALUES)
        try:
            return FileRow(line, parse_item(columns, cells))
        except ValueError as error:
            return FileRow(line, error=str(error))
    types = options.types
    item = {name: {types.get(name, "S"): cell} for name, cell in zip(names, cells, strict=False) if cell}
    return FileRow(line, error="The row has a value in a column without a name") if "" in item else FileRow(line, item)


class _Header:
    """`columns` are those of typed CSV. `width` counts the columns up to the last that has a name."""

    def __init__(self, names: Sequence[str], options: ReadOptions) -> None:
        """Raises FileError."""
        if len(names) > VALUES_MAX:
            raise FileError(TOO_MANY_VALUES)
        if not is_decoded("".join(names)):
            raise FileError(NOT_UTF8)
        if repeated := [name for name, count in Counter(names).items() if name and count > 1]:
            raise FileError(f"The header has the column {repeated[0][:200]!r} twice")
        self.names = list(names)
        self.width = max((number for number, name in enumerate(names, 1) if name), default=0)
        self.columns: list[Column] = (
            parse_header(names) if options.lenient and not set(options.keys) & set(names) else []
        )
        if not options.lenient and (missing := set(options.keys) - set(names)):
            raise FileError(
                f"The header lacks the key column {min(missing)!r}; check its case and the delimiter. "
                f"It begins with {names[0][:200]!r}"
            )


def _find_header(lines: list[str], options: ReadOptions) -> tuple[int, str]:
    """The index of the first line that names all keys, and its delimiter. Prose has colons and spaces, so those two
    are tried last."""
    filled = [at for at, line in enumerate(lines) if line.strip(DELIMITERS + "\r\n") and not line.startswith("sep=")]
    if not filled:
        return 0, options.delimiter or max(DELIMITERS, key="".join(lines).count)
    for delimiters in [options.delimiter] if options.delimiter else [DELIMITERS[:4], DELIMITERS[4:]]:
        for at in filled:
            headers = {each: next(csv.reader(lines[at:], delimiter=each, skipinitialspace=True)) for each in delimiters}
            fitting = [each for each in delimiters if _attributes(headers[each]) >= set(options.keys)]
            if fitting:
                return at, max(fitting, key=lambda each: len(headers[each]))
    first = lines[filled[0]].strip()[:200]
    if not is_decoded(first):
        raise FileError(NOT_UTF8)
    keys = ", ".join(options.keys)
    raise FileError(f"No header names the key columns ({keys}), which are case-sensitive; the first line is {first!r}")


def _attributes(header: list[str]) -> set[str]:
    names = [cell.strip() for cell in header]
    return {*names, *(name for name, _ in parse_header(names))}


class _Lines:
    """Feeds the CSV parser, and remembers the lines of the current record."""

    def __init__(self, lines: Iterator[str], skipped: int) -> None:
        self._lines = lines
        self._unread: deque[str] = deque()
        self._record: list[str] = []
        self._length = 0
        self._number = skipped + 1
        self._failure = ""

    def __iter__(self) -> _Lines:
        return self

    def __next__(self) -> str:
        if self._length > RECORD_BYTES_MAX:
            raise csv.Error(RECORD_TOO_LARGE)
        if len(self._record) > VALUES_MAX:
            raise csv.Error("The record has more lines than an item of 400 KB can hold")
        if self._record and self._unread:
            # The failed record was inside quotes here too. Following it again from each line takes quadratic time.
            raise csv.Error(self._failure)
        line = self._unread.popleft() if self._unread else next(self._lines)
        self._record.append(line)
        self._length += len(line)
        return line

    def begin_record(self) -> int:
        """The number of the next line."""
        self._number += len(self._record)
        self._record, self._length = [], 0
        return self._number

    def rewind(self, error: csv.Error) -> None:
        """Continue at the record's second line: a quote that is never closed must not swallow the rows below."""
        if len(self._record) > 1:
            self._failure = str(error)
        self._unread.extendleft(reversed(self._record[1:]))
        del self._record[1:]


def _records(lines: _Lines, delimiter: str, padded: bool) -> Iterator[tuple[int, list[str] | csv.Error]]:
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=padded, strict=True)
    while True:
        line = lines.begin_record()
        try:
            yield line, next(reader)
        except StopIteration:
            return
        except csv.Error as error:
            lines.rewind(error)
            yield line, error
