"""Routers' requests that wait until a global index has a partition's writes.

Global indexes are updated asynchronously, so a router may ask for such a wait before it reads one. The table
partition's leader (`propagation.py`) calls `add` for each request, and `check` whenever delivery may have advanced.
"""

import asyncio
from typing import NamedTuple

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.feeds.index_feed import IndexFeed


class _Wait(NamedTuple):
    position: int
    timer: asyncio.TimerHandle


class IndexWaits:
    """The waits for one index in one term of leadership. Those left at its end time out, and the router retries."""

    def __init__(self) -> None:
        self._waits: dict[Responder, _Wait] = {}

    def add(self, position: int, seconds: float, responder: Responder) -> None:
        """Reply when the index has everything up to `position`, or after `seconds`."""
        timer = asyncio.get_running_loop().call_later(seconds, self._reply, responder, position)
        self._waits[responder] = _Wait(position, timer)

    def check(self, feed: IndexFeed) -> None:
        """Reply to the waits that the index has caught up with."""
        for responder, wait in list(self._waits.items()):
            if feed.has_delivered(wait.position):
                self._reply(responder, 0)

    def _reply(self, responder: Responder, lacks: int) -> None:
        """End a wait. `lacks` is the awaited position after a timeout, or 0 if the index has caught up."""
        self._waits.pop(responder).timer.cancel()
        responder.statistics(storage_pb2.StatisticsReply(index_lacks=lacks))
