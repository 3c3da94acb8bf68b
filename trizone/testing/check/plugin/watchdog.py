"""Stops a test that does not end when `pytest --trizone-check` reruns it, and the check itself on a signal."""

from __future__ import annotations

import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from os import getpid
from types import FrameType
from typing import Any, Final

from _pytest.outcomes import Failed

from trizone.cluster.system.processes import raise_in_thread
from trizone.testing.check.plugin.call_sites import CallSites

BUSY_TIMEOUT_S: Final = 3.0
"""The CPU time that a rerun may take in addition to `SLOWDOWN_MAX` times the test's first run."""
TIMEOUT_S: Final = 15.0
"""The same for wall-clock time. It allows three retries with a backoff of 2, 4 and 8 s."""
SLOWDOWN_MAX: Final = 4
REPEAT_INTERVAL_S: Final = 1.0
_TIMERS: Final = {signal.ITIMER_REAL: signal.SIGALRM, signal.ITIMER_VIRTUAL: signal.SIGVTALRM}


class StoppedError(Failed):
    """Raised in a test that has run for too long. It is no `Exception`, yet pytest still ends the other fixtures."""


class Watchdog:
    """A time limit for the phases of a test. `has_fired` says whether it has stopped the latest block."""

    def __init__(self, sites: CallSites) -> None:
        self.has_fired = False
        self._sites = sites
        self._older_threads: set[int] = set()

    @contextmanager
    def limiting(self, usual_s: float) -> Iterator[None]:
        """Raise StoppedError in the block, and in the application's new threads, once it takes far too long.

        A loop that never waits may fill the memory, so CPU time has the lower limit.
        """
        self._older_threads = set(sys._current_frames())
        handlers = {number: signal.signal(number, self._fire) for number in _TIMERS.values()}
        tracer = sys.gettrace()
        for timer, seconds in zip(_TIMERS, (TIMEOUT_S, BUSY_TIMEOUT_S), strict=True):
            signal.setitimer(timer, seconds + SLOWDOWN_MAX * usual_s, REPEAT_INTERVAL_S)
        try:
            yield
        finally:
            for timer, number in _TIMERS.items():
                signal.setitimer(timer, 0)
                signal.signal(number, handlers[number] or signal.SIG_DFL)
            if self.has_fired:
                sys.settrace(tracer)

    def _fire(self, _number: int, frame: FrameType | None) -> None:
        """Handle a timer's signal: raise StoppedError in the application's new threads, and then in this one."""
        self.has_fired = True
        for thread, top in sys._current_frames().items():
            if thread == threading.get_ident():
                continue
            application_frames, _ = self._sites.callers(top)
            if application_frames and thread not in self._older_threads:
                raise_in_thread(thread, StoppedError)
        # A loop may catch everything. The next line of its `except` block raises again, from outside the `try`.
        application_frames, _ = self._sites.callers(frame)
        for caller in application_frames:
            caller.frame.f_trace = _raise_at_line
        sys.settrace(lambda *_: None)  # `f_trace` works only while a global tracer is set
        raise StoppedError


@contextmanager
def interrupting_on_termination() -> Iterator[None]:
    """Treat SIGTERM and SIGHUP like Ctrl-C, unless the suite handles them, so that a cancelled job leaves a report."""
    owner = getpid()

    def interrupt(number: int, _frame: FrameType | None) -> None:
        if signal.getsignal(number) is not interrupt:
            return  # the application's own handler has called its predecessor
        signal.signal(number, signal.SIG_DFL)
        if getpid() != owner:  # a test's forked child must end as it would without the check
            signal.raise_signal(number)
        raise KeyboardInterrupt

    numbers = [each for each in (signal.SIGTERM, signal.SIGHUP) if signal.getsignal(each) == signal.SIG_DFL]
    for number in numbers:
        signal.signal(number, interrupt)
    try:
        yield
    finally:
        for number in numbers:
            if signal.getsignal(number) is interrupt:
                signal.signal(number, signal.SIG_DFL)


def _raise_at_line(_frame: FrameType, event: str, _value: Any) -> Any:
    if event == "line":
        raise StoppedError
    return _raise_at_line
