"""Schedules when replicas apply committed entries.

A write is acknowledged once a majority has logged it, and a read first applies all acknowledged writes. Entries can
therefore accumulate and share one store transaction.
"""

from __future__ import annotations

import asyncio
from itertools import islice
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from trizone.storagenode.replicas.hosted import HostedReplica

GATHER_SECONDS: Final = 0.05
BACKLOG: Final = 32
"""While more replicas than this wait, each turn also applies this many urgent ones: new leaders serve only then."""


class Applier:
    """Applies one replica at a time, yielding to the event loop in between."""

    def __init__(self) -> None:
        self._waiting: dict[HostedReplica, None] = {}
        self._urgent: dict[HostedReplica, None] = {}  # a subset of those
        self._wanted = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None

    def later(self, hosted: HostedReplica) -> None:
        """The replica has committed entries to apply, and more may come."""
        self._waiting[hosted] = None
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(GATHER_SECONDS, self._wanted.set)

    def soon(self, hosted: HostedReplica) -> None:
        """The replica has committed entries that something waits for."""
        self._waiting[hosted] = self._urgent[hosted] = None
        self._wanted.set()

    async def run(self) -> None:
        """Apply until cancelled."""
        while True:
            await self._wanted.wait()
            self._wanted.clear()
            if self._timer is not None:
                self._timer.cancel()
                self._timer = None
            while self._waiting:
                await asyncio.sleep(0)
                self._apply(next(iter(self._waiting)))
                if len(self._waiting) > BACKLOG:
                    for hosted in list(islice(self._urgent, BACKLOG)):
                        self._apply(hosted)

    def _apply(self, hosted: HostedReplica) -> None:
        del self._waiting[hosted]
        self._urgent.pop(hosted, None)
        hosted.applying.flush()
