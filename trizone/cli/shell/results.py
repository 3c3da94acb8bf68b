"""Writes items to standard output as a table, JSON lines or CSV, in constant memory.

No format passes on a control character from an item. JSON escapes it without loss.
"""

import io
import re
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

import orjson

from trizone.cli.shell.layout import lines_of
from trizone.console.model.cells import escape_invisible
from trizone.dynamo.values import Item
from trizone.errors import CommandError
from trizone.formats import typed_csv
from trizone.formats.plain_json import plain_text
from trizone.formats.rows import is_change
from trizone.toolkit.terminal.cells import width_of
from trizone.toolkit.terminal.progress import warn

CSV_COLUMNS_MAX: Final = 16_384
"""As many as Excel has."""
UNPAGED_ROWS: Final = 1_000
"""Without a pager, a table repeats its heading after this many rows, since it aligns only those in memory."""
_ROWS_BESIDE_ITEMS: Final = 4
"""A page also has a heading, a rule, the pager's question and the last line of the page before."""
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]|\r(?!\n)")
"""The characters in CSV that could control a terminal."""


def prepare_output() -> None:
    """Write UTF-8 to a file or pipe whatever the locale is, and let a terminal show what its encoding lacks."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding=None if sys.stdout.isatty() else "utf-8", errors="backslashreplace")


def write_json(items: Iterable[Item], *, is_typed: bool) -> None:
    """Write one line for each item."""
    for item in items:
        text = _typed_text(item) if is_typed else plain_text({"M": item})
        sys.stdout.write(escape_invisible(text) + "\n")


def _typed_text(item: Item) -> str:
    """Return DynamoDB JSON. An item that an import would take for a line of an export is written inside such a line."""
    looks_wrapped = item.keys() == {"Item"} or is_change(item)
    return orjson.dumps({"Item": item} if looks_wrapped else item).decode()


def write_csv(items: Iterable[Item], *, is_first: bool = True) -> bool:
    """Write typed CSV, and return whether there was any. Only the first result has a byte order mark.

    Any item may add a column, so the items wait in a temporary file until the last has come.
    """
    columns: dict[typed_csv.Column, None] = {}
    with tempfile.TemporaryFile() as waiting:
        for item in items:
            columns |= dict.fromkeys(typed_csv.columns_of(item))
            if len(columns) > CSV_COLUMNS_MAX:
                raise CommandError(f"The result has over {CSV_COLUMNS_MAX:,} columns; select fewer, or use JSON.", 1)
            waiting.write(orjson.dumps(item) + b"\n")
        if not columns:
            return False
        waiting.seek(0)
        order = list(columns)
        header = typed_csv.header_line(order)
        escapes = _write_csv_line(header if is_first else header.removeprefix("\ufeff"))
        for line in waiting:
            escapes += _write_csv_line(typed_csv.item_line(order, orjson.loads(line)))
    if escapes:
        warn("Control characters are shown as escapes such as \\u001b. A file or a pipe gets them exactly.")
    return True


def _write_csv_line(line: str) -> int:
    """Write the line, and return how many control characters were escaped in it, which only a terminal needs."""
    text, count = _CONTROL.subn(lambda found: escape_invisible(found[0]), line) if sys.stdout.isatty() else (line, 0)
    sys.stdout.write(text)
    return count


def write_table(items: Iterable[Item], first_columns: Sequence[str], wants_more: Callable[[], bool] | None) -> None:
    """Write a table. `wants_more` is asked before each further screen."""
    size = shutil.get_terminal_size()
    width = size.columns if sys.stdout.isatty() else sys.maxsize
    height = max(size.lines - _ROWS_BESIDE_ITEMS, 1) if wants_more else UNPAGED_ROWS
    is_first = True
    for batch in _batches(iter(items), height):
        for screen in _screens(lines_of(batch, first_columns, width), width, height + 2):
            if not is_first and wants_more and not wants_more():
                return
            is_first = False
            print(*screen, sep="\n", flush=True)


def _batches(items: Iterator[Item], count: int) -> Iterator[list[Item]]:
    while batch := list(islice(items, count)):
        yield batch


def _screens(lines: Iterable[str], width: int, height: int) -> Iterator[list[str]]:
    """Group the lines, so that each group fits the height even where lines wrap."""
    screen: list[str] = []
    used = 0
    for line in lines:
        rows = 1 + max(width_of(line) - 1, 0) // width
        if screen and used + rows > height:
            yield screen
            screen, used = [], 0
        screen.append(line)
        used += rows
    yield screen
