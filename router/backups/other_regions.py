"""Finds the backups and recovery windows of another region in its archive, so that region may be down.

Its auto-admin keeps a copy of its catalog there, which is about a second behind.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterator
from typing import Any, Final

from msgspec.structs import replace

from trizone.cluster.archive.catalog_copy import COPY_AGAIN_S, CatalogCopy, latest_roots, read_latest
from trizone.cluster.archive.encoding import ArchiveDamagedError
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.records import ArchivedPeriod, Backup
from trizone.cluster.features import Feature
from trizone.cluster.objects.store import ObjectStore, ObjectStoreError
from trizone.dynamo.errors import ApiError, unavailable, validation
from trizone.dynamo.table import Table
from trizone.router.context import RequestContext

CATCH_UP_S: Final = 3.0
"""How long a request waits for the archive to show what the other region has just done."""
POLL_S: Final = 0.5


def check_encryption(body: dict[str, Any]) -> None:
    """A key belongs to its region, so DynamoDB wants the choice spelled out. Raises ApiError."""
    if "SSESpecificationOverride" not in body:
        raise validation("Invalid Request: sseSpecificationOverride must be provided for cross-region restores")


class OtherRegion:
    """Reads this cluster's archive, and the one in `region_archives`. Every coroutine raises ApiError."""

    def __init__(self, region: str, context: RequestContext) -> None:
        self._region = region
        self._context = context

    async def backup(self, backup_id: str) -> Backup | None:
        """A finished backup, with a source that this region can read."""
        with self._reading():
            async for _ in self._looks():
                _, location, copies = await self._copies()
                found = next((copy.backups[backup_id] for copy in copies if backup_id in copy.backups), None)
                if found is not None and found.available and found.source is not None:
                    return replace(found, source=replace(found.source, region=location))
                if not copies:
                    break
        return None

    async def window(self, arn: str, name: str, time: float | None) -> tuple[Table, ArchivedPeriod | None]:
        """A table and its restorable times, up to `time` or the present if the archive gets there in seconds."""
        table, window, wanted = None, None, min(time or float("inf"), self._context.clock.wall())
        with self._reading():
            async for _ in self._looks():
                store, location, copies = await self._copies()
                if store is None:
                    raise validation(f"1 validation error detected: Invalid AWS region in '{arn}'")
                for root, table in self._tables_named(name, copies):
                    period = (await TableFolder(store, root, table.id).manifest()).window(table.recovery_days)
                    window = period and ArchivedPeriod(root, table.id, period, region=location)
                if window is not None and window.period.last >= int(wanted * 1000):
                    break
        if table is None:
            raise ApiError("TableNotFoundException", f"Table not found: {arn}")
        return table, window

    def _tables_named(self, name: str, copies: list[CatalogCopy]) -> list[tuple[str, Table]]:
        """At most one. A cluster that has stopped writing its copy was replaced by the one that still does."""
        current = [copy for copy in copies if copies[0].time - copy.time < 2 * COPY_AGAIN_S]
        found = [(copy.root, table) for copy in current for table in copy.tables if table.name == name]
        if len(found) > 1:
            raise validation(
                f"Several clusters of {self._region} have a table {name} in the archive "
                f"({', '.join(root for root, _ in found)}): restore one of its backups instead"
            )
        return found

    async def _copies(self) -> tuple[ObjectStore | None, str, list[CatalogCopy]]:
        """The archive that has the region, its name for a source, and the region's catalogs, newest first."""
        storage, found = self._context.storage, []
        for location in ("", self._region):
            if storage is not None and (store := storage.archive_of(location)) is not None:
                found += [(store, location, copies)] if (copies := await self._copies_in(store)) else []
        if found and not self._context.catalog.topology.enabled(Feature.ARCHIVE_HISTORIES):
            raise unavailable("Restores from another region need the new version on every process")
        return max(found, key=lambda each: each[2][0].time) if found else (None, "", [])

    async def _copies_in(self, store: ObjectStore) -> list[CatalogCopy]:
        copies = []
        for root in await latest_roots(store):
            with contextlib.suppress(ArchiveDamagedError):
                copies.append(await read_latest(store, root))
        return sorted((copy for copy in copies if copy.region == self._region), key=lambda copy: -copy.time)

    async def _looks(self) -> AsyncIterator[None]:
        for number in range(int(CATCH_UP_S / POLL_S) + 1):
            await asyncio.sleep(number and POLL_S)
            yield

    @contextlib.contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except ObjectStoreError as error:
            raise unavailable(f"The archive of {self._region} cannot be read: {error}") from None
