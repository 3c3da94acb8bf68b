"""Prints aligned tables that never cut a cell, and prose that fits the terminal."""

import os
import re
import shutil
import sys
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from trizone.toolkit.terminal.cells import padding, width_of
from trizone.toolkit.terminal.text import printable

# ANSI style codes.
BOLD = "1"
RED = "31"
GREEN = "32"
YELLOW = "33"
WRAPPED_WIDTH_MIN = 20
"""With less room than this, a text is left for the terminal to break."""
_GAP = "  "
_COMMAND_OR_WORD = re.compile(r" *(?:\S*(?:trizone|systemctl|kubectl|docker) |\\).*?(?:[.,;] +|$)| *\S+ *")
"""A command reaches to the end of its clause."""


class Styled(NamedTuple):
    """A cell with an ANSI style, which only a terminal gets."""

    text: str
    style: str


def print_table(
    columns: Sequence[str], rows: Iterable[Sequence[object]], *, if_empty: str = "", optional: Sequence[str] = ()
) -> None:
    """Print one line for the column names and one for each row. An empty cell is a dash.

    Without rows, the text `if_empty` takes the table's place, if there is one. A terminal that is too narrow goes
    without the columns in `optional`, the first of them first, and then gets the last column on several lines.
    """
    lines = [[Styled(column, BOLD) for column in columns]]
    for row in rows:
        lines.append([_cell(value) for value in row])
    if if_empty and len(lines) == 1:
        print(if_empty)
        return
    widths = dict(enumerate(max(width_of(cell.text) for cell in column) for column in zip(*lines, strict=True)))
    room = _terminal_width()
    for name in optional:
        if sum(widths.values()) + len(_GAP) * (len(widths) - 1) > room:
            del widths[columns.index(name)]
    *others, last = widths
    indent = sum(widths[index] + len(_GAP) for index in others)
    coloured = _has_colours()
    for line in lines:
        start = "".join(_padded(line[index], widths[index], coloured) + _GAP for index in others)
        for part in _wrapped(line[last].text, room - indent):
            print((start + _padded(line[last]._replace(text=part), 0, coloured)).rstrip())
            start = " " * indent


def print_wrapped(text: str, indent: str = "") -> None:
    """Print an indented line of prose. A terminal gets it broken between words, but never within a command."""
    for part in _wrapped(printable(text), _terminal_width() - len(indent)):
        print(indent + part)


def _terminal_width() -> int:
    """Return how long a line of standard output may be. A pipe or a file has no limit."""
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else sys.maxsize


def _wrapped(text: str, width: int) -> list[str]:
    if width_of(text) <= width or width < WRAPPED_WIDTH_MIN:
        return [text]
    lines = [""]
    for word in _COMMAND_OR_WORD.findall(text):
        if lines[-1] and width_of(lines[-1] + word.rstrip()) > width:
            lines.append("")
        lines[-1] += word
    return [line.rstrip() for line in lines]


def _padded(cell: Styled, width: int, coloured: bool) -> str:
    shown = f"\x1b[{cell.style}m{cell.text}\x1b[0m" if cell.style and coloured else cell.text
    return shown + padding(cell.text, width)


def _has_colours() -> bool:
    """Return whether standard output may get ANSI styles."""
    return sys.stdout.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"


def _cell(value: object) -> Styled:
    if isinstance(value, Styled):
        text, style = value
    else:
        text = "" if value is None else str(value)
        style = ""
    return Styled(printable(text) or "-", style)
