"""Keeps the verified copies that other processes drive by their requests: those of exports, backups and refills.

Such a job can vanish without notice, so a copy is forgotten once it is idle. That is always safe: a job that returns
gets a new verification, and tells by the source in each reply whether that covers its earlier reads. These copies take
no turns, since the processes that ask limit how many jobs they run.
"""

import asyncio
from math import inf
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.verified_copy import VerifiedCopy

SWEEP_INTERVAL_S: Final = 5.0


class RemoteCopies:
    """One kind of job's copies on a node, by replica and job. Beyond `copies_max`, the least recently used one goes."""

    def __init__(self, clock: Clock, idle_s: float, copies_max: float = inf) -> None:
        self._clock = clock
        self._idle_s = idle_s
        self._copies_max = copies_max
        self._copies: dict[tuple[HostedReplica, int], tuple[VerifiedCopy, float]] = {}  # with their last use
        self._timer: asyncio.TimerHandle | None = None

    def use(self, hosted: HostedReplica, job: int = 0) -> VerifiedCopy:
        """Return the job's copy of this replica. A forgotten or lost one begins anew."""
        copy = self.peek(hosted, job)
        self._copies.pop((hosted, job), None)
        self._copies[hosted, job] = copy, self._clock.boottime()
        if len(self._copies) > self._copies_max:
            self.forget(*next(iter(self._copies)))
        self._timer = self._timer or asyncio.get_running_loop().call_later(SWEEP_INTERVAL_S, self._sweep)
        return copy

    def peek(self, hosted: HostedReplica, job: int = 0) -> VerifiedCopy:
        """Return the copy as `use` would, for a forecast of its next step, but do not count that as a use."""
        copy, _ = self._copies.get((hosted, job)) or (VerifiedCopy(hosted), 0)
        if copy.is_lost:
            copy.close()
        return copy

    def forget(self, hosted: HostedReplica, job: int = 0) -> None:
        """Give up the job's copy of this replica, if it has one."""
        self.peek(hosted, job).close()
        self._copies.pop((hosted, job), None)

    def _sweep(self) -> None:
        """Forget the copies that are idle, or whose replica no longer leads their term."""
        used_since = self._clock.boottime() - self._idle_s
        for (hosted, job), (copy, used_at) in list(self._copies.items()):
            if used_at < used_since or copy.is_lost or hosted.replica.role != "leader":
                self.forget(hosted, job)
        self._timer = asyncio.get_running_loop().call_later(SWEEP_INTERVAL_S, self._sweep) if self._copies else None
