"""Records the faults, events and traffic of a scenario's run for its report, and prints them as progress."""

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Literal, NamedTuple

from trizone.scenario.traffic import TrafficSeries
from trizone.toolkit.terminal.text import printable

EVENTS_MAX = 5_000
type EventKind = Literal["down", "leader", "rebuild", "recovery", "note"]


@dataclass
class FaultSpan:
    """The period in which a fault was in effect.

    `hits` counts the affected requests, and is None for a fault that does not act on requests. `problem` says why the
    fault did not run as planned.
    """

    label: str
    began: float
    ended: float
    hits: int | None = None
    problem: str = ""


class RunEvent(NamedTuple):
    """Something that the cluster or the run did."""

    at: float
    kind: EventKind
    text: str


class Chronicle:
    """The record of one run. All its times are seconds after `began`, which is a time of `time.monotonic`."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.faults: list[FaultSpan] = []
        self.events: list[RunEvent] = []
        self.traffic = TrafficSeries()

    def now(self) -> float:
        """Return the seconds since the run began."""
        return time.monotonic() - self.began

    def say(self, text: str) -> None:
        """Print a line of progress, which the report leaves out."""
        with suppress(OSError):  # a closed terminal must not prevent the clean-up
            sys.stderr.write(f"{self.now():6.1f} s  {printable(text)}\n")

    def mark(self, kind: EventKind, text: str, at: float | None = None) -> None:
        """Record and print an event, which by default happens now."""
        if len(self.events) < EVENTS_MAX:
            self.events.append(RunEvent(self.now() if at is None else at, kind, text))
        self.say(text)

    def begin_fault(self, label: str) -> FaultSpan:
        """Record that a fault begins now."""
        span = FaultSpan(label, self.now(), self.now())
        self.faults.append(span)
        self.say(f"Fault begins: {label}")
        return span

    def end_fault(self, span: FaultSpan) -> None:
        """Record that the fault ends now."""
        span.ended = self.now()
        self.say(f"Fault ends: {span.label}")

    @contextmanager
    def fault(self, label: str) -> Iterator[FaultSpan]:
        """Record a fault that lasts as long as the block."""
        span = self.begin_fault(label)
        try:
            yield span
        finally:
            self.end_fault(span)
