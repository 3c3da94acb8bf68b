"""Keeps what the holders of fault leases say they are doing, for the console.

A drill that kills containers sets no fault, so nothing else explains its outages. The steps stay in the router that
gets the renewals, because the auto-admin that keeps the leases may be among the killed.
"""

from typing import Final

import msgspec

from trizone.cluster.faults.model import LEASE_S, LeaseRenewal
from trizone.cluster.runtime.clock import Clock

STEPS_MAX: Final = 100
STEP_LENGTH_MAX: Final = 200


class LeaseSteps:
    """Each step lasts until its lease's next renewal, or its end."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._steps: dict[str, tuple[float, str]] = {}  # the end and the text by lease, the latest renewal last

    def note(self, lease: str, body: bytes) -> None:
        """Keep the step in a renewal's body. Any other body means that there is none."""
        self._steps.pop(lease, None)
        try:
            step = msgspec.json.decode(body, type=LeaseRenewal).step
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            return
        if step:
            self._steps[lease] = self._clock.boottime() + LEASE_S, step[:STEP_LENGTH_MAX]
        if len(self._steps) > STEPS_MAX:
            del self._steps[next(iter(self._steps))]

    def current(self) -> list[str]:
        """Return the steps of the leases that still last."""
        return sorted(step for end, step in self._steps.values() if self._clock.boottime() < end)
