"""Splits CSV into the cells of its header and rows."""

from __future__ import annotations

import csv
import re
from collections import deque
from collections.abc import Iterator
from itertools import islice
from typing import Final

from trizone.formats.rows import (
    RECORD_BYTES_MAX,
    RECORD_TOO_LARGE,
    TOO_MANY_VALUES,
    VALUES_MAX,
    FileError,
    FileRow,
    Findings,
    NotUtf8Error,
    ReadOptions,
    Rows,
    error_row,
)
from trizone.formats.sheets.columns import HEADER_LINES_MAX, Record, has_keys, no_header, sheet_rows
from trizone.formats.signatures import START_BYTES, signature_of
from trizone.formats.streams import is_decoded, peek_lines

DELIMITERS: Final = ",;\t|: "


def csv_rows(lines: Iterator[str], options: ReadOptions, findings: Findings) -> Rows:
    """The rows below the header. Raises FileError if the header is unusable."""
    csv.field_size_limit(max(csv.field_size_limit(), RECORD_BYTES_MAX))
    delimiter, skipped, padded = options.delimiter or ",", 0, options.trim
    if options.lenient and not options.header:
        start, lines = peek_lines(lines, HEADER_LINES_MAX)
        skipped, delimiter = _find_header(start, options)
        padded |= any(0 < each.count(delimiter) == each.count(delimiter + " ") for each in start[skipped : skipped + 1])
        lines = islice(lines, skipped, None)
    padding = re.compile(rf'("(?:[^"]++|"")*+")(?: +(?={re.escape(delimiter)}|\r|$))?') if options.trim else None
    return sheet_rows(_records(_Lines(lines, skipped, padding), delimiter, padded, options), options, findings)


def _find_header(lines: list[str], options: ReadOptions) -> tuple[int, str]:
    """The index of the first line that names all keys, and its delimiter. Prose has colons and spaces, so those two
    are tried last."""
    filled = [at for at, line in enumerate(lines) if line.strip(DELIMITERS + "\r\n") and not line.startswith("sep=")]
    if not filled:
        return 0, options.delimiter or max(DELIMITERS, key="".join(lines).count)
    is_csv = not signature_of("".join(lines)[:START_BYTES].encode(errors="replace")).cause
    for exactly in (True, False) if is_csv else (True,):  # the AWS CLI's text has the names in upper case
        for delimiters in [options.delimiter] if options.delimiter else [DELIMITERS[:4], DELIMITERS[4:]]:
            for at in filled:
                cells = {
                    each: next(csv.reader(lines[at:], delimiter=each, skipinitialspace=True)) for each in delimiters
                }
                fitting = [each for each in delimiters if has_keys(cells[each], options.keys, exactly=exactly)]
                if fitting and (exactly or delimiters != DELIMITERS[4:]):
                    return at, max(fitting, key=lambda each: len(cells[each]))
    first = lines[filled[0]].strip()[:200]
    raise FileError(no_header(options.keys, first)) if is_decoded(first) else NotUtf8Error()


class _Lines:
    """Feeds the CSV parser, and remembers the lines of the current record. `padding` finds quoted cells."""

    def __init__(self, lines: Iterator[str], skipped: int, padding: re.Pattern[str] | None) -> None:
        self._padding = padding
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
        return self._padding.sub(r"\1", line) if self._padding and len(self._record) == 1 else line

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


def _records(lines: _Lines, delimiter: str, padded: bool, options: ReadOptions) -> Iterator[Record]:
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=padded, strict=True)
    is_first = not options.header
    while True:
        line = lines.begin_record()
        try:
            cells = next(reader)
        except StopIteration:
            return
        except csv.Error as error:
            lines.rewind(error)
            advice = " (quote the whole cell and double each quote in it; if only spaces follow a quote, add --trim)"
            advice = advice if options.lenient and "after" in str(error) else ""
            yield FileRow(line, error=f"The row is not valid CSV: {error}{advice}", malformed=True)
            continue
        if not (text := "".join(cells)).strip():
            yield None
        elif len(cells) - cells.count("") > VALUES_MAX // 2:
            yield FileRow(line, error=TOO_MANY_VALUES, malformed=is_first)
        else:
            yield (line, cells) if is_first or is_decoded(text) else error_row(line, NotUtf8Error())
            is_first = False
