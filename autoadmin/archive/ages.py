"""Dates what the archive retires, and judges its age, so that no wrong time cuts a grace period short."""

from __future__ import annotations

from typing import Final

from trizone.cluster.archive.manifest import DAY_MS
from trizone.cluster.runtime.clock import Clock, knows_time, may_delete_by_age

GUESS_ERROR_MS: Final = 100 * 365 * DAY_MS
"""A guessed time can be that of a machine which has started in 1970."""


def latest_possible_ms(clock: Clock) -> int:
    """Return the agreed time, or without one a time that is surely not in the past."""
    return int(clock.wall() * 1000) + (0 if knows_time(clock) else GUESS_ERROR_MS)


class Ages:
    """Judges stored times. One from the future ages on the boot clock, from when it was first seen."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._seen_at: dict[int, float] = {}

    def has_expired(self, time_ms: int, lifetime_s: float) -> bool:
        """Return whether something from that time may be deleted."""
        if not may_delete_by_age(self._clock):
            return False
        now = self._clock.boottime()
        if (age_s := self._clock.wall() - time_ms / 1000) < 0:
            self._seen_at.setdefault(time_ms, now)
        return max(age_s, now - self._seen_at.get(time_ms, now)) >= lifetime_s
