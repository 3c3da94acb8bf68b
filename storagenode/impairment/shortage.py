"""Tells whether a node that is at its limit lacks memory or CPU. Pure.

A shortage moves no work, since the load would follow it to any other node. It is only shown to operators.
"""

from operator import sub
from typing import Final, NamedTuple

from trizone.cluster.impairments import Impairment, Shortage
from trizone.cluster.runtime.starvation import starvation
from trizone.storagenode.impairment.signs import FLOORS, OWN_WORK_FACTOR

WINDOW_S: Final = 5.0
CPU_SHARE_MIN: Final = 0.9
CORE_WAIT_SHARE_MIN: Final = 0.3
LOOP_FAULTS_MIN: Final = 100
"""Page faults of the event loop in a second. On a cloud volume they take a tenth of its time."""
WAITING_MIN: Final = 1.0
WAIT_MIN_S: Final = 0.005
"""Pages are a limit if so many requests wait for them on average, and each for so long: several reads of a volume."""


class ResourceTotals(NamedTuple):
    """Counters since the node's start. `waits` and `waited_s` are those of clients' requests and applies for pages."""

    seconds: float = 0.0
    cpu_s: float = 0.0
    late_s: float = 0.0
    loop_faults: float = 0
    waits: float = 0
    waited_s: float = 0.0
    reads: float = 0
    core_wait_s: float = 0.0


def shortage_between(first: ResourceTotals, last: ResourceTotals) -> tuple[Shortage | None, str]:
    """Return what the node has lacked between two readings, if anything, and the measurement in words."""
    rate = ResourceTotals(*(change / (last.seconds - first.seconds) for change in map(sub, last, first)))
    cpu = f"it uses {rate.cpu_s:.0%} of a core"
    if starved := starvation(rate.cpu_s, rate.core_wait_s):
        return Shortage.CPU, starved
    if rate.loop_faults >= LOOP_FAULTS_MIN:
        return Shortage.MEMORY, f"it stands still for a page {rate.loop_faults:,.0f} times a second, and {cpu}"
    # A loop without spare time also makes the waits for pages look long, so this comes first.
    if rate.cpu_s >= CPU_SHARE_MIN or FLOORS[Impairment.SLOW_PROCESS] <= rate.late_s <= OWN_WORK_FACTOR * rate.cpu_s:
        return Shortage.CPU, f"{cpu}, and reads from its disk {rate.reads:,.0f} times a second"
    if rate.waited_s >= max(WAITING_MIN, WAIT_MIN_S * rate.waits):
        if rate.core_wait_s >= CORE_WAIT_SHARE_MIN:
            return Shortage.CPU, f"{cpu}, and waits for one {rate.core_wait_s:.0%} of the time"
        wait_ms = 1000 * rate.waited_s / rate.waits
        return (
            Shortage.MEMORY,
            f"requests wait {wait_ms:,.0f} ms for pages at {rate.reads:,.0f} reads a second, and {cpu}",
        )
    return None, ""
