"""Paces the commands that repeat a check until it passes."""

import time
from collections.abc import Iterator
from typing import Final

INTERVAL_S: Final = 1.0


def attempts_within(seconds: float) -> Iterator[None]:
    """Yield at once, and then after each pause until the time is over."""
    deadline = time.monotonic() + seconds
    yield
    while (left := deadline - time.monotonic()) > 0:
        time.sleep(min(left, INTERVAL_S))
        yield
