"""The cells of the console's tables, and how numbers, sizes and times read in them."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

import msgspec

from trizone.cluster.catalog.splits import DELETED_MARK
from trizone.toolkit.terminal.sizes import size_text

UNKNOWN: Final = "–"
_GOOD: Final = {"ok", "on", "up", "active", "available", "completed", "enabled", "insert", "leader", "follower"}
_BAD: Final = {
    "unavailable",
    "failing",
    "no leader",
    "no majority",
    "killed",
    "down",
    "failed",
    "creation_failed",
    "enable_failed",
    "remove",
}
# The states of a table whose encryption key cannot be used.
_BAD_KEY: Final = {"locked", "inaccessible_encryption_credentials"}
_INVISIBLE: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u200b\u2028-\u202e\u2066-\u2069\ufeff]")
"""Joiners are not among these, because emoji and several scripts need them."""


class GridCell(msgspec.Struct, frozen=True, omit_defaults=True):
    """One cell of a table on a page.

    `style` has CSS classes, and `bar` is a fraction. With `action` the cell is a button that sends that string.
    A cell may instead consist of `parts`, each of which may have a `label` above it.
    """

    text: str
    style: str = ""
    link: str = ""
    action: str = ""
    bar: float | None = None
    label: str = ""
    parts: tuple[GridCell, ...] = ()


type Cells = Sequence[GridCell | str]


def lines(*parts: GridCell, style: str = "") -> GridCell:
    """Return a cell that has these parts one below the other, without the empty ones."""
    return GridCell("", f"lines {style}", parts=tuple(each for each in parts if each.text))


def badge(state: str) -> GridCell:
    """A state in its colour."""
    state = state.lower()
    return GridCell(state, f"badge {'good' if state in _GOOD else 'bad' if state in _BAD | _BAD_KEY else 'warn'}")


def share(fraction: float) -> GridCell:
    """A bar with its percentage."""
    return GridCell(f"{fraction:.0%}", bar=round(min(1.0, fraction), 2))


def table_link(name: str) -> GridCell:
    """A link to a table, also for "table/index". Internal tables have no name, and deleted ones no page."""
    if name.endswith(DELETED_MARK):
        return GridCell(name, "muted")
    return GridCell(name, link=f"/tables/{name.partition('/')[0]}") if name else GridCell("internal", "muted")


def escape_invisible(text: str) -> str:
    """Escape the characters that a browser would hide, or that would reverse the text after them."""
    return _INVISIBLE.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def count_text(count: int | None) -> str:
    """Such as 1,000,000."""
    return UNKNOWN if count is None else f"{count:,}"


def rate_text(rate: float | None) -> str:
    """Format a rate with two significant digits, so that a steady load does not redraw the page."""
    if rate and rate < 0.1:
        return "< 0.1"
    return UNKNOWN if rate is None else f"{float(f'{rate:.2g}'):,.1f}".removesuffix(".0")


def size_or_unknown(size: int | None) -> str:
    """Format a number of bytes, which may be unknown."""
    return UNKNOWN if size is None else size_text(size)


def time_text(seconds: float | None) -> str:
    """A Unix time in UTC."""
    return UNKNOWN if seconds is None else f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S} UTC"
