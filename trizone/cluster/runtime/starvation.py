"""Notices that a process is *starved*: ready to run for most of the time, but seldom given a core."""

import asyncio
import logging
from collections.abc import Callable
from math import inf
from typing import Final

WINDOW_S: Final = 5.0
WARNING_INTERVAL_S: Final = 60.0
WAIT_SHARE_MIN: Final = 0.5
WAIT_PER_CPU_MIN: Final = 4.0
"""A process that gets more than a fifth of the time that it asks for is only slowed down."""
REMEDY: Final = (
    "Stop other work on its machine, or raise its CPU limit. Until then, a larger timer_scale prevents outages."
)

_log = logging.getLogger(__name__)


def starvation(cpu_share: float, wait_share: float) -> str:
    """Return the measurement in words if these shares of the time mean starvation, and otherwise ""."""
    if wait_share < max(WAIT_SHARE_MIN, WAIT_PER_CPU_MIN * cpu_share):
        return ""
    return f"it gets {cpu_share:.0%} of a core, and waits for one {wait_share:.0%} of the time"


async def log_starvation(cpu_seconds: Callable[[], float], core_wait_seconds: Callable[[], float]) -> None:
    """Warn once a minute while this process is starved, until cancelled."""
    now, warned_at = asyncio.get_running_loop().time, -inf
    while True:
        began_at, cpu_s, wait_s = now(), cpu_seconds(), core_wait_seconds()
        await asyncio.sleep(WINDOW_S)
        seconds = now() - began_at
        found = starvation((cpu_seconds() - cpu_s) / seconds, (core_wait_seconds() - wait_s) / seconds)
        if found and now() - warned_at >= WARNING_INTERVAL_S:
            warned_at = now()
            _log.warning("this process is starved of CPU: %s. %s", found, REMEDY)
