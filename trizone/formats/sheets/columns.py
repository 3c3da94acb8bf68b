"""Turns the rows of CSV or of a workbook into items. Pure.

Cells are strings unless they have a type, and an empty cell is a missing attribute. `_Header` follows ImportTable.
`_LenientHeader` serves `trizone table import`: it also takes types from headings such as "price (N)" and from the
command's options, reads the CSV of the AWS console, and warns of cells that the user may have meant otherwise.

A column's `kind` is the type in its heading, or "" if there is none. `unescaped` and `unguarded` remove the apostrophes
with which Trizone's export and the AWS console, respectively, keep spreadsheets from reinterpreting a cell.
"""

import re
import shlex
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import chain
from typing import Final

from msgspec.structs import replace

from trizone.cluster.runtime.text_decoding import EncodingError
from trizone.dynamo.table import ScalarType
from trizone.dynamo.values import AttributeValue, Item
from trizone.formats.json_size import has_too_many_values
from trizone.formats.plain_json import parse_plain
from trizone.formats.rows import (
    TOO_MANY_VALUES,
    VALUES_MAX,
    FileError,
    FileRow,
    Findings,
    ReadOptions,
    Rows,
)
from trizone.formats.sheets.console_cells import AWS_CONSOLE, nested_value, typed_cell, unguarded
from trizone.formats.sheets.local_numbers import NumberColumn, readings
from trizone.formats.typed_csv import Column, parse_cell, parse_heading, unescaped

HEADER_LINES_MAX: Final = 20
"""How far down the header may be, below a title or Excel's `sep=` line."""
SAMPLE_ROWS: Final = 1_000
SAMPLE_LENGTH: Final = 1 << 20
"""The rows and characters that are read ahead, to detect decimal marks and the AWS console's format."""
NAMED_COLUMNS_MAX: Final = 20
"""The most columns that one warning names."""

type Record = tuple[int, list[str]] | FileRow | None
"""A line and its cells, an error, or an empty row."""

_CONSOLE_ADVICE: Final = f"if the AWS console or NoSQL Workbench wrote the file, add --format {AWS_CONSOLE}"
_SCALARS: Final = ("S", "N", "B")
_BOOLEANS: Final = dict.fromkeys(("true", "yes", "1"), True) | dict.fromkeys(("false", "no", "0"), False)
_CODE: Final = re.compile(r"\s*(\+|-?0[0-9])")
"""Telephone numbers and postcodes would lose something as numbers."""
_MANGLED: Final = re.compile(r'[0-9]([.,][0-9]+)?E\+[0-9]{2}|=".*"')
"""A cell that a spreadsheet has rounded, as 1.2E+15, or wrapped in a formula."""
_TOTAL: Final = re.compile(r"\s*((grand |sub-?)?totals?|sum|summe|gesamt(summe)?|totale|totaal)\s*:?\s*", re.IGNORECASE)


class NumberCell(str):
    """A workbook's number."""


class BooleanCell(str):
    """A workbook's true or false."""


def has_keys(cells: Sequence[str], keys: Iterable[str], *, exactly: bool) -> bool:
    """Return whether the cells name all keys, and so could be the header.

    With `exactly`, the case must match, and a heading such as "id (S)" counts only if all cells name a type.
    """
    names = [cell.strip() for cell in cells]
    typed = [column[0] for column in map(parse_heading, names) if column]
    if exactly:
        if len(typed) == len(names):
            names += typed
        return set(names) >= set(keys)
    return {name.casefold() for name in names + typed} >= {key.casefold() for key in keys}


def columns_for(name: str, columns: Collection[str], named: Collection[str] = ()) -> list[str]:
    """Return the column with this name, or else those that differ from it only in case and are not among `named`."""
    if name in columns:
        return [name]
    return sorted(each for each in columns if each.casefold() == name.casefold() and each not in named)


def no_header_message(keys: Iterable[str], first: str) -> str:
    """Return the error message for a file in which no line names the keys. `first` is its first line."""
    return f"No header names the key columns ({', '.join(keys)}); the first line is {first[:200]!r}"


