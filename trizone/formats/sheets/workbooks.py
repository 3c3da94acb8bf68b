"""Reads one sheet of an Excel workbook, row by row. Only its shared strings and number formats stay in memory.

openpyxl's own worksheets hide whether a formula has a result, fill every gap with empty cells, and keep a trace of
each row. So this module gives the sheet's elements to openpyxl's parser itself, which only its private
module `_reader` offers.
"""

import re
import warnings
import zipfile
import zlib
from collections.abc import Callable, Iterator
from datetime import date, datetime, time, timedelta
from functools import partial
from itertools import chain, islice
from typing import IO, Any, Final, NamedTuple
from xml.etree.ElementTree import Element, iterparse

from openpyxl.reader.excel import ExcelReader
from openpyxl.styles.numbers import is_date_format, is_timedelta_format
from openpyxl.utils import get_column_letter, range_boundaries
from openpyxl.worksheet import _reader as parts
from openpyxl.xml.constants import SHARED_STRINGS, SHEET_MAIN_NS

from trizone.formats.rows import FileError, FileRow, Findings, ReadOptions, Rows
from trizone.formats.sheets.columns import (
    HEADER_LINES_MAX,
    BooleanCell,
    NumberCell,
    Record,
    has_keys,
    no_header_message,
    sheet_rows,
)
from trizone.formats.sheets.workbook_parts import WorkbookParts

COLUMNS_MAX: Final = 4_096
ROW_ELEMENTS_MAX: Final = 200_000
ROW_XML_BYTES_MAX: Final = 16 << 20
ROW_LENGTH_MAX: Final = 1 << 20
"""The most text in a row. The limit on its XML is not enough, as many cells may refer to one long shared string."""
EXACT_MAX: Final = 10**15
"""Excel keeps 15 digits of a number."""

_CODE_PART: Final = re.compile(r'[-0 ()+]|\\.|"[^"]*"')
_ESCAPE: Final = re.compile(r"_x(00[01][0-9A-Fa-f])_")
_DAMAGE: Final = (zipfile.BadZipFile, zlib.error, EOFError, OSError, SyntaxError, LookupError, ValueError, TypeError)
_UNSUPPORTED: Final = (AttributeError, ArithmeticError, RuntimeError)


class _SheetPart(NamedTuple):
    path: str
    is_visible: bool


class _RowSource:
    """A sheet's XML, with a limit on the bytes that the parser holds. The caller resets `held` after each row."""

    def __init__(self, part: IO[bytes]) -> None:
        self._part = part
        self.held = 0

    def read(self, size: int = 1 << 14, /) -> bytes:
        data = self._part.read(size)
        self.held += len(data)
        if self.held > ROW_XML_BYTES_MAX:
            raise FileError(f"A row of the sheet has more than {ROW_LENGTH_MAX >> 20} MB of text")
        return data


def workbook_rows(file: IO[bytes], options: ReadOptions, findings: Findings) -> Rows:
    """Yield the rows below the header. A row's `line` is its number in the sheet. Raises FileError."""
    try:
        archive = WorkbookParts(file)
        with warnings.catch_warnings(action="ignore"):  # about formatting that it would lose when saving
            reader = ExcelReader(file, read_only=True, data_only=True, keep_links=False)
            reader.archive = archive
            reader.read_manifest()
            reader.read_workbook()
            parts_of = {sheet.name: (sheet.state, link) for sheet, link in reader.parser.find_sheets()}
        formats = archive.number_formats()
        if (strings := reader.package.find(SHARED_STRINGS)) is not None:
            reader.shared_strings = archive.shared_strings(strings.PartName[1:])
        sheets = {
            name: _SheetPart(link.target, state == "visible")
            for name, (state, link) in parts_of.items()
            if link.Type.endswith("/worksheet")
        }
        new_sheet = partial(_Sheet, reader, formats, findings)
        yield from sheet_rows(_chosen_sheet(new_sheet, sheets, options, findings), options, findings)
    except (*_DAMAGE, *_UNSUPPORTED) as error:
        raise FileError(f"The file is not a valid .xlsx workbook: {str(error)[:200]}") from error


