"""Splits an imported CSV file into cells, which `sheets/columns.py` converts to items.

With `ReadOptions.lenient`, it also detects the delimiter, and skips any lines above the header.
"""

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
    ReadOptions,
    Rows,
)
from trizone.formats.sheets.columns import HEADER_LINES_MAX, Record, has_keys, no_header_message, sheet_rows
from trizone.formats.signatures import START_BYTES, signature_of
from trizone.formats.streams import peek_lines

_USUAL_DELIMITERS: Final = ",;\t|"
_PROSE_DELIMITERS: Final = ": "
"""These also occur in a title above the header, so they are tried last."""
DELIMITERS: Final = _USUAL_DELIMITERS + _PROSE_DELIMITERS


def csv_rows(lines: Iterator[str], options: ReadOptions, findings: Findings) -> Rows:
    """Return the rows below the header. Raises FileError if the header is unusable."""
    csv.field_size_limit(max(csv.field_size_limit(), RECORD_BYTES_MAX))
    delimiter = options.delimiter or ","
    skipped = 0  # the lines above the header
    padded = options.trim  # whether to drop the spaces after a delimiter
    if options.lenient and not options.header:
        start, lines = peek_lines(lines, HEADER_LINES_MAX)
        try:
            skipped, delimiter = _find_header(start, options)
        except FileError:
            list(islice(lines, len(start) + 1))  # raises the error that may have hidden the header
            raise
        header = start[skipped] if start else ""
        # A header such as "id, name", with a space after every delimiter, shows that the whole file is padded.
        if delimiter in header and header.count(delimiter) == header.count(delimiter + " "):
            padded = True
        lines = islice(lines, skipped, None)
    elif options.lenient:
        start, lines = peek_lines(lines, HEADER_LINES_MAX)
        delimiter = _delimiter_below_header(start, options)
    padding = re.compile(rf'("(?:[^"]++|"")*+")(?: +(?={re.escape(delimiter)}|\r|$))?') if options.trim else None
    return sheet_rows(_records(_Lines(lines, skipped, padding), delimiter, padded, options), options, findings)


def _find_header(lines: list[str], options: ReadOptions) -> tuple[int, str]:
    """Return the index of the first line that names all keys, and its delimiter. Raises FileError."""
    # The candidates are the lines with content, except Excel's hint about the delimiter, such as "sep=;".
    filled = [at for at, line in enumerate(lines) if line.strip(DELIMITERS + "\r\n") and not line.startswith("sep=")]
    if not filled:
        return 0, options.delimiter or max(DELIMITERS, key="".join(lines).count)
    # A signature has a `cause` if the text is recognised as another format, which cannot be imported.
    is_csv = not signature_of("".join(lines)[:START_BYTES].encode(errors="replace")).cause
    # The second pass ignores case. It would mistake the AWS CLI's text, which has the names in upper case, for CSV.
    passes = (True, False) if is_csv else (True,)
    delimiter_groups = [options.delimiter] if options.delimiter else [_USUAL_DELIMITERS, _PROSE_DELIMITERS]
    for exactly in passes:
        for delimiters in delimiter_groups:
            for at in filled:
                cells = {
                    each: next(csv.reader(lines[at:], delimiter=each, skipinitialspace=True)) for each in delimiters
                }
                fitting = [each for each in delimiters if has_keys(cells[each], options.keys, exactly=exactly)]
                if fitting and (exactly or delimiters != _PROSE_DELIMITERS):
                    return at, max(fitting, key=lambda each: len(cells[each]))
    advice = "if the file has no header, name its columns with --header"
    raise FileError(f"{no_header_message(options.keys, lines[filled[0]].strip())}; {advice}")


def _delimiter_below_header(lines: list[str], options: ReadOptions) -> str:
    """Return the delimiter that gives the first row as many cells as `options.header` has. Raises FileError."""
    if not has_keys(options.header, options.keys, exactly=False):
        raise FileError(f"--header does not name the key columns ({', '.join(options.keys)}) between its commas")
    unquoted = re.sub('"[^"]*"', "x", "".join(line for line in lines if line.strip()))
    first_row = re.split("[\r\n]", unquoted, maxsplit=1)[0]
    candidates = [each for each in options.delimiter or _USUAL_DELIMITERS if each in first_row]
    fitting = [each for each in candidates if first_row.count(each) + 1 == len(options.header)]
    return next(iter(fitting or candidates), options.delimiter or ",")


class _Lines:
    """The CSV parser's input. It keeps the current record's lines, so that it can replay them after an error.

    `padding` matches a quoted cell with the spaces after it, which are removed.
    """

    def __init__(self, lines: Iterator[str], skipped: int, padding: re.Pattern[str] | None) -> None:
        self._padding = padding
        self._lines = lines
        self._unread: deque[str] = deque()  # the lines that `rewind` has put back
        self._record: list[str] = []
        self._length = 0
        self._number = skipped + 1
        self._failure = ""  # the error of the last failed record that had several lines

    def __iter__(self) -> _Lines:
        return self

    def __next__(self) -> str:
        if self._length > RECORD_BYTES_MAX:
            raise csv.Error(RECORD_TOO_LARGE)
        if len(self._record) > VALUES_MAX:
            raise csv.Error("The record has more lines than an item of 400 KB can hold")
        if self._record and self._unread:
            # A replayed line has left a quote open. The failed record was inside quotes here too, so reading on
            # would repeat its error. Doing that from each of its lines would take quadratic time, so fail at once.
            raise csv.Error(self._failure)
        line = self._unread.popleft() if self._unread else next(self._lines)
        if not self._record:
            line = line.removeprefix("\ufeff")  # the byte order mark of a file that was appended to another
        self._record.append(line)
        self._length += len(line)
        return self._padding.sub(r"\1", line) if self._padding and len(self._record) == 1 else line

    def begin_record(self) -> int:
        """Start a new record, and return the number of its first line."""
        self._number += len(self._record)
        self._record = []
        self._length = 0
        return self._number

    def rewind(self, error: csv.Error) -> None:
        """Continue at the record's second line: a quote that is never closed must not swallow the rows below."""
        if len(self._record) > 1:
            self._failure = str(error)
        self._unread.extendleft(reversed(self._record[1:]))
        del self._record[1:]


def _records(lines: _Lines, delimiter: str, padded: bool, options: ReadOptions) -> Iterator[Record]:
    """Yield each record's line number and cells, or an error row, or None if it is blank."""
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=padded, strict=True)
    is_first = not options.header  # whether the next record is the header
    while True:
        line = lines.begin_record()
        try:
            cells = next(reader)
        except StopIteration:
            return
        except csv.Error as error:
            lines.rewind(error)
            advice = " (quote the whole cell and double each quote in it; if only spaces follow a quote, add --trim)"
            # For text that follows a closing quote, the csv module says "',' expected after '"'".
            advice = advice if options.lenient and "after" in str(error) else ""
            yield FileRow(line, error=f"The row is not valid CSV: {error}{advice}", malformed=True)
            continue
        if not "".join(cells).strip():
            yield None
        elif len(cells) - cells.count("") > VALUES_MAX // 2:  # a filled cell adds both a name and a value to the item
            yield FileRow(line, error=TOO_MANY_VALUES, malformed=is_first)
        else:
            yield line, cells
            is_first = False