def sheet_rows(records: Iterator[Record], options: ReadOptions, findings: Findings) -> Rows:
    """Yield a row for each record below the header. Raises FileError if the header is unusable.

    The header is the first record with cells, unless the options have one.
    """
    line = 0
    names = list(options.header)
    if not names:
        for record in records:
            if isinstance(record, tuple):
                line, names = record
                break
            yield record
    if not names:
        return
    header = _Header(names, options)
    if options.lenient:
        header = _LenientHeader(line, names, options, findings)
        records = header.sampled(records)
    for record in records:
        yield header.row(*record) if isinstance(record, tuple) else record
    header.finish()


class _Header:
    """A header, which converts the rows below it by ImportTable's rules."""

    def __init__(self, names: list[str], options: ReadOptions) -> None:
        """Check the names of the columns. Raises FileError."""
        names = [name.strip() for name in names] if options.lenient else names
        if len(names) > VALUES_MAX:
            raise FileError(TOO_MANY_VALUES)
        if repeated := [name for name, count in Counter(names).items() if name and count > 1]:
            raise FileError(f"The header has the column {repeated[0][:200]!r} twice")
        missing = set(options.keys) - set(names)
        if missing and not options.lenient:
            raise FileError(
                f"The header lacks the key column {min(missing)!r}; check its case and the delimiter. "
                f"It begins with {names[0][:200]!r}"
            )
        self._names = names
        self._options = options
        # A row of CSV must reach the last column that has a name.
        self._width = max((number for number, name in enumerate(names, 1) if name), default=0)

    def row(self, line: int, cells: list[str]) -> FileRow | None:
        """Convert cells to a row with an item or an error. None means that the row is skipped."""
        is_short = len(cells) < self._width and self._options.format == "CSV"
        if is_short or any(cells[len(self._names) :]):
            return FileRow(line, error=f"The header has {len(self._names)} columns, and the row has {len(cells)}")
        try:
            item = self._item(line, cells)
        except ValueError as error:
            return FileRow(line, error=str(error))
        if "" in item:
            advice = "; name or remove the column (in pandas, with index=False)" if self._options.lenient else ""
            return FileRow(line, error=f"The row has a value in a column without a name{advice}")
        return FileRow(line, item)

    def finish(self) -> None:
        """Add any warnings about the whole file, after its last row."""

    def _item(self, line: int, cells: list[str]) -> Item:  # noqa: ARG002
        types = self._options.types
        return {name: {types.get(name, "S"): cell} for name, cell in zip(self._names, cells, strict=False) if cell}


