"""Runs the archiver while this member leads, and answers the calls to it."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Iterator
from functools import partial
from typing import Final

import msgspec

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.archive.archiver import Archiver
from trizone.autoadmin.archive.context import ArchiverContext, refusal_of, table_cipher
from trizone.autoadmin.archive.needs import (
    Cut,
    Needs,
    needs_of,
    with_archive_readers,
    with_dated_backups,
    without_expired_backups,
)
from trizone.autoadmin.archive.table_archiver import TableArchiver
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.consensus.member import NotLeader
from trizone.autoadmin.executor import Control, Make
from trizone.cluster.archive.manifest import TableManifest
from trizone.cluster.archive.records import OWN, ROOTS
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.clients.archive import PROBE_AGAIN_S, PROBES, ArchiveClient
from trizone.cluster.encryption.key_ring import KeyRing
from trizone.cluster.features import Feature
from trizone.cluster.net.transport import Transport
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore, ObjectStoreError
from trizone.cluster.requests.executor import Executor
from trizone.cluster.requests.pushed_catalog import PushedCatalog
from trizone.cluster.runtime.clock import Clock, knows_time, may_delete_by_age
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.settings import AutoAdminSettings
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import ApiError, internal, resource_in_use, unavailable
from trizone.dynamo.table import Table

FLUSH_S: Final = 8.0
FLUSH_FAILING_S: Final = 3.0
POLL_S: Final = 0.02
SYSTEM_BACKUP_WAIT_S: Final = 2.0
PROBLEMS_SHOWN: Final = 10
NO_ARCHIVE: Final = "This cluster has no archive: give its auto-admins and routers the setting archive"


class ArchiveService:
    """`store` is None without an archive. `tasks` are its periodic catalog changes."""

    def __init__(
        self,
        control: Control,
        adoption: Adoption,
        store: ObjectStore | None,
        settings: AutoAdminSettings,
        clock: Clock,
        ring: KeyRing | None,
    ) -> None:
        self._ring = ring
        self._control = control
        self._adoption = adoption
        self._store = store
        self._settings = settings
        self._clock = clock
        self._archiver: Archiver | None = None
        self._known: tuple[Topology | None, dict[int, Needs]] = (None, {})
        self._unshared: dict[str, float] = {}  # when each problem was last seen
        self.tasks: list[Make] = [self._with_readers, self._age_backups]

    def _needs(self) -> dict[int, Needs]:
        """Once the cluster has used an archive, a leader without the setting counts as an outage of it."""
        if self._known[0] is not (topology := self._control.topology):
            has_archive = self._store is not None or ROOTS.get(topology.records, OWN) is not None
            self._known = topology, needs_of(topology) if has_archive else {}
        return self._known[1]

    def _with_readers(self, catalog: Catalog) -> CatalogChange | None:
        return with_archive_readers(catalog, self._needs())

    def _age_backups(self, catalog: Catalog) -> CatalogChange | None:
        if not may_delete_by_age(self._clock):
            return without_expired_backups(catalog, None)
        now = self._clock.wall()
        return with_dated_backups(catalog, now) or without_expired_backups(catalog, now)

    async def run(self, transport: Transport, random: RandomSource) -> None:
        """Start an archiver in each term that has work for one, until cancelled."""
        control, changed = self._control, asyncio.Event()
        control.listen(changed.set)
        while self._store is not None:
            changed.clear()
            if control.serving and (self._needs() or ROOTS.get(control.topology.records, OWN)):
                await (asyncio.sleep(1) if self._adoption.needed else self._lead(self._store, transport, random))
            else:
                await changed.wait()

    async def check_shared(self, transport: Transport, random: RandomSource) -> None:
        """Check that this member has the archive of another that leads, since it may take over from that one."""
        settings = self._settings
        if self._store is not None and settings.archive and settings.others:
            client = ArchiveClient(AdminClient(transport, settings.others), settings.cluster_id)
            name = f"auto-admin {settings.listen}"
            await client.check_shared(self._store, name, random, lambda: self._control.serving)

    async def _lead(self, store: ObjectStore, transport: Transport, random: RandomSource) -> None:
        control, clock, settings = self._control, self._clock, self._settings
        calls = Executor(
            transport, PushedCatalog(lambda: control.topology), clock, settings.cluster_id, name="auto-admin"
        )
        unlock = partial(table_cipher, control, self._ring, random)
        self._archiver = Archiver(store, ArchiverContext(control, calls, clock, settings, self._needs, unlock), random)
        epoch = control.topology.epoch

        def end_with_term() -> None:
            if not control.serving or control.topology.epoch != epoch:
                task.cancel()

        try:
            async with asyncio.TaskGroup() as group:
                task = group.create_task(self._archiver.run())
                control.listen(end_with_term)
        finally:
            control.forget(end_with_term)
            self._archiver = None
            calls.abandon()

    async def answer(self, message: bytes) -> bytes:
        """Admin/Archive. Raises NotLeader and LeadershipLost."""
        request = admin_pb2.ArchiveRequest.FromString(message)
        try:
            if request.cluster_id != self._settings.cluster_id:
                raise internal(f"This auto-admin is of cluster {self._settings.cluster_id}.")
            self._adoption.check()
            reply = await (self._probe(request) if request.probe else self._window(request.table))
        except ApiError as error:
            reply = admin_pb2.ArchiveReply(error_type=error.type, error_message=error.message)
        return reply.SerializeToString()

    async def _window(self, table: int) -> admin_pb2.ArchiveReply:
        await self._flush(table, restorable=False)
        reply = admin_pb2.ArchiveReply(problem=self._problem_of(table))
        archiver = self._table_archiver(table)
        window = None if archiver is None else archiver.manifest.window(self._needs().get(table, Needs()).days)
        if archiver is not None and window is not None:
            reply.root, (reply.earliest_ms, reply.latest_ms) = archiver.root, window
            reply.timeline = msgspec.json.encode(archiver.manifest.times)
        if knows_time(self._clock):
            reply.agreed_time = self._clock.wall()
        return reply

    async def last_cut(self, table: Table) -> Cut | None:
        """Before a deletion, wait for the table's backups. Returns its system backup's moment. Raises ApiError."""
        cut = await self._flush(table.id, restorable=True)
        needs = self._needs().get(table.id, Needs())
        if needs.creating or (needs.days and cut is None):
            raise resource_in_use(
                f"Attempt to change a resource which is still in use: Table is being backed up: {table.name}. Retry "
                "later, or disable its point-in-time recovery and delete its unfinished backups"
            )
        return cut if needs.days else None

    async def await_system_backup(self, table: int) -> None:
        """After a deletion, wait briefly, so that a small table's last backup is AVAILABLE at once."""
        if (archiver := self._table_archiver(table)) is not None:
            archiver.wake()
            with contextlib.suppress(TimeoutError, NotLeader):
                async with asyncio.timeout(SYSTEM_BACKUP_WAIT_S):
                    await self._control.until(lambda _: not self._needs().get(table, Needs()).creating)

    async def _flush(self, table: int, *, restorable: bool) -> Cut | None:
        """Archive the table's writes so far, within `FLUSH_S`. `restorable`: also wait until it may be deleted."""
        verify = restorable
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(FLUSH_FAILING_S if self._problem_of(table) else FLUSH_S):
                while self._needs().get(table, Needs()).follows:
                    await self._control.change(self._with_readers)
                    archiver = self._table_archiver(table)
                    if archiver is None and self._archiver is not None:
                        self._archiver.wake()
                    cut = None if archiver is None else await archiver.flush(verify=verify)
                    verify &= cut is None
                    if archiver and cut and (not restorable or self._may_delete(archiver.manifest, cut)):
                        return cut
                    await asyncio.sleep(POLL_S)
                if not restorable and (archiver := self._table_archiver(table)) is not None:
                    await archiver.flush()  # so that it stops following
        if not self._control.serving:
            raise NotLeader
        return None

    def _may_delete(self, manifest: TableManifest, cut: Cut) -> bool:
        """Backups and the snapshot that replaces damaged objects need the live table, unless it is locked."""
        if not manifest.covers(cut.source.period):
            return False
        if refusal_of(self._control.topology, cut.source.table):
            return manifest.is_current and manifest.snapshots[-1].first >= manifest.sealed_since
        is_mended = manifest.snapshots[-1].first >= manifest.damaged_at
        return cut.exact and is_mended and not self._needs().get(cut.source.table, Needs()).creating

    def _table_archiver(self, table: int) -> TableArchiver | None:
        return None if self._archiver is None else self._archiver.tables.get(table)

    def _problem_of(self, table: int) -> str:
        if self._store is None:
            return NO_ARCHIVE
        if not self._control.topology.enabled(Feature.ARCHIVE):
            return "Backups need the new version on every process: finish the upgrade, then try again"
        refusal = refusal_of(self._control.topology, table)
        return refusal or ("" if self._archiver is None else self._archiver.problem_of(table))

    async def _probe(self, request: admin_pb2.ArchiveRequest) -> admin_pb2.ArchiveReply:
        problem = (
            f"The archive of {request.process} is not that of auto-admin's leader ({self._settings.archive or 'none'}):"
            " all servers need one shared folder or bucket"
        )
        try:
            if self._store is not None:
                with contextlib.suppress(NoSuchKeyError):
                    await self._store.get(PROBES + request.probe)
                    self._unshared.pop(problem, None)
                    return admin_pb2.ArchiveReply()
        except ObjectStoreError as error:
            raise unavailable(str(error)) from None
        self._unshared = {**self._recent_unshared(), problem: self._clock.boottime()}
        return admin_pb2.ArchiveReply(problem=problem)

    def _recent_unshared(self) -> dict[str, float]:
        return {text: at for text, at in self._unshared.items() if self._clock.boottime() - at < 3 * PROBE_AGAIN_S}

    def _plain_tables(self) -> Iterator[str]:
        """A folder that this term has not read yet may hold anything."""
        for table_id in sorted({*self._needs(), *(self._archiver.tables if self._archiver else ())}):
            if (archiver := self._table_archiver(table_id)) is None or archiver.may_hold_plain:
                table = self._control.topology.live_table(table_id)
                yield table.name if table and table.name else f"deleted table {table_id}"

    def status(self) -> admin_pb2.ArchiveStatus | None:
        """For `trizone status` and the metrics; None unless this member leads."""
        if not self._control.serving:
            return None
        status = admin_pb2.ArchiveStatus(location=self._settings.archive, problems=self._recent_unshared())
        if self._store is None and needs_of(self._control.topology):
            status.problems.append(NO_ARCHIVE)
        if (root := ROOTS.get(self._control.topology.records, OWN)) is not None:
            status.history, status.forked_from = root.name, root.fork.parents[0] if root.fork else ""
        if self._ring is not None:
            status.plain_tables.extend(self._plain_tables())
        if (archiver := self._archiver) is not None:
            manifests = [each.manifest for each in archiver.tables.values()]
            status.size = sum(each.size for each in archiver.tables.values())
            status.damaged = sum(len(manifest.damaged) for manifest in manifests)
            status.tables = sum(needs.follows for needs in self._needs().values())
            status.lag_seconds = archiver.lag_s()
            status.problems.extend(itertools.islice(archiver.problems(), PROBLEMS_SHOWN))
        return status
