"""Arranges items as lines for a terminal: a table if that fits its width, else one block for each item. Pure."""

import re
from collections.abc import Sequence
from typing import Final

from trizone.console.model.cells import escape_invisible
from trizone.console.model.values import CELL_LENGTH_MAX, value_text
from trizone.dynamo.values import AttributeValue, Item
from trizone.formats.plain_json import plain_text
from trizone.toolkit.terminal.cells import padding, width_of

_GAP: Final = "  "
_NAME_WIDTH_MAX: Final = 30
"""In a block, one longer name does not indent all values."""
_LIKE_ANOTHER_TYPE: Final = re.compile(r"true|false|null|-?[0-9]+(\.[0-9]+)?|[\[{\"].*", re.DOTALL)


def lines_of(items: Sequence[Item], first_columns: Sequence[str], width: int) -> list[str]:
    """Return the lines that show the items. A missing attribute is an empty cell."""
    present = dict.fromkeys(name for item in items for name in item)
    names = [name for name in dict.fromkeys([*first_columns, *present]) if name in present]
    if names and len(_GAP) * len(names) <= width:
        table = _table(items, names)
        if max(map(width_of, table)) <= width:
            return table
    order = {name: place for place, name in enumerate(names)}
    return [line for item in items for line in _block(item, sorted(item, key=order.__getitem__), width)]


def cell_text(value: AttributeValue) -> str:
    """Return a value's text, which is cut if it is long, but never inside a top-level number.

    A string that looks like a value of another type gets quotes.
    """
    string = value.get("S", "")
    if len(string) < CELL_LENGTH_MAX and _LIKE_ANOTHER_TYPE.fullmatch(string):
        return escape_invisible(plain_text(value))
    return value_text(value)


def _table(items: Sequence[Item], names: Sequence[str]) -> list[str]:
    """Return a heading, a rule and one line for each item. Columns of numbers are aligned to the right."""
    columns = []
    for name in names:
        heading = _heading(name)
        cells = [cell_text(item[name]) if name in item else "" for item in items]
        width = max(map(width_of, [heading, *cells]))
        is_numeric = all("N" in item[name] for item in items if name in item)
        columns.append([_padded(text, width, on_left=is_numeric) for text in (heading, "-" * width, *cells)])
    return [_GAP.join(row).rstrip() for row in zip(*columns, strict=True)]


def _block(item: Item, names: Sequence[str], width: int) -> list[str]:
    """Return a rule, and one line for each of the item's attributes."""
    headings = [_heading(name) for name in names]
    indent = min(max(map(width_of, headings), default=0), _NAME_WIDTH_MAX)
    lines = ["-" * min(width, 40)]
    for name, heading in zip(names, headings, strict=True):
        lines.append(_padded(heading, indent, on_left=False) + _GAP + cell_text(item[name]))
    return lines


def _heading(name: str) -> str:
    return value_text({"S": name})


def _padded(text: str, width: int, *, on_left: bool) -> str:
    return padding(text, width) + text if on_left else text + padding(text, width)
