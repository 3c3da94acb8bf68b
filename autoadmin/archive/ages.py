"""Decides when the archive's retired objects are old enough to delete, even if a clock is or was wrong.

An object that is no longer needed is *retired*: the archive records the time, and keeps it for a grace period. No wrong
clock may cut that short. The *agreed time* is the time of day on which the zones agree; without it, a clock guesses.
"""

from typing import Final

from trizone.cluster.archive.manifest import DAY_MS
from trizone.cluster.runtime.clock import Clock, knows_time, may_delete_by_age

GUESS_ERROR_MS: Final = 100 * 365 * DAY_MS
"""How far a guessed time may be behind: a machine's clock can start in 1970."""


def latest_possible_ms(clock: Clock) -> int:
    """Return the agreed time, or without one a time that is surely not in the past."""
    return int(clock.wall() * 1000) + (0 if knows_time(clock) else GUESS_ERROR_MS)


class Ages:
    """Measures the age of stored times. A time in the future ages on the boot clock, from when it was first seen."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._seen_at: dict[int, float] = {}  # for each stored time that lay in the future: the boot time of that

    def has_expired(self, time_ms: int, lifetime_s: float) -> bool:
        """Return whether `lifetime_s` has passed since the Unix time `time_ms`; False without an agreed time."""
        if not may_delete_by_age(self._clock):
            return False
        now = self._clock.boottime()
        age_s = self._clock.wall() - time_ms / 1000
        if age_s < 0:
            self._seen_at.setdefault(time_ms, now)
        seen_for_s = now - self._seen_at.get(time_ms, now)
        return max(age_s, seen_for_s) >= lifetime_s
