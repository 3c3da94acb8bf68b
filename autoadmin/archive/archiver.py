"""The archiver of one term of leadership: keeps a task for each table that needs one, and the copy of the catalog."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from trizone.autoadmin.archive.claim import FolderClaim, take_claim
from trizone.autoadmin.archive.table_archiver import ArchiverContext, TableArchiver
from trizone.autoadmin.member import LeadershipLost, NotLeader
from trizone.cluster.archive.catalog_copy import CATALOGS, LATEST, CatalogCopy, copy_of
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.archive.folder import root_prefix
from trizone.cluster.archive.records import OWN, ROOTS
from trizone.cluster.objects.store import ObjectStore, ObjectStoreError
from trizone.cluster.random_source import RandomSource
from trizone.cluster.tasks import Tasks

TICK_S: Final = 1.0
COPY_AGAIN_S: Final = 600.0
"""An earlier leader's late upload may replace the catalog's copy, so even an unchanged one is written again."""

_log = logging.getLogger(__name__)


class Archiver:
    """It touches neither the store nor the catalog until a table needs the archive."""

    def __init__(self, store: ObjectStore, context: ArchiverContext, random: RandomSource) -> None:
        self._store = store
        self._context = context
        self._random = random
        self._claim: FolderClaim | None = None
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self._woken = asyncio.Event()
        self._copy: CatalogCopy | None = None
        self._supervised = Tasks()
        self._problem = ""
        self._began = context.clock.wall()
        self.tables: dict[int, TableArchiver] = {}

    def wake(self) -> None:
        """Look for new tables now."""
        self._woken.set()

    async def run(self) -> None:
        """Work until cancelled."""
        try:
            while True:
                self._woken.clear()
                await self._attempt()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(TICK_S):
                        await self._woken.wait()
        finally:
            await self._supervised.stop()

    async def _attempt(self) -> None:
        try:
            if self._context.needs() or ROOTS.get(self._context.control.topology.records, OWN):
                await self._step()
            self._problem = ""
        except (NotLeader, LeadershipLost):
            return
        except Exception as error:  # the control plane must outlive any trouble with the archive
            if not self._problem:
                _log.error("the archive cannot be written: %s", error, exc_info=not isinstance(error, ObjectStoreError))
            self._problem = str(error)
            await asyncio.sleep(TICK_S)

    async def _step(self) -> None:
        context, stored = self._context, []
        if self._claim is None:
            claim = await take_claim(context.control, self._store, context.settings.archive, self._random)
            prefix = f"{root_prefix(claim.root)}manifests/"
            names = [each.key.removeprefix(prefix).partition("/")[0] async for each in self._store.list(prefix)]
            self._claim, stored = claim, [int(name) for name in names if name.isdecimal()]
        for table in [table for table, task in self._tasks.items() if task.done()]:
            del self._tasks[table], self.tables[table]
        for table in sorted({*context.needs(), *stored} - self.tables.keys()):
            self.tables[table] = TableArchiver(table, self._claim, context)
            self._tasks[table] = self._supervised.restarting("table_archiver", self.tables[table].run)
        await self._copy_catalog(self._claim)

    async def _copy_catalog(self, claim: FolderClaim) -> None:
        copy, last = copy_of(self._context.control.topology, self._context.clock.wall()), self._copy
        if last is None or replace(copy, time=last.time) != last or copy.time - last.time > COPY_AGAIN_S:
            await claim.check()
            await claim.put(f"{CATALOGS}{LATEST}{claim.root}", encode_document(copy))
            self._copy = copy

    def problem_of(self, table: int) -> str:
        """Why the table is not archived now, if that is known."""
        return self.tables[table].problem if table in self.tables else self._problem

    def problems(self) -> Iterator[str]:
        """Sentences for the operator."""
        if self._problem:
            yield self._problem
        for table_id, each in self.tables.items():
            table = self._context.control.topology.table(table_id)
            name = f"Deleted table {table_id}" if table is None else f"Table {table.name}"
            if each.problem:
                yield f"{name}: {each.problem}"
            if each.lacks_backups:
                yield f"{name}: the archive lacks some of its backups; was the setting archive changed?"
            if each.manifest.damaged:
                yield f"{name}: damaged objects in data/{table_id}: {', '.join(each.manifest.damaged[:3])}"

    def lag_s(self) -> float:
        """The age of the oldest change that the archive may lack."""
        now, followed = (
            self._context.clock.wall(),
            [key for key, needs in self._context.needs().items() if needs.follows],
        )
        if not followed:
            self._began = now
        times = [self.tables[table].through / 1000 for table in followed if table in self.tables]
        return max(0.0, now - min(times, default=self._began))
