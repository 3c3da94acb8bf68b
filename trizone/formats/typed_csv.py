"""CSV that keeps every value, and in which a spreadsheet finds no formula, date or long number.

A column is an attribute with one type, such as "price (N)". An apostrophe in front marks a cell as text. A spreadsheet
that splits at semicolons or tabs ignores our quotes, so a formula after such a character gets an apostrophe too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final, TypeAlias

from trizone.dynamo.values import AttributeValue, Item
from trizone.formats.plain_json import parse_plain, plain_text

Column: TypeAlias = tuple[str, str]
"""An attribute's name and type."""

_HEADING: Final = re.compile(r"(.+) \((S|N|B|BOOL|NULL|L|M|SS|NS|BS)\)", re.DOTALL)
_LEFT_ALONE: Final = re.compile(
    r"(?!(?i:true|false)\s*$)[^\W\d_](?:[^\d(]*|[^(#@_]*[#@_][^(]*)|[\[{].*|0|[1-9][0-9]{0,10}"
)
"""Words, identifiers, JSON and short whole numbers. Letters with digits may be a date, such as MAR1."""
_INNER_FORMULA: Final = re.compile(r"""(?<=[;\t\r\n])(?=[ "]*[=+\-@]|')""")
_APOSTROPHE: Final = re.compile(r"(?:^|(?<=[;\t\r\n]))'")
_SCALARS: Final = ("S", "N", "B")


def columns_of(item: Item) -> list[Column]:
    """The columns that the item fills."""
    return [(name, kind) for name, value in item.items() for kind in value]


def header_line(columns: Sequence[Column]) -> str:
    """The first line, with the byte order mark by which Excel recognises UTF-8."""
    return "\ufeff" + _line(_escaped(f"{name} ({kind})", safe=name[0].isalpha()) for name, kind in columns)


def item_line(columns: Sequence[Column], item: Item) -> str:
    """An item's row. An empty cell is a missing attribute."""
    return _line(_cell(kind, item[name]) if kind in item.get(name, ()) else "" for name, kind in columns)


def parse_header(cells: Sequence[str]) -> list[Column]:
    """Empty unless every cell names a type."""
    found = [match for cell in cells if (match := _HEADING.fullmatch(_APOSTROPHE.sub("", cell)))]
    return [(match[1], match[2]) for match in found] if len(found) == len(cells) else []


def parse_item(columns: Sequence[Column], cells: Sequence[str]) -> Item:
    """The item, not validated yet. Raises ValueError."""
    item: Item = {}
    for (name, kind), cell in zip(columns, cells, strict=False):
        if not cell:
            continue
        if name in item:
            raise ValueError(f"The row has two values for {name!r}")
        text = _APOSTROPHE.sub("", cell)
        item[name] = {kind: text} if kind in _SCALARS else parse_plain(text.lower() if kind == "BOOL" else text)
        if kind not in item[name]:
            raise ValueError(f"The value of {name!r} is not of type {kind}")
    return item


def _cell(kind: str, value: AttributeValue) -> str:
    text = value[kind] if kind in _SCALARS else plain_text(value)
    return _escaped(text, safe=bool(_LEFT_ALONE.fullmatch(text)))


def _escaped(text: str, *, safe: bool) -> str:
    return ("" if safe else "'") + _INNER_FORMULA.sub("'", text)


def _line(cells: Iterable[str]) -> str:
    return ",".join(cell and '"' + cell.replace('"', '""') + '"' for cell in cells) + "\r\n"
