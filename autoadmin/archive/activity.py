"""Measures for how long a table's snapshot or backup has done no work, which tells a slow backup from a stuck one.

All tables share the rate limit and the turns at the storage nodes, which may hold one step back for minutes. So waiting
for the rate limit counts as work, and so does waiting in a queue that moves. Neither counts while the steps only fail.
"""

import contextlib
from collections import Counter
from collections.abc import Iterator
from contextvars import ContextVar
from math import inf
from typing import Final

from trizone.cluster.runtime.clock import Clock

FAILING_S: Final = 10.0
"""Failures that go on for so long are no passing trouble. An election takes less."""

_CURRENT: Final[ContextVar[list[Activity]]] = ContextVar("activities")
"""Those for which the running task works: its table's, and those of the queues in which it has a turn."""


class Activity:
    """The last work on one table's snapshots and backups, or of those that hold the turns of one queue."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._worked_at = -inf
        self._waits: Counter[Activity | None] = Counter()  # by their queue; None is the rate limit
        self._first_failure_at = inf  # since the last work
        self._is_failing = False

    def adopt_task(self) -> None:
        """Count the `waiting` blocks of the running task, and of the tasks that it starts, as this table's."""
        _CURRENT.set([self])

    def note(self) -> None:
        """Note that some work is done."""
        self._worked_at = self._clock.boottime()
        self._first_failure_at, self._is_failing = inf, False

    def note_failure(self) -> None:
        """Note that a step has failed, and must be repeated."""
        now = self._clock.boottime()
        self._first_failure_at = min(self._first_failure_at, now)
        self._is_failing = now - self._first_failure_at >= FAILING_S

    @property
    def idle_s(self) -> float:
        """The seconds since the last work. It is infinite before the first."""
        awaited = () if self._is_failing else (0.0 if queue is None else queue.idle_s for queue in self._waits)
        return min((self._clock.boottime() - self._worked_at, *awaited))

    @contextlib.contextmanager
    def turn(self) -> Iterator[None]:
        """Count the running task's waits in the block as this queue's work, and also the end of the block."""
        current = _CURRENT.get([])
        current.append(self)
        try:
            yield
        finally:
            current.remove(self)
            self.note()

    @staticmethod
    @contextlib.contextmanager
    def waiting(queue: Activity | None = None) -> Iterator[None]:
        """Count the block as work of the running task: always, or else as long as the `queue` works."""
        current = tuple(_CURRENT.get(()))
        for each in current:
            each._waits[queue] += 1
        try:
            yield
        finally:
            for each in current:
                each._end_wait(queue)

    def _end_wait(self, queue: Activity | None) -> None:
        self._waits[queue] -= 1
        if not self._waits[queue]:
            del self._waits[queue]
        if not self._is_failing:
            self._worked_at = self._clock.boottime()
