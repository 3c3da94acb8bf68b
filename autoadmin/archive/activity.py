"""Measures for how long a table's snapshot or backup has done no work, which tells a slow backup from a stuck one.

The rate limit is shared by all tables, and may hold one page back for minutes. So waiting for it counts as work.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar
from math import inf
from typing import Final

from trizone.cluster.runtime.clock import Clock

_CURRENT: Final[ContextVar[Activity]] = ContextVar("activity")


class Activity:
    """The last work on one table's snapshots and backups."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._worked_at = -inf
        self._working = 0

    def adopt_task(self) -> None:
        """Count the `working` blocks of the running task, and of the tasks that it starts, as this table's."""
        _CURRENT.set(self)

    def note(self) -> None:
        """Note that some work is done."""
        self._worked_at = self._clock.boottime()

    @property
    def idle_s(self) -> float:
        """The seconds since the last work. It is infinite before the first."""
        return 0.0 if self._working else self._clock.boottime() - self._worked_at

    @staticmethod
    @contextlib.contextmanager
    def working() -> Iterator[None]:
        """Count the block as work of the table whose task runs it."""
        if (activity := _CURRENT.get(None)) is None:
            yield
            return
        activity._working += 1
        try:
            yield
        finally:
            activity._working -= 1
            activity.note()
