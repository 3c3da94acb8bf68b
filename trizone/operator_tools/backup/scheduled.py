"""Takes a scheduled cluster backup, and has retention.py delete the scheduled ones that are no longer needed.

Commands on several machines coordinate through the catalog's `BackupSchedule`, by compare-and-set. One run is under way
at a time. A run that was taken for dead (lease.py) is marked as discarded there, so it cannot count as a
backup.
"""

import asyncio
import time
from contextlib import suppress
from typing import Final, NamedTuple

from msgspec.structs import replace

from trizone.cluster.archive.backup_schedule import BACKUP_SCHEDULES, BackupSchedule, ScheduleEntry
from trizone.cluster.archive.catalog_copy import CatalogCopy
from trizone.cluster.archive.records import OWN
from trizone.cluster.clients.archive import ArchiveClient
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.objects.store import AccessDeniedError, ObjectStore, ObjectStoreError
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.operator_tools.backup.backup import CreatedBackup, PartialBackupError, write_backup
from trizone.operator_tools.backup.copies import POLL_INTERVAL_S, checked_client, cluster_time
from trizone.operator_tools.backup.lacks import some_of
from trizone.operator_tools.backup.lease import await_end, lease_end, renewing_lease
from trizone.operator_tools.backup.own_archive import OwnArchive
from trizone.operator_tools.backup.retention import Retention, change_schedule, read_schedule
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

CLAIM_WAIT_S: Final = 10.0
LARGE_TABLE_BYTES = 100_000_000
"""From this size on, a table without point-in-time recovery is named, because each backup reads all of it."""


class ScheduleOptions(NamedTuple):
    """The options --keep, --max-age and --unless-within. Without a `max_age_s`, the stored one stays."""

    keep: int
    max_age_s: float | None = None
    unless_within_s: float | None = None


async def end_schedule(admin: AdminConnection) -> None:
    """Stop expecting backups. The existing ones stay listed, so that a later schedule applies its retention to them."""
    await admin.records.change(BACKUP_SCHEDULES, OWN, lambda old: old and BackupSchedule(runs=old.runs))


