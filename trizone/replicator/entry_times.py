"""Dates the membership entries that a replicator writes."""

from __future__ import annotations

from trizone.cluster.runtime.clock import Clock, Trust


def entry_time_ms(clock: Clock) -> int:
    """Return the time, or 0 while the clock is unchecked. `next_since` then dates the entry just after the last."""
    return 0 if clock.trust() is Trust.UNCHECKED else int(clock.wall() * 1000)
