"""Collects what goes wrong during one run, including errors that the run's own checks would hide."""

import linecache
import logging
import traceback
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count
from unittest.mock import patch

from tests.support.simulated.process import Process
from tests.support.simulated.virtual_loop import VirtualLoop
from tests.support.unforeseen import expecting_errors


class _CutShort(BaseException):
    """Ends a brief run. No handler in the product catches it."""


@dataclass
class Observation:
    """What one run has shown."""

    findings: list[str] = field(default_factory=list)
    """The checkers' violations, or the exception that ended the run."""
    errors: list[str] = field(default_factory=list)
    """Tracebacks that were logged or ended a simulated task. A story may notice only that a node is silent."""
    is_cut_short: bool = False

    def note(self, error):
        """Keep an error's traceback, unless it comes from tearing a brief run down."""
        if not self.is_cut_short:
            self.errors.append("".join(traceback.format_exception(error)))


@contextmanager
def observing():
    """Yield the observation of the block. An exception in it becomes a finding."""
    seen = Observation()
    try:
        with _logged_errors(seen.note), _failed_tasks(seen.note), expecting_errors():
            yield seen
    except (Exception, _CutShort) as error:
        seen.note(error)
        if not seen.is_cut_short:
            seen.findings.append(_describe(error))


def cut_short(seen, turns):
    """Return a context manager that ends a simulation after so many turns of its event loop."""
    run_once, numbers = VirtualLoop._run_once, count(1)

    def counted(loop):
        if next(numbers) % turns == 0:  # which bounds the teardown as well
            seen.is_cut_short = True
            raise _CutShort
        run_once(loop)

    return patch.object(VirtualLoop, "_run_once", counted)


def _describe(error):
    """Return the error with the function and statement that raised it, since many assertions have no message."""
    frame = traceback.extract_tb(error.__traceback__)[-1]
    lines = linecache.getlines(frame.filename)[frame.lineno - 1 : frame.end_lineno]
    return f"{type(error).__name__}: {error}\nin {frame.name}: {' '.join(map(str.strip, lines))}"


@contextmanager
def _logged_errors(note):
    """Watch log records as they are created, because scenarios replace the handlers."""
    create = logging.getLogRecordFactory()

    def noting(*arguments, **keywords):
        record = create(*arguments, **keywords)
        if record.exc_info:
            note(record.exc_info[1])
        return record

    logging.setLogRecordFactory(noting)
    try:
        yield
    finally:
        logging.setLogRecordFactory(create)


def _failed_tasks(note):
    initialize = Process.__init__

    def watched(process, name, failed):
        def noting(name, error):
            note(error)
            failed(name, error)

        initialize(process, name, noting)

    return patch.object(Process, "__init__", watched)