class ScheduledBackup:
    """One run of the schedule. It raises CommandError, ApiError and ObjectStoreError."""

    def __init__(
        self, admin: AdminConnection, store: ObjectStore, settings: RouterSettings, on_progress: ProgressCallback
    ) -> None:
        self._admin = admin
        self._store = store
        self._settings = settings
        self._on_progress = on_progress
        self._retention = Retention(admin, store, on_progress)

    async def run(self, options: ScheduleOptions) -> CreatedBackup | None:
        """Take a backup and apply the retention. Return None if a recent backup makes that needless.

        A partial backup is kept, and raises PartialBackupError at the end.
        """
        await self._declare(options.max_age_s)  # first, so that a schedule that never succeeds becomes overdue
        await self._make_room(await checked_client(self._admin, self._store), options.keep)
        if (run := await self._begin(options.unless_within_s)) is None:
            return None
        try:
            created = await self._back_up(run)
            await self._conclude(created, options.keep)
        except Exception:
            with suppress(ApiError):
                await self._expect_retry(run.name)
            raise
        return created

    async def _back_up(self, run: ScheduleEntry) -> CreatedBackup:
        """Take the run's backup, which may be partial. After a failure, discard the run."""
        try:
            async with renewing_lease(self._admin, run, self._on_progress) as on_progress:
                await self._retention.delete_fragments()
                try:
                    created = await write_backup(self._admin, self._store, run.name, self._settings, on_progress)
                except PartialBackupError as partial:
                    created = partial.created
            await self._finish(run, created)
        except BaseException:
            with suppress(ApiError, ObjectStoreError):
                await self._retention.discard(run)
                await self._retention.delete_fragments()
            raise
        return created

    async def _conclude(self, created: CreatedBackup, keep: int) -> None:
        """Apply the retention after a new backup, and raise whatever is wrong with either."""
        retention, new = self._retention, created.name
        self._name_large_tables(created.copy)
        await retention.apply(keep)
        if new in retention.damaged:
            raise CommandError(f"The new backup {new} was damaged; see trizone archive verify.", code=1)
        if retention.refusals:
            name, reason = retention.refusals.popitem()
            problem = f"The backup {new} is taken, but {name} cannot be checked or deleted: {reason.rstrip('.')}."
            if not created.lacking:
                raise CommandError(problem, code=1)
            self._on_progress(ProgressEvent("warning", problem))
        if created.lacking or created.warning:
            raise PartialBackupError(created)

    async def _expect_retry(self, name: str) -> None:
        """Let a backup that begins soon replace this one, so that retries do not push older backups out."""
        now = await cluster_time(self._admin)
        await change_schedule(self._admin, lambda old: old.retrying(name, now))

    async def _declare(self, max_age_s: float | None) -> None:
        now = await cluster_time(self._admin)
        await change_schedule(
            self._admin, lambda old: replace(old, since=old.since or now, max_age_s=max_age_s or old.max_age_s)
        )

    async def _make_room(self, client: ArchiveClient, keep: int) -> None:
        """Apply the retention to the existing backups, since the new one may fail, or need their room.

        That waits for auto-admin's claim on the folder: a copy of a cluster names its original's folder until then.
        """
        schedule = await read_schedule(self._admin)
        if len(schedule.backups) + len(schedule.in_state("discarded")) <= keep:
            return
        clock = asyncio.get_running_loop().time
        give_up_at = clock() + CLAIM_WAIT_S
        while clock() < give_up_at:
            if (await client.activity(())).has_claim:
                with suppress(ObjectStoreError):  # the backup matters more, and the retention after it reports this
                    await self._retention.apply(keep)
                return
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _begin(self, unless_within_s: float | None) -> ScheduleEntry | None:
        """Wait for any other run, and register this one. Return None if a complete backup is recent enough."""
        while True:
            seen = await self._await_other_run()
            now = await cluster_time(self._admin)
            repeated = ""
            if seen.backups and seen.age_s(now) < (unless_within_s or 0):
                newest, copy = seen.backups[0], None
                with suppress(AccessDeniedError):  # the retention reports it
                    check = ArchiveCheck(OwnArchive(self._admin, self._store), read_data=False)
                    copy = await self._retention.good_copy(newest, check)
                if copy is not None and not copy.lacks:
                    self._on_progress(ProgressEvent("step", f"The backup {newest.name} is recent enough."))
                    return None
                if copy is not None:
                    repeated = newest.name
            date = time.strftime("%Y%m%d-%H%M%S", time.gmtime(now))
            run = ScheduleEntry(f"scheduled-{date}-{self._admin.random.bytes(3).hex()}")
            if await self._register(run, seen, repeated, now):
                return run

    async def _register(self, run: ScheduleEntry, seen: BackupSchedule, repeated: str, now: float) -> bool:
        """Add the run unless the schedule has changed since it was `seen`, and return whether it is listed.

        `repeated` names the recent partial backup that it is to replace, if any.
        """
        new = replace(seen, runs=(*seen.runs, run), lease_end=lease_end(now)).retrying(repeated, now)
        stored = await change_schedule(self._admin, lambda old: new if old == seen else old)
        return run in stored.runs

    async def _await_other_run(self) -> BackupSchedule:
        """Return the schedule once no run is under way."""
        while running := (schedule := await read_schedule(self._admin)).in_state("running"):
            self._on_progress(ProgressEvent("step", f"Waiting for the unfinished backup {running[0].name}."))
            await await_end(self._admin, running[0])
        return schedule

    async def _finish(self, run: ScheduleEntry, created: CreatedBackup) -> None:
        """List the run as done. Raises CommandError if it was taken for dead."""
        copy = created.copy
        saved_at = {each.lack.table: each.last.created if each.last else each.lack.created for each in created.lacking}
        stored = await change_schedule(self._admin, lambda old: old.finishing(run, copy.root, copy.time, saved_at))
        if all(each.name != run.name for each in stored.in_state("done")):
            await self._retention.withdraw(run)
            raise CommandError(f"The backup {run.name} stalled, and another run has taken over.", code=1)

    def _name_large_tables(self, copy: CatalogCopy) -> None:
        saved = copy.saved
        sizes = {each.name: copy.backups[saved[each.name]].size for each in copy.tables if not each.recovery_days}
        large = sorted((name for name in sizes if sizes[name] >= LARGE_TABLE_BYTES), key=lambda name: -sizes[name])
        if large:
            tables = some_of([f"{name} ({sizes[name] / 1e9:,.1f} GB)" for name in large])
            advice = f"Each backup copies all of {tables}. With point-in-time recovery, it would read only what is new."
            self._on_progress(ProgressEvent("step", advice))
