"""Keeps the copy of the catalog on a node's disk (`catalog_copy.py`) up to date, without blocking the event loop."""

import asyncio
from functools import partial

from trizone.cluster.catalog.encoder import CatalogEncoder
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.disk import FULL_ERRORS, Disk
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.storagenode.space.disk_space import RETRY_SECONDS, DiskSpace
from trizone.storagenode.storage.catalog_copy import save_catalog

SAVE_PAUSES = 5
SAVE_PAUSE_MAX = 0.5
"""After a save the writer pauses for this many times as long as the save took, and at most this many seconds."""


class CatalogWriter:
    """Saves the newest catalog in the background. On a full disk the older copy stays until there is space."""

    def __init__(self, disk: Disk, directory: str, space: DiskSpace, executor: BlockingExecutor, clock: Clock) -> None:
        self._save = partial(save_catalog, disk, directory, encoder=CatalogEncoder())
        self._space = space
        self._executor = executor
        self._clock = clock
        self._topology = Topology()
        self._unsaved = asyncio.Event()
        self._saved = asyncio.Event()
        self._saved.set()
        self._awaited = False  # whether a caller waits in `saved`

    def changed(self, topology: Topology) -> None:
        """Schedule this catalog to be saved."""
        self._topology = topology
        self._unsaved.set()
        self._saved.clear()

    async def saved(self) -> None:
        """Wait until the newest catalog is durable.

        A replica's drop waits here. It frees space next, so on a full disk this save may use reserved space.
        """
        self._awaited = not self._saved.is_set()
        await self._saved.wait()

    async def run(self) -> None:
        """Save until cancelled. Raises OSError when the disk fails."""
        while True:
            await self._unsaved.wait()
            self._unsaved.clear()
            save = partial(self._save, self._topology)
            if self._awaited:
                save = partial(self._space.write_metadata, save)  # which may use the reserve
            began = self._clock.boottime()
            try:
                await self._executor.run(save)
            except OSError as error:
                if error.errno not in FULL_ERRORS:
                    raise
                self._space.write_failed(error)
                self._unsaved.set()
                await asyncio.sleep(RETRY_SECONDS)
                continue
            if not self._unsaved.is_set():
                self._awaited = False
                self._saved.set()
            # Every save writes the whole catalog, so changes in a row share one.
            await asyncio.sleep(min(SAVE_PAUSES * (self._clock.boottime() - began), SAVE_PAUSE_MAX))
