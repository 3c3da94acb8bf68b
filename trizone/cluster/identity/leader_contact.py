"""What a process has heard from the leader of the auto-admin that its settings name."""

import asyncio
from collections import deque
from collections.abc import Iterable
from math import inf
from typing import Final

from trizone.replication.lease import NEVER

RUNS_KEPT: Final = 64
RECENT_S: Final = 3.0
"""How long the reply to a single call counts as contact."""


class LeaderContact:
    """`run` is the last leader's. `own_runs` are all runs that are known to be of this auto-admin's members."""

    def __init__(self) -> None:
        self.run = 0
        self.own_runs: deque[int] = deque(maxlen=RUNS_KEPT)
        self.stream_began_at = NEVER
        """When the last stream from a leader brought its first message, in the event loop's time."""
        self._until = NEVER

    def heard(self, run: int, *, on_stream: bool = False) -> None:
        """Note a message from the leader. On a stream, the contact lasts until `lost`."""
        self.run = run
        self.learn([run])
        if on_stream and self._until != inf:
            self.stream_began_at = _now()
        self._until = inf if on_stream else max(self._until, _now() + RECENT_S)

    def heard_of(self, run: int) -> None:
        """Note the last leader of a storage node that has passed on its catalog."""
        if run and not self.is_current:
            self.run = run
            self.learn([run])

    def learn(self, runs: Iterable[int]) -> None:
        """Note runs of this auto-admin's members."""
        for run in runs:
            if run and run not in self.own_runs:
                self.own_runs.append(run)

    def lost(self) -> None:
        """Note that the stream from the leader has ended."""
        self._until = _now()

    @property
    def is_current(self) -> bool:
        """Whether the process hears that leader now."""
        return self.run != 0 and (self._until == inf or _now() < self._until)

    def silence_s(self) -> float:
        """Return for how long there has been no contact."""
        return max(0.0, _now() - self._until)


def _now() -> float:
    return asyncio.get_running_loop().time()
