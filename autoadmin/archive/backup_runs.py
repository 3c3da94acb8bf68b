"""Caches which objects each of a table's backups needs, so that a sweep reads only new manifests.

A backup's *manifest* lists its *runs*, the archive's objects of sorted rows. The *sweep* (sweep.py) deletes the runs
that no manifest lists.
"""

import asyncio
import sys
from collections.abc import Collection
from typing import Final

from trizone.cluster.archive import names
from trizone.cluster.archive.encoding import ArchiveDamagedError
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.objects.store import ObjectStoreError

READS_PER_STEP: Final = 16


class BackupRuns:
    """The runs of one table's backups, by the name of the manifest. Its public coroutines raise ObjectStoreError."""

    def __init__(self, folder: TableFolder) -> None:
        self._folder = folder
        self._etags: dict[str, str] = {}
        self._runs: dict[str, tuple[str, ...]] = {}
        self.sizes: dict[str, int] = {}
        """The bytes of each run, by its name."""
        self.unread: list[str] = []
        """The manifests that `read_ahead` has yet to read."""

    async def stored(self, damaged: Collection[str]) -> list[str]:
        """Return the names of the stored manifests. Evict from the cache those that are gone, replaced or `damaged`."""
        prefix = self._folder.backups
        before = self._etags
        listed = {each.key.removeprefix(prefix): each.etag async for each in self._folder.store.list(prefix)}
        self._etags = {name: etag for name, etag in listed.items() if names.BACKUP.fullmatch(name)}
        same = {name for name, etag in self._etags.items() if before.get(name) == etag and name not in damaged}
        if not same >= self._runs.keys():
            self._runs = {name: runs for name, runs in self._runs.items() if name in same}
            self.sizes = {run: self.sizes[run] for runs in self._runs.values() for run in runs}
        return list(self._etags)

    async def read_ahead(self, damaged: Collection[str]) -> bool:
        """Read a few new manifests. Returns whether that was all."""
        unread = self.unread or [name for name in await self.stored(damaged) if name not in self._runs]
        self.unread = []  # stays empty after a failure, so that the next call lists the manifests again
        for failure in await asyncio.gather(*map(self._read, unread[:READS_PER_STEP])):
            if failure is not None:
                raise failure
        self.unread = unread[READS_PER_STEP:]
        return not self.unread

    async def _read(self, backup: str) -> ObjectStoreError | None:
        """Cache a manifest. Return the store's error, since this runs as a task, which may raise only for a bug."""
        try:
            await self.of(backup)
        except ObjectStoreError as error:
            return error
        return None

    async def of(self, backup: str) -> tuple[str, ...] | None:
        """Return the names of a backup's runs; None if its manifest is unreadable."""
        if backup not in self._runs:
            try:
                runs = (await self._folder.backup(backup)).contents.runs
            except ArchiveDamagedError:
                return None
            self._runs[backup] = tuple(sys.intern(run.name) for run in runs)  # backups share most of their runs
            self.sizes |= {sys.intern(run.name): run.size for run in runs}
        return self._runs[backup]
