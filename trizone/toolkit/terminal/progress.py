"""How long-running work reports its progress, and how a terminal shows that.

An engine, such as an import or a restore, takes a `ProgressCallback` and prints nothing. The command line passes
`print_progress`; the console and `Cluster` pass their own.
"""

import shutil
import sys
import time
from collections.abc import Callable, Collection
from typing import Final, Literal, NamedTuple

from trizone.cluster.forecast import Forecast, outlook
from trizone.toolkit.terminal.cells import cropped
from trizone.toolkit.terminal.text import printable, progress_bar


class ProgressEvent(NamedTuple):
    """One report of progress.

    A "status" replaces the previous status. A "step" reports finished work, and a "warning" needs attention.
    """

    kind: Literal["status", "step", "warning"]
    text: str
    fraction: float | None = None
    """For a status: how much of the work is done, from 0 to 1, if that is known."""


type ProgressCallback = Callable[[ProgressEvent], None]
NO_STATUS: Final = ProgressEvent("status", "")
"""Removes the status. An engine sends it when its work ends, for whatever reason."""


def status_of_parts(text: str, parts: Collection[tuple[int, float]]) -> ProgressEvent:
    """Return the status of work whose parts are given by their bytes and the shares of them that are done."""
    total = sum(size + 1 for size, _ in parts)
    return ProgressEvent("status", text, sum((size + 1) * fraction for size, fraction in parts) / max(1, total))


class StatusLine:
    """Turns one status after another into a line with a bar and the remaining time."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._forecast = Forecast()

    def text(self, status: ProgressEvent) -> str:
        """Return the line. A status without a fraction ends the work that the forecast was for."""
        if status.fraction is None:
            self._forecast = Forecast()
            return printable(status.text)
        forecast, now, fraction = self._forecast, self._clock(), min(1.0, status.fraction)
        forecast.observe(now, fraction, pulse=status.text)
        words = filter(None, (printable(status.text), outlook(forecast.remaining_s(now), forecast.stalled_s(now))))
        return f"{progress_bar(fraction)} {', '.join(words)}"


_last_line: Final = StatusLine()


def print_progress(event: ProgressEvent) -> None:
    """Print a step on standard output, a warning on standard error, and a status only on a terminal's last line."""
    if event.kind == "status":
        replace_line(_last_line.text(event))
    elif event.kind == "warning":
        warn(event.text)
    else:
        clear_progress()
        encoding = sys.stdout.encoding or "utf-8"  # a step may quote a file, and the locale may be ASCII
        print(printable(event.text).encode(encoding, "backslashreplace").decode(encoding), flush=True)


def print_progress_to_stderr(event: ProgressEvent) -> None:
    """Print any event on standard error, to leave standard output to the program that the work is a part of."""
    print_progress(event._replace(kind="warning") if event.kind == "step" else event)


def ignore_progress(_event: ProgressEvent) -> None:
    """Show nothing."""


def clear_progress() -> None:
    """Remove the status from a terminal."""
    replace_line("")


def warn(text: str) -> None:
    """Print a line on standard error. It is shortened and escaped, because it may quote a file."""
    clear_progress()
    print(printable(text[:2_000]), file=sys.stderr)


def replace_line(text: str) -> None:
    """Show the text in place of a terminal's last line. It is cut to fit, since a second line could not be erased."""
    if sys.stderr.isatty():
        width = shutil.get_terminal_size().columns - 1
        print(f"\r\x1b[K{cropped(printable(text), width)}", end="", file=sys.stderr, flush=True)
