"""Moves the stores of new partitions from memory to the disk, unless their table is gone by then.

A new replica's store begins in memory, which makes short-lived tables cheap. Its writes are durable anyway, since they
are in the node's log. `registry.py` calls `add` for each such replica.
"""

import asyncio
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.storagenode.core.store_errors import StoreBroken, StoreFull
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.space.disk_space import DiskSpace

YOUNG_SECONDS: Final = 2.0
"""How long a store stays in memory: longer than most tests use a table.

Until then, dropping it leaves no files to delete, and a restart rebuilds it from the whole log.
"""
PAUSE_SECONDS: Final = 0.001
"""The pause between two stores, each of which holds up the event loop for about as long."""


class YoungStores:
    """The replicas whose stores may still be in memory, oldest first."""

    def __init__(self, clock: Clock, space: DiskSpace) -> None:
        self._clock = clock
        self._space = space
        self._due: asyncio.Queue[tuple[float, HostedReplica]] = asyncio.Queue()

    def add(self, hosted: HostedReplica) -> None:
        """The replica's store is to be on the disk in `YOUNG_SECONDS`."""
        self._due.put_nowait((self._clock.boottime() + YOUNG_SECONDS, hosted))

    async def run(self) -> None:
        """Move stores until cancelled."""
        while True:
            due, hosted = await self._due.get()
            if not hosted.dropped:
                await asyncio.sleep(max(due - self._clock.boottime(), PAUSE_SECONDS))
            if not hosted.dropped:
                self._persist(hosted)

    def _persist(self, hosted: HostedReplica) -> None:
        try:
            hosted.store.persist()
        except StoreFull as error:
            self._space.write_failed(error)
            self.add(hosted)
        except StoreBroken as error:
            hosted.events.damaged(hosted, Damage.STORE, f"its store cannot be written ({error})")
        except Exception as error:
            hosted.contain(ReplicaWork.CHECKPOINT, error)
            self.add(hosted)