def _chosen_sheet(
    new_sheet: Callable[[], _Sheet], sheets: dict[str, _SheetPart], options: ReadOptions, findings: Findings
) -> Iterator[Record]:
    """Return the records from the header on, of the named sheet or of the first visible one that has the keys.

    A sheet with a doubtful header (see `_from_header`) is chosen only if no other has the keys. Raises FileError.
    """
    titles = ", ".join(map(repr, sheets))[:500]
    advice = f"; choose one of the sheets {titles} with --sheet" if len(sheets) > 1 or options.sheet else ""
    wanted = options.sheet.casefold()
    names = [name for name, part in sheets.items() if (name.casefold() == wanted if wanted else part.is_visible)]
    if wanted and not names:
        raise FileError(f"The workbook has no sheet {options.sheet!r}{advice}")
    problem = ""  # the first error about a missing header
    doubted = ""  # the name of the sheet with a doubtful header
    for name in names:
        records, is_doubtful, problem_here = _from_header(new_sheet().records(sheets[name].path), options)
        if records is not None and doubted:
            raise FileError(f"The sheets {doubted!r} and {name!r} both name the key{advice}")
        if records is not None and not is_doubtful:
            break
        findings.notes.clear()  # drop the warnings about a sheet that is passed over
        if is_doubtful and not doubted:
            doubted = name
        problem = problem or problem_here
    else:
        if problem and not doubted:
            raise FileError(problem + advice)
        if not doubted:
            return iter(())
        name = doubted  # no sheet has a clear header, so read the doubtful one again from its start
        records, _, _ = _from_header(new_sheet().records(sheets[name].path), options)
    if advice and not wanted:
        notes = dict(findings.notes)
        later = (
            _from_header(new_sheet().records(sheets[each].path), options) for each in names[names.index(name) + 1 :]
        )
        has_more = any(found is not None and not is_doubtful for found, is_doubtful, _ in later)
        findings.notes = notes
        note = findings.note_loss if has_more else findings.note
        note("sheet", 0, f"Only the sheet {name!r} is imported{advice}")
    return records or iter(())


def _from_header(records: Iterator[Record], options: ReadOptions) -> tuple[Iterator[Record] | None, bool, str]:
    """Find the header, and return the records from it on, whether it is doubtful, and an error if there is none.

    A header is doubtful below a row of several cells: the key's name may then be an entry in a list of the columns.
    """
    start = list(islice(filter(None, records), HEADER_LINES_MAX))
    cells = {at: record[1] for at, record in enumerate(start) if isinstance(record, tuple)}
    found = (at for exactly in (True, False) for at in cells if has_keys(cells[at], options.keys, exactly=exactly))
    if (header := next(found, None)) is None:
        first_row = ", ".join(next(iter(cells.values()), []))
        problem = no_header_message(options.keys, first_row) if start else ""
        return None, False, problem
    is_doubtful = any(sum(map(bool, cells[at])) > 1 for at in cells if at < header)
    return chain(start[header:], records), is_doubtful, ""


def _code_shape(number_format: str) -> list[str]:
    """Return the digits and literals of a format for codes, such as 00000-0000, or none for any other format."""
    shape = _CODE_PART.findall(number_format[:100])
    return shape if "".join(shape) == number_format and shape.count("0") > 1 else []


