"""Messages on standard error while a command works."""

from __future__ import annotations

import sys

from trizone.local.terminal import printable, progress_bar


def show_progress(fraction: float, items: int) -> None:
    """Replace the progress line of a terminal."""
    replace_line(f"{progress_bar(min(1.0, fraction))} {items:,} items")


def clear_progress() -> None:
    """Remove it."""
    replace_line("")


def warn(text: str) -> None:
    """Print a line that may quote a file."""
    clear_progress()
    print(printable(text[:2_000]), file=sys.stderr)


def replace_line(text: str) -> None:
    """Show the text in place of a terminal's last line."""
    if sys.stderr.isatty():
        print(f"\r\x1b[K{text}", end="", file=sys.stderr, flush=True)
