"""Calls to the archiver, which runs in auto-admin's leader.

The archiver copies tables to the *archive*, the folder or bucket with backups. There is one method, and the request's
fields select its work. With `table`, the archiver brings that table up to date. With `probe`, it looks for an object
that the caller has written, which proves that both have the same archive. With `asks_activity`, it reports whether
backups move. An empty request only asks for the time.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

import msgspec

from trizone.cluster.archive.periods import Period
from trizone.cluster.archive.records import BACKUPS, ArchivedPeriod, Backup, RecoveryWindow, backup_id, recorded_table
from trizone.cluster.archive.timeline import Timeline
from trizone.cluster.clients.admin import AdminClient, NoLeaderError, raise_for_error
from trizone.cluster.clients.records import RecordClient
from trizone.cluster.objects.store import ObjectStore, ObjectStoreError
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.table import Table

METHOD: Final = "Admin/Archive"
PROBES: Final = "probe-"
TIMEOUT_S: Final = 15.0
PROBE_AGAIN_S: Final = 10.0

_log = logging.getLogger(__name__)


class BackupActivity(NamedTuple):
    """The archiver's report on some tables, by their ids. `idle_s` has those that have done any work.

    With `has_claim`, the folder that the catalog names is this cluster's, and not that of a cluster it was copied from.
    `turn_wait_s` is how long a table now waits before each of its steps.
    """

    idle_s: dict[int, float]
    problems: dict[int, str]
    has_claim: bool
    turn_wait_s: float
    fractions: dict[str, float]
    """How far the unfinished backups are, by their ids, as far as known."""


class ArchiveClient:
    """One process's access to the archiver."""

    def __init__(self, admin: AdminClient, cluster_id: str) -> None:
        self._admin = admin
        self._cluster_id = cluster_id
        self._records = RecordClient(admin, cluster_id)

    async def window(self, table: int) -> RecoveryWindow | None:
        """The table's restorable times, up to now if the archive can catch up within seconds. Raises ApiError."""
        reply = await self._call(admin_pb2.ArchiveRequest(table=table))
        if reply.window:
            return msgspec.json.decode(reply.window, type=RecoveryWindow)
        if not reply.latest_ms:  # the table has no restorable times
            return None
        source = ArchivedPeriod(reply.root, table, Period(reply.earliest_ms, reply.latest_ms))
        return RecoveryWindow(source, msgspec.json.decode(reply.timeline or b"{}", type=Timeline))

    async def is_missing(self) -> bool:
        """Return whether auto-admin's leader says that it has no archive. Raises ApiError."""
        return (await self._call(admin_pb2.ArchiveRequest())).lacks_archive

    async def agreed_time(self) -> float | None:
        """Return the region's time, if auto-admin knows it. Raises ApiError."""
        return (await self._call(admin_pb2.ArchiveRequest())).agreed_time or None

    async def activity(self, tables: Iterable[int]) -> BackupActivity:
        """Hurry the tables' new backups, and return their state. Raises ApiError."""
        reply = await self._call(admin_pb2.ArchiveRequest(asks_activity=True, watched=tables))
        report = reply.activity
        idle_s, problems = dict(report.idle_s), dict(report.problems)
        return BackupActivity(idle_s, problems, report.has_claim, report.turn_wait_s, dict(report.fractions))

    async def create_backup(self, table: Table, name: str, now: float, random: RandomSource) -> tuple[str, Backup]:
        """Start a backup of a moment within this call, and return its id and record. Raises ApiError."""
        new = Backup(name, recorded_table(table), round(now, 3))
        key = backup_id(table.name, new.created, random.bytes(4))
        await self._records.change(BACKUPS, key, lambda stored: stored or new)
        try:
            reply = await self._call(admin_pb2.ArchiveRequest(table=table.id))
        finally:
            # The archiver sets `source` when it fixes the backup's moment. If it has not, delete the record again.
            backup = await self._records.change(BACKUPS, key, lambda found: found if found and found.source else None)
        if backup is None:
            raise ApiError(
                "ContinuousBackupsUnavailableException",
                reply.problem or f"Backups are being enabled for the table: {table.name}. Please retry later",
            )
        return key, backup

    async def probe(self, store: ObjectStore, process: str, random: RandomSource) -> str:
        """Write a test object to `store`, and return why the archiver cannot read it, or "" if it can.

        Raises ApiError and ObjectStoreError.
        """
        name = random.bytes(8).hex()
        await store.put(PROBES + name, b"")
        try:
            return (await self._call(admin_pb2.ArchiveRequest(probe=name, process=process))).problem
        finally:
            await store.delete(PROBES + name)

    async def check_shared(
        self, store: ObjectStore, process: str, random: RandomSource, leads: Callable[[], bool] = lambda: False
    ) -> None:
        """Probe until that succeeds. A failure shows in the log and the status, but requests are served meanwhile.

        A member of auto-admin also stops once it `leads`, because it is then the archiver itself.
        """
        logged = ""
        while not leads():
            try:
                if not (problem := await self.probe(store, process, random)):
                    return
            except ObjectStoreError as error:
                problem = f"the archive cannot be written: {error}"
            except ApiError:
                problem = logged  # the call has failed, which says nothing new about the archive
            if problem != logged:
                _log.error("%s", logged := problem)
            await asyncio.sleep(PROBE_AGAIN_S)

    async def _call(self, request: admin_pb2.ArchiveRequest) -> admin_pb2.ArchiveReply:
        request.cluster_id = self._cluster_id
        try:
            async with asyncio.timeout(TIMEOUT_S):
                reply = await self._admin.call(METHOD, request, admin_pb2.ArchiveReply, TIMEOUT_S)
        except NoLeaderError, TimeoutError:
            raise unavailable("No auto-admin answers: backups and restores are not possible now") from None
        raise_for_error(reply)
        return reply
