"""The catalog's record of the scheduled cluster backups, which `trizone cluster backup --keep` writes. Pure.

A backup is scheduled only if this record lists it. The list is in the order of the runs, so no clock decides which
backup is the oldest.
"""

from collections.abc import Mapping
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from trizone.cluster.archive.catalog_copy import CatalogCopy
from trizone.cluster.catalog.records import RecordKind

type RunState = Literal["running", "done", "discarded"]


class PartialRun(msgspec.Struct, frozen=True):
    """The time of a partial backup, and when each table that it lacks was last saved, by table id."""

    time: float
    saved_at: dict[int, float]


class ScheduleEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    """One scheduled backup. A discarded one stays listed until all its parts are deleted.

    `root` is the history that made it, and `time` that of its copy of the catalog. Both are set once it is done. A
    partial backup has the earliest time of its `saved_at` instead.
    """

    name: str
    state: RunState = "running"
    root: str = ""
    time: float = 0.0
    partial: PartialRun | None = None
    """Only the newest backup keeps this."""
    is_remnant: bool = False
    """Only the last good backups of some tables are left of it."""
    retry_at: float = 0.0
    """When its command failed although it had a backup, or was repeated. A backup of about that time replaces it."""

    def has_made(self, copy: CatalogCopy) -> bool:
        """Return whether a copy of the catalog with this name is this run's, and not a later manual backup."""
        if self.partial is not None:
            return self.partial.time == copy.time
        return bool(copy.lacks) or self.time in (0, copy.time)


class BackupSchedule(msgspec.Struct, frozen=True):
    """`since` is when the schedule began, or 0 once it has ended. With a `max_age_s` of 0, no backup is overdue."""

    since: float = 0.0
    max_age_s: float = 0.0
    runs: tuple[ScheduleEntry, ...] = ()
    lease_end: float = 0.0
    """Until when the newest run counts as alive, while it is running."""

    def in_state(self, state: RunState) -> list[ScheduleEntry]:
        """Return the runs in this state, the newest first."""
        return [run for run in reversed(self.runs) if run.state == state]

    @property
    def backups(self) -> list[ScheduleEntry]:
        """The runs that have a cluster backup, the newest first."""
        return [run for run in self.in_state("done") if not run.is_remnant]

    def age_s(self, now: float) -> float:
        """Return the age of the newest backup, which may be partial, or else of the schedule.

        A date in the future counts like one in the past, so that a wrong clock cannot silence the alert.
        """
        backups = self.backups
        return abs(now - ((backups[0].partial or backups[0]).time if backups else self.since))

    def table_ages_s(self, now: float) -> dict[int, float]:
        """Return the age of the last good backup of each table that the newest backup lacks, by table id."""
        partial = next((run.partial for run in self.backups), None)
        return {table: abs(now - time) for table, time in partial.saved_at.items()} if partial else {}

    def finishing(self, run: ScheduleEntry, root: str, time: float, saved_at: Mapping[int, float]) -> BackupSchedule:
        """Return the schedule with a run done, unless another command has changed it first.

        `saved_at` is as in `PartialRun`. No table's age counts from before the schedule began.
        """
        if run not in self.runs:
            return self
        saved_at = {table: max(at, self.since) for table, at in saved_at.items()}
        partial = PartialRun(time, saved_at) if saved_at else None
        done = ScheduleEntry(run.name, "done", root, min((time, *saved_at.values())), partial)
        return replace(self, runs=tuple(done if each == run else replace(each, partial=None) for each in self.runs))

    def retrying(self, name: str, now: float) -> BackupSchedule:
        """Return the schedule in which a backup that begins about `now` replaces the finished one with this name."""
        runs = (replace(run, retry_at=now) if (run.name, run.state) == (name, "done") else run for run in self.runs)
        return replace(self, runs=tuple(runs))

    def replacing(self, old: ScheduleEntry, new: ScheduleEntry) -> BackupSchedule:
        """Return the schedule with a run changed, unless another command has changed it first."""
        return replace(self, runs=tuple(new if run == old else run for run in self.runs))

    def without(self, name: str) -> BackupSchedule:
        """Return the schedule without this backup."""
        return replace(self, runs=tuple(run for run in self.runs if run.name != name))


BACKUP_SCHEDULES: Final = RecordKind("backup-schedule", BackupSchedule)
"""Its only id is `OWN`."""
