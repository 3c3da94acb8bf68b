"""Tells a scheduled run that is under way from one that was abandoned.

A run renews its lease in the catalog's `BackupSchedule`. The lease lasts as long as the run would wait for an absent
auto-admin. Another run takes over only once the lease has ended and the tables' backups have ended or are stuck.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from trizone.cluster.archive.backup_schedule import BACKUP_SCHEDULES, BackupSchedule, ScheduleEntry
from trizone.cluster.archive.records import BACKUPS, OWN
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.runtime.tasks import start, stop
from trizone.dynamo.errors import ApiError
from trizone.operator_tools.backup.copies import cluster_time
from trizone.operator_tools.backup.patience import STANDSTILL_MAX_S, Patience, standstill_limit_s
from trizone.operator_tools.backup.retention import change_schedule
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

ABANDONED_AFTER_S: Final = 60.0
"""A run counts as dead this long after its lease and its wait for the tables should have ended."""
RENEWALS: Final = 4
"""A lease is renewed this often within that time, so a waiting run sees that even if its clock is wrong."""
STALLED_AFTER_S: Final = 1_800.0
"""A run that reports nothing for this long renews no more, since it may hang forever, as on a lost network disk."""


def lease_end(now: float, age_s: float = 0.0) -> float:
    """Return when a lease ends that a run of this age takes `now`."""
    return now + standstill_limit_s(age_s)


@asynccontextmanager
async def renewing_lease(
    admin: AdminConnection, run: ScheduleEntry, on_progress: ProgressCallback
) -> AsyncIterator[ProgressCallback]:
    """Renew the run's lease during the block, which must report its progress to the callback that it is given."""
    clock = asyncio.get_running_loop().time
    began_at = reported_at = clock()

    def report(event: ProgressEvent) -> None:
        nonlocal reported_at
        reported_at = clock()
        on_progress(event)

    async def renew() -> None:
        while True:
            await asyncio.sleep(ABANDONED_AFTER_S / RENEWALS)
            if clock() - reported_at < STALLED_AFTER_S:
                with suppress(ApiError):
                    end = lease_end(await cluster_time(admin), clock() - began_at)
                    await change_schedule(admin, partial(_renewed, run, end))

    renewals = start(renew)
    try:
        yield report
    finally:
        await stop(renewals)


async def await_end(admin: AdminConnection, run: ScheduleEntry) -> None:
    """Return once another command's run has ended. Discard it if it was abandoned. Raises ApiError."""
    now = await cluster_time(admin)
    backups = BACKUPS.all((await admin.topology()).records).values()
    age_s = max((abs(now - each.created) for each in backups if each.name == run.name), default=0.0)
    patience = Patience(admin, age_s, ABANDONED_AFTER_S)
    seen_end = 0.0
    while True:
        try:
            records = (await admin.topology()).records
            schedule = BACKUP_SCHEDULES.get(records, OWN) or BackupSchedule()
            if run not in schedule.runs:
                return
            is_over = await patience.is_over([each for each in BACKUPS.all(records).values() if each.name == run.name])
            if schedule.lease_end != seen_end:
                patience.extend(min(max(schedule.lease_end - await cluster_time(admin), 0.0), STANDSTILL_MAX_S))
                seen_end = schedule.lease_end
            elif is_over:
                await change_schedule(admin, partial(_abandoned, run, seen_end))
        except ApiError as error:
            patience.bear(error)
        await patience.pause()


def _renewed(run: ScheduleEntry, end: float, schedule: BackupSchedule) -> BackupSchedule:
    return replace(schedule, lease_end=end) if run in schedule.runs else schedule


def _abandoned(run: ScheduleEntry, seen_end: float, schedule: BackupSchedule) -> BackupSchedule:
    """Return the schedule with the run discarded, unless it has just renewed its lease."""
    return schedule.replacing(run, replace(run, state="discarded")) if schedule.lease_end == seen_end else schedule
