"""Writes and parses lossless CSV, whose cells a spreadsheet cannot mistake for formulas, dates or long numbers.

A column is an attribute with one type, such as "price (N)". An apostrophe in front marks a cell as text. A spreadsheet
that splits at semicolons or tabs ignores our quotes, so a formula after such a character gets an apostrophe too.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Final

from trizone.dynamo.values import AttributeValue, Item
from trizone.formats.plain_json import parse_plain, plain_text

type Column = tuple[str, str]
"""An attribute's name and type."""

_HEADING: Final = re.compile(r"(.+) \((S|N|B|BOOL|NULL|L|M|SS|NS|BS)\)", re.DOTALL)
_LEFT_ALONE: Final = re.compile(
    r"(?!(?i:true|false)\s*$)[^\W\d_](?:[^\d(]*|[^(#@_]*[#@_][^(]*)|[\[{].*|0|[1-9][0-9]{0,10}"
)
"""Cells that need no apostrophe: words, identifiers, JSON and short integers. MAR1 needs one, as it may be a date."""
_INNER_FORMULA: Final = re.compile(r"""(?<=[;\t\r\n])(?=[ "]*[=+\-@]|')""")
_APOSTROPHE: Final = re.compile(r"(?:^|(?<=[;\t\r\n]))'")
_SCALARS: Final = ("S", "N", "B")


def columns_of(item: Item) -> list[Column]:
    """Return the columns that the item fills."""
    return [(name, kind) for name, value in item.items() for kind in value]


def header_line(columns: Sequence[Column]) -> str:
    """Return the first line, with the byte order mark by which Excel recognises UTF-8."""
    return "\ufeff" + _line(_escaped(f"{name} ({kind})", safe=name[0].isalpha()) for name, kind in columns)


def item_line(columns: Sequence[Column], item: Item) -> str:
    """Return an item's row. An empty cell is a missing attribute."""
    return _line(_cell(kind, item[name]) if kind in item.get(name, ()) else "" for name, kind in columns)


def parse_heading(cell: str) -> Column | None:
    """Parse a heading such as "price (N)". Return None if it names no type."""
    match = _HEADING.fullmatch(unescaped(cell))
    return (match[1], match[2]) if match else None


def parse_cell(kind: str, cell: str) -> AttributeValue:
    """Convert a cell to a value of the type `kind`, without validating it. Raises ValueError."""
    text = unescaped(cell)
    if kind in _SCALARS:
        return {kind: text}
    value = parse_plain(text.lower() if kind == "BOOL" else text)
    if kind not in value:
        raise ValueError(f"The value is not of type {kind}")
    return value


def unescaped(cell: str) -> str:
    """Return the cell without the apostrophes that mark it as text."""
    return _APOSTROPHE.sub("", cell)


def _cell(kind: str, value: AttributeValue) -> str:
    text = value[kind] if kind in _SCALARS else plain_text(value)
    return _escaped(text, safe=bool(_LEFT_ALONE.fullmatch(text)))


def _escaped(text: str, *, safe: bool) -> str:
    """Put an apostrophe before each formula inside the text, and at its start unless that is `safe`."""
    return ("" if safe else "'") + _INNER_FORMULA.sub("'", text)


def _line(cells: Iterable[str]) -> str:
    quoted = ('"' + cell.replace('"', '""') + '"' if cell else "" for cell in cells)
    return ",".join(quoted) + "\r\n"
