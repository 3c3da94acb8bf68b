"""Says what the drill is doing while no workload prints its counts."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from trizone.scenario.threads import RepeatingThread

REMINDER_INTERVAL_S = 10.0


@contextmanager
def reminding(activity: str) -> Iterator[None]:
    """Print a line now and then for as long as the block runs. `activity` is such as "starting"."""
    began = time.monotonic()
    reminder = RepeatingThread(
        lambda: print(f"Still {activity} ({time.monotonic() - began:.0f} s)."), REMINDER_INTERVAL_S
    )
    try:
        yield
    finally:
        reminder.stop()
