"""Judges stored times, which a wrong clock may have put into the future."""

from __future__ import annotations

from typing import Final

SKEW_MAX_S: Final = 60.0
"""A stored time that is further ahead comes from a wrong clock."""


def is_recent(time: float, now: float, seconds: float) -> bool:
    """Return whether `time` was less than `seconds` ago. A time from the future was not, and so blocks nothing."""
    return time - SKEW_MAX_S <= now < time + seconds