class _LenientHeader(_Header):
    """A header with the rules of `trizone table import`.

    An ambiguous cell is read literally, with a warning that names the option for its other meaning.
    """

    def __init__(self, line: int, names: list[str], options: ReadOptions, findings: Findings) -> None:
        super().__init__(names, options)
        self._findings = findings
        self._is_console = options.dialect == AWS_CONSOLE
        self._is_padded = any(name != name.strip() for name in names)
        self._columns = self._with_key_case(line, self._parse_headings(line))
        options = self._with_header_case(options)
        self._options = options
        self._numbers = {
            name: NumberColumn(name, options.thousands, findings)
            for name, kind in self._columns
            if (kind or options.types.get(name)) == "N"
        }
        self._suggestions: dict[str, str] = {}
        """For each column of strings, the option (such as --number) that fits all its cells so far; empty if none."""
        self._nullable: set[str] = set()
        """The columns with a cell null, which fits an option only in the AWS console's format."""

    def sampled(self, records: Iterator[Record]) -> Iterator[Record]:
        """Yield all records, after reading ahead to learn the file's conventions from the first ones."""
        start = []
        length = 0
        try:
            for record in records:
                start.append(record)
                if isinstance(record, tuple):
                    self._learn(*record)
                    length += sum(map(len, record[1])) + len(record[1])
                if length > SAMPLE_LENGTH or len(start) >= SAMPLE_ROWS:
                    break
        except FileError, EncodingError:
            yield from start
            raise
        yield from chain(start, records)

    def row(self, line: int, cells: list[str]) -> FileRow | None:
        if self._options.trim:
            # An unchanged cell keeps its class, such as NumberCell, which strip() would lose.
            cells = [cell if (bare := cell.strip()) == cell else bare for cell in cells]
        if cells == self._names and len(cells) > 1:
            return FileRow(line, error="The row repeats the header")
        first = next(filter(None, cells), "")
        if _TOTAL.fullmatch(first):
            if self._options.skip_totals:
                return None
            advice = "if it is a spreadsheet's sum and no item, add --skip-totals"
            self._findings.note("total", line, f"The row begins with {first.strip()[:20]!r}; {advice}")
        return super().row(line, cells)

    def finish(self) -> None:
        """Suggest options for the columns of strings whose cells all fit another type."""
        found = [f"{option} {shlex.quote(name)}" for name, option in self._suggestions.items() if option and name]
        if found:
            if any(map(self._suggestions.get, self._nullable)):
                found.insert(0, f"--format {AWS_CONSOLE}")
            advice = f"to give them their types, add {' '.join(found[:NAMED_COLUMNS_MAX])}"
            self._findings.note("types", 0, f"Columns of numbers, booleans or JSON are stored as strings; {advice}")

    def _parse_headings(self, line: int) -> list[Column]:
        """Return each column's name and type, if any. If a key's heading has no type, all are taken literally."""
        typed = [parse_heading(name) for name in self._names]
        keys = set(self._options.keys)
        is_literal = keys & set(self._names) if keys else not all(typed)
        if is_literal and not self._is_console:
            if any(typed):
                advice = f"is part of the attribute's name; to read it as a type, add --format {AWS_CONSOLE}"
                self._findings.note("heading", line, f"A type in the header, such as (N), {advice}")
            return [(name, "") for name in self._names]
        return [column or (name, "") for column, name in zip(typed, self._names, strict=True)]

    def _with_key_case(self, line: int, columns: list[Column]) -> list[Column]:
        """Return the columns, after renaming each that differs from a key only in case."""
        names = {name for name, _ in columns}
        renamed = {}
        for key in self._options.keys:
            name = _column_for(key, names, (), f"the key {key!r}")
            if name != key:
                renamed[name] = key
                self._findings.note(f"case {key}", line, f"The column {name!r} is stored as the key {key!r}")
        return [(renamed.get(name, name), kind) for name, kind in columns]

    def _with_header_case(self, options: ReadOptions) -> ReadOptions:
        """Return the options with each column spelled as in the header, and with the numbers among the types."""
        names = {name for name, _ in self._columns}
        named = {*options.numbers, *options.booleans, *options.json_columns}

        def spelled(given: tuple[str, ...], option: str) -> tuple[str, ...]:
            return tuple(_column_for(name, names, named, f"meant by {option} {shlex.quote(name)}") for name in given)

        numbers: dict[str, ScalarType] = dict.fromkeys(spelled(options.numbers, "--number"), "N")
        return replace(
            options,
            types=numbers | options.types,
            booleans=spelled(options.booleans, "--boolean"),
            json_columns=spelled(options.json_columns, "--json"),
        )

    def _learn(self, line: int, cells: list[str]) -> None:
        """Learn from a sample row which decimal marks the file has, and whether the AWS console wrote it.

        One cell that only the console can have written decides for the whole file.
        """
        for (name, kind), cell in zip(self._columns, cells, strict=False):
            if name in self._numbers and kind in ("", "N") and type(cell) is str:
                self._numbers[name].learn(cell.removeprefix("'"))
            elif kind and kind not in _SCALARS and cell and not self._is_console and len(cell) < SAMPLE_LENGTH:
                try:
                    parse_cell(kind, cell)
                except ValueError:
                    with suppress(ValueError):
                        self._is_console = bool(typed_cell(kind, cell))
                        self._findings.note("console", line, "The file is read as CSV of the AWS console")

    def _item(self, line: int, cells: list[str]) -> Item:
        item: Item = {}
        if has_too_many_values("".join([cell for cell in cells if "[" in cell or "{" in cell]), self._options):
            raise ValueError(TOO_MANY_VALUES)
        for (name, kind), cell in zip(self._columns, cells, strict=False):
            if not cell:
                continue
            if name in item:
                raise ValueError(f"The row has two values for {name!r}")
            if name in self._options.keys and _MANGLED.fullmatch(cell):
                advice = "looks rounded or wrapped by a spreadsheet; import the original file or the workbook"
                self._findings.note("mangled", line, f"The key {cell[:100]!r} {advice}")
            if cell == "null" and self._is_console and not kind and self._options.types.get(name, "N") == "N":
                self._findings.note("null", line, f"The cell null in {name!r} is read as NULL, like all such cells")
                item[name] = {"NULL": True}
                continue
            if name in self._numbers and kind in ("", "N"):
                text = unescaped(cell) if kind else unguarded(cell)
                # A workbook's number, or one that Trizone's export escaped, needs no guess at its decimal mark.
                is_exact = type(cell) is NumberCell or (kind and cell.startswith("'"))
                item[name] = {"N": text if is_exact else self._numbers[name].read(line, text)}
                continue
            try:
                item[name] = self._typed_value(line, name, kind, cell) if kind else self._value(line, name, cell)
            except ValueError as error:
                raise ValueError(f"{error}, in the column {name!r}") from None
            if (self._is_padded or name in self._options.keys) and cell != cell.strip() and "S" in item[name]:
                advice = "keeps the spaces around it; to remove those of all cells, add --trim"
                self._findings.note("trim", line, f"{cell[:100]!r} in {name!r} {advice}")
        return item

    def _typed_value(self, line: int, name: str, kind: str, cell: str) -> AttributeValue:
        """Convert a cell whose heading names a type. Raises ValueError."""
        if self._is_console:
            return typed_cell(kind, cell)
        value = parse_cell(kind, cell)
        if kind in ("L", "M") and value[kind] and "console" not in self._findings.notes and nested_value(cell):
            self._note_console(line, name, "plain JSON, so each typed value becomes a map")
        return value

    def _value(self, line: int, name: str, cell: str) -> AttributeValue:
        """Convert a cell whose heading names no type, and update the column's suggestion. Raises ValueError."""
        options = self._options
        if name in options.types:
            return {options.types[name]: str(cell)}
        if name in options.booleans or type(cell) is BooleanCell:
            if (truth := _BOOLEANS.get(cell.strip().lower())) is None:
                raise ValueError(f"{cell[:100]!r} is not true, false, yes, no, 1 or 0")
            return {"BOOL": truth}
        if type(cell) is NumberCell:
            return {"N": str(cell)}
        if name in options.json_columns:
            return parse_plain(cell)
        is_null = cell == "null" and name not in options.keys
        if not self._is_console and (is_null or (cell[0] == "'" and unguarded(cell) != cell)):
            self._findings.note("literal", line, f"{cell[:100]!r} in {name!r} is stored as it is; {_CONSOLE_ADVICE}")
            if is_null:
                self._nullable.add(name)
        if name in options.keys:
            return {"S": unguarded(cell) if self._is_console else cell}
        if self._is_console:
            if value := nested_value(cell):
                return value
            cell = unguarded(cell)
        elif "console" not in self._findings.notes and len(cell) > 2 and nested_value(cell):
            self._note_console(line, name, "a string")
            self._suggestions[name] = ""
        # None means that this is the column's first cell, and "" that an earlier cell has ruled out every option.
        option = self._suggestions.get(name)
        if option != "" and cell != "null":
            fitting = _option_for(cell)
            self._suggestions[name] = fitting if option in (None, fitting) else ""
        return {"S": cell}

    def _note_console(self, line: int, name: str, reading: str) -> None:
        self._findings.note("console", line, f"DynamoDB JSON in {name!r} is read as {reading}; {_CONSOLE_ADVICE}")


def _column_for(name: str, columns: Collection[str], named: Collection[str], role: str) -> str:
    """Return the only one of `columns_for`, or the name if there is none. Raises FileError if there are several."""
    if len(found := columns_for(name, columns, named)) > 1:
        raise FileError(f"The columns {found[0]!r} and {found[1]!r} could both be {role}")
    return found[0] if found else name


def _option_for(cell: str) -> str:
    """Return the option for the type that a cell appears to have, or "" for ordinary text."""
    if cell.strip().lower() in ("true", "false"):
        return "--boolean"
    if cell.startswith(("[", "{")):
        with suppress(ValueError):
            # --json would misread DynamoDB JSON. The two-character cells [] and {} mean the same in both forms.
            return "--json" if parse_plain(cell) and (len(cell) == 2 or not nested_value(cell)) else ""
    return "--number" if is_number(cell) else ""


def is_number(cell: str) -> bool:
    """Return whether a cell would lose nothing as a number."""
    cell = unguarded(cell)
    return not _CODE.match(cell) and (cell.isdecimal() or bool(readings(cell)))
