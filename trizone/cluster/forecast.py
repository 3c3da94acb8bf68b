"""Estimates the remaining time of long work from its recent steps, and notices when it stands still. Pure."""

from math import ceil, exp, inf
from typing import Final

MEMORY_S: Final = 300.0
"""A step that is so old counts about a third as much as the newest."""
STALL_S: Final = 60.0
"""Work stands still if it takes no step for so long, and for twice as long as its last step took, up to a limit."""
MEASURED_S: Final = 5.0
MEASURED_SHARE: Final = 0.05
AMPLY_MEASURED_S: Final = 60.0
"""An estimate needs steps over that time and share of the work, or over this time. The first are often tiny."""


class Forecast:
    """Follows one piece of work. Times come from any steady clock.

    A *step* is a change of the share that is done. Some say nothing about the speed, and are left out: one that goes
    back, begins a stage or ends a standstill, and the first within a stage, which may be the jump to a checkpoint.
    """

    def __init__(self) -> None:
        self.fraction = 0.0
        self._stage = ""
        self._pulse: object = None
        self._stepped_at = self._alive_at = inf
        self._step_s: float | None = None
        self._gained = self._seconds = 0.0  # the weighted sums over the steps

    def observe(self, now: float, fraction: float, stage: str = "", pulse: object = None) -> None:
        """Note the share that is done. A changed `pulse`, such as a checkpoint, shows life without a step."""
        if self._stepped_at == inf:
            self._stepped_at = self._alive_at = now
        elif (fraction, stage) != (self.fraction, self._stage):
            step_s = now - self._stepped_at
            is_typical = self._step_s is not None and stage == self._stage and not self._is_long(step_s)
            if is_typical and fraction > self.fraction:
                weight = exp(-step_s / MEMORY_S)
                self._gained = self._gained * weight + fraction - self.fraction
                self._seconds = self._seconds * weight + step_s
            self._stepped_at, self._alive_at, self._step_s = now, now, step_s if stage == self._stage else None
        elif pulse != self._pulse:
            self._alive_at = now
        self.fraction, self._stage, self._pulse = fraction, stage, pulse

    def stalled_s(self, now: float) -> int:
        """Return for how long the work has stood still, or 0 if it moves."""
        return int(now - self._alive_at) if self._is_long(now - self._alive_at) else 0

    def remaining_s(self, now: float) -> int | None:
        """Return the estimate. It is None until enough is measured, while a step is overdue, and after the last."""
        needed_s = MEASURED_S if self._gained >= MEASURED_SHARE else AMPLY_MEASURED_S
        if self._seconds < needed_s or self.fraction >= 1 or self._is_long(now - self._stepped_at):
            return None
        return ceil((1 - self.fraction) * self._seconds / self._gained)

    def _is_long(self, seconds: float) -> bool:
        return seconds >= max(STALL_S, 2 * min(self._step_s or 0.0, MEMORY_S))


def rough_duration(seconds: float) -> str:
    """Return a time for people, such as "40 s", "12 minutes" or "3.5 hours"."""
    if seconds < 120:
        return f"{max(1.0, seconds):.0f} s"
    return f"{seconds / 60:.0f} minutes" if seconds < 7_200 else f"{seconds / 3_600:,.1f} hours"


def outlook(remaining_s: int | None, stalled_s: int) -> str:
    """Return the words for a forecast, or "" if there is none yet."""
    if stalled_s:
        return f"no progress for {rough_duration(stalled_s)}"
    return "" if remaining_s is None else f"about {rough_duration(remaining_s)} to go"
