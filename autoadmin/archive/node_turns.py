"""Bounds how many parts of snapshots are copied from each storage node at once, and from all together."""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator, Callable
from typing import Final

from trizone.autoadmin.archive.activity import Activity
from trizone.cluster.runtime.clock import Clock

PER_NODE = 2
"""While one part waits for the node's disk, the other can be sent and uploaded."""


class _Queue:
    """Gives so many turns at once. A task that waits for one is as active as those that hold them."""

    def __init__(self, clock: Clock, turns: int) -> None:
        self._free = asyncio.Semaphore(turns)
        self._activity = Activity(clock)

    @contextlib.asynccontextmanager
    async def take(self) -> AsyncIterator[None]:
        with Activity.waiting(self._activity):
            await self._free.acquire()
        try:
            with self._activity.turn():
                yield
        finally:
            self._free.release()


class NodeTurns:
    """Gives turns in the order of asking. Those that wait for one node take no place from the other nodes."""

    def __init__(self, clock: Clock, in_all: int | None = None) -> None:
        self._by_node: defaultdict[int, _Queue] = defaultdict(lambda: _Queue(clock, PER_NODE))
        self._all: Final = None if in_all is None else _Queue(clock, in_all)

    @contextlib.asynccontextmanager
    async def take(self, leader: Callable[[], int]) -> AsyncIterator[int]:
        """Hold a turn at the node that `leader` names, which may change during the wait. Yields that node."""
        while True:
            async with self._by_node[node := leader()].take():
                if leader() == node:
                    async with self._all.take() if self._all else contextlib.nullcontext():
                        yield node
                    return
