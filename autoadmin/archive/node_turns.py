"""Bounds how many parts of snapshots are copied from each storage node at once, and from all together."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator, Callable
from typing import Final

PER_NODE = 2
"""While one part waits for the node's disk, the other can be sent and uploaded."""


class NodeTurns:
    """Gives turns in the order of asking. Those that wait for one node take no place from the other nodes."""

    def __init__(self, in_all: int | None = None) -> None:
        self._by_node: defaultdict[int, asyncio.Semaphore] = defaultdict(lambda: asyncio.Semaphore(PER_NODE))
        self._all: Final = contextlib.nullcontext() if in_all is None else asyncio.Semaphore(in_all)

    @contextlib.asynccontextmanager
    async def take(self, leader: Callable[[], int]) -> AsyncIterator[int]:
        """Hold a turn at the node that `leader` names, which may change during the wait. Yields that node."""
        while True:
            async with self._by_node[node := leader()]:
                if leader() == node:
                    async with self._all:
                        yield node
                    return
