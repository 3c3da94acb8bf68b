"""Enforces the fault slow-node: it blocks the event loop at intervals, as a machine does that is short of CPU time."""

import asyncio
import threading
from collections.abc import Sequence

from trizone.cluster.faults.model import DEFAULT_PERIOD_S, DEFAULT_SHARE, Fault


class LoopStalls:
    """The stalls of the running event loop. Other threads go on, so a sync that has begun ends in its usual time."""

    def __init__(self) -> None:
        self._fault: Fault | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._closed = threading.Event()

    def follow(self, faults: Sequence[Fault]) -> None:
        """Stall as the newest of these faults asks, or not at all if there is none.

        In every `period` seconds, the loop runs for the fault's `share` of the time and is blocked for the rest.
        """
        fault = faults[-1] if faults and not self._closed.is_set() else None
        if fault == self._fault:
            return
        self._fault = fault
        if self._timer is not None:
            self._timer.cancel()
        if fault is not None:
            share, period_s = fault.share or DEFAULT_SHARE, fault.period or DEFAULT_PERIOD_S
            self._run_for(share * period_s, (1 - share) * period_s)

    def close(self) -> None:
        """End the stalls for good, so that the node can stop."""
        self._closed.set()
        self.follow([])

    def _run_for(self, run_s: float, stall_s: float) -> None:
        self._timer = asyncio.get_running_loop().call_later(run_s, self._stall, run_s, stall_s)

    def _stall(self, run_s: float, stall_s: float) -> None:
        self._closed.wait(stall_s)  # blocks the loop's thread on purpose
        self._run_for(run_s, stall_s)
