"""A router's latency and errors in the last minutes, for the console's charts.

The router copies the counters of its metrics once per step, so requests pay nothing for this history.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from operator import sub
from typing import Final

import msgspec

PATH: Final = "/trizone/traffic"
STEP_S: Final = 5
STEPS_KEPT: Final = 60
ERROR_KINDS: Final = ("Server errors", "Throttled", "Other client errors")
type Counts = list[int]
"""Numbers of item requests: one for each of `ERROR_KINDS`, then one for each bucket of a latency `Histogram`."""


class TrafficPage(msgspec.Struct, frozen=True):
    """The finished steps, oldest first. `router` differs between routers and between their processes."""

    router: str
    steps: list[Counts]


class TrafficHistory:
    """Keeps the growth of `totals` in each step."""

    def __init__(self, router: str, totals: Callable[[], Counts]) -> None:
        self._router, self._totals = router, totals
        self._steps: deque[Counts] = deque(maxlen=STEPS_KEPT)

    async def run(self) -> None:
        """Record steps until cancelled."""
        new = self._totals()
        while True:
            await asyncio.sleep(STEP_S)
            old, new = new, self._totals()
            self._steps.append(list(map(sub, new, old)))

    async def serve(self, _request: object) -> bytes:
        """Return the `TrafficPage` as JSON."""
        return msgspec.json.encode(TrafficPage(self._router, list(self._steps)))
