"""Checks how long ago a stored time was, for limits such as "four changes a day".

A wrong clock may have stored a time far in the future, which must not block changes until then.
"""

from typing import Final

SKEW_MAX_S: Final = 60.0
"""A stored time that is further ahead comes from a wrong clock."""


def is_recent(time: float, now: float, seconds: float) -> bool:
    """Return whether `time` was less than `seconds` ago. It is False if `time` is over `SKEW_MAX_S` ahead."""
    return time - SKEW_MAX_S <= now < time + seconds