class _Sheet:
    """The parser for one pass through a sheet. `formats` has the number format of each style."""

    def __init__(self, reader: Any, formats: list[str], findings: Findings) -> None:
        self._archive = reader.archive
        self._findings = findings
        shapes = {each: _code_shape(each) for each in set(formats)}
        dates = set(filter(is_date_format, shapes))
        durations = set(filter(is_timedelta_format, shapes))
        self._parser = parts.WorkSheetParser(
            None,
            reader.shared_strings,
            data_only=True,
            epoch=reader.wb.epoch,
            date_formats={at for at, each in enumerate(formats) if each in dates},
            timedelta_formats={at for at, each in enumerate(formats) if each in durations},
        )
        self._codes = {at: shapes[each] for at, each in enumerate(formats) if shapes[each]}

    def records(self, path: str) -> Iterator[Record]:
        """Yield a record for each row of the sheet at `path` in the archive, and then free the row's XML."""
        parents: list[Element] = []
        held = 0  # the XML elements in memory
        with self._archive.stream(path) as part:
            source = _RowSource(part)
            for event, element in iterparse(source, ("start", "end")):
                if event == "start":
                    if not parents and element.tag != f"{{{SHEET_MAIN_NS}}}worksheet":
                        raise FileError("The sheet is not in Excel's usual format, perhaps Strict Open XML")
                    parents.append(element)
                    held += 1
                    if held > ROW_ELEMENTS_MAX:
                        raise FileError("A row of the sheet has more cells than Excel allows")
                    continue
                parents.pop()
                if len(parents) == 2:  # a row, or an entry in another list of the sheet
                    if element.tag == parts.ROW_TAG:
                        yield self._record(element)
                    elif element.tag.endswith("}mergeCell"):
                        self._note_merged(element.get("ref", ""))
                    parents[-1].clear()
                    held = source.held = 0

    def _note_merged(self, cells: str) -> None:
        _, top, _, bottom = range_boundaries(cells)
        if top != bottom:
            self._findings.note("merged", top or 0, f"Of the merged cells {cells}, only the first has the value")

    def _record(self, row: Element) -> Record:
        self._parser.row_dimensions.clear()
        with warnings.catch_warnings(action="ignore"):  # a date out of range, which becomes an error cell
            line, parsed = self._parser.parse_row(row)
        if sum(len(cell["value"]) for cell in parsed if isinstance(cell["value"], str)) > ROW_LENGTH_MAX:
            raise FileError(f"The sheet's row {line} has more than {ROW_LENGTH_MAX >> 20} MB of text")
        cells: list[str] = []
        for cell, element in zip(parsed, row, strict=True):
            column = cell["column"]
            try:
                if not (text := self._text(line, cell, element)):
                    continue
                if not len(cells) < column <= COLUMNS_MAX:
                    raise FileError(f"The sheet has a value out of order, or beyond its first {COLUMNS_MAX} columns")
            except ValueError as error:
                return FileRow(line, error=f"The cell {get_column_letter(column)}{line} {error}")
            cells += [""] * (column - len(cells) - 1) + [text]
        return (line, cells) if "".join(cells).strip() else None

    def _text(self, line: int, cell: dict[str, Any], element: Element) -> str:
        """Return a cell's value as text. Raises ValueError for an error or a formula without a result."""
        value = cell["value"]
        is_formula = element.find(parts.FORMULA_TAG) is not None
        if cell["data_type"] == "e":
            raise ValueError(f"has the error {value}")
        if isinstance(value, int | float) and abs(value) >= EXACT_MAX:
            advice = "has more than the 15 digits that Excel keeps; format identifiers as text"
            self._findings.note("digits", line, f"The number {value} {advice}")
        match value:
            case None if is_formula and element.get("t") != "str":  # with the type "str", its result is empty text
                raise ValueError("has a formula without a saved result; open the workbook in a spreadsheet and save it")
            case bool():
                return BooleanCell(str(value).lower())
            case int() if value >= 0 and (shape := self._codes.get(cell["style_id"])):
                places = shape.count("0")
                digits = str(value).zfill(places)
                # Each 0 of the format shows one digit, and the first also shows any surplus.
                shown = iter([digits[: 1 - places], *digits[1 - places :]])
                text = "".join(next(shown) if part == "0" else part.strip('"').removeprefix("\\") for part in shape)
                if text != digits:
                    advice = "to keep such cells as numbers, give them the format General"
                    self._findings.note("code", line, f"{value} is stored as the text {text[:100]!r}; {advice}")
                return text
            case int() | float():
                if isinstance(value, float) and is_formula and abs(value) < EXACT_MAX:  # as Excel shows 0.1 + 0.2
                    value = float(f"{value:.15g}")
                return NumberCell(repr(value).removesuffix(".0"))
            case datetime() | date() | time():
                text = value.isoformat().removesuffix("T00:00:00")
                return text.removesuffix("000") if "." in text else text
            case timedelta():
                minutes, seconds = divmod(round(abs(value.total_seconds()), 3), 60)
                sign = "-" if value.days < 0 else ""
                return f"{sign}{minutes // 60:.0f}:{minutes % 60:02.0f}:{seconds:06.3f}".removesuffix(".000")
        return _ESCAPE.sub(lambda match: chr(int(match[1], 16)), value or "")
