"""What `trizone status` says about scheduled cluster backups, and about the quota of all backups. No I/O."""

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from trizone.cluster.wire import admin_pb2

QUOTA_WARNING: Final = 0.75


class BackupAge(msgspec.Struct, frozen=True):
    """The age of the oldest table's scheduled backup, or of a schedule that has none. A limit of 0 stands for none."""

    age_seconds: float
    max_age_seconds: float


class PartialBackup(msgspec.Struct, frozen=True):
    """The newest scheduled backup, how many `tables` it lacks, and the age of the oldest ones' last good backups."""

    age_seconds: float
    tables: int
    table_age_seconds: dict[str, float]


class BackupQuota(msgspec.Struct, frozen=True):
    """What the records of all backups take of the catalog, and may take."""

    used_bytes: int
    quota_bytes: int


def backup_age(members: Iterable[admin_pb2.StatusReply]) -> BackupAge | None:
    """Return the age that auto-admin's leader reports, or None without a schedule."""
    archives = (member.archive for member in members if member.archive.HasField("backup_age_s"))
    return next((BackupAge(round(each.backup_age_s, 3), each.backup_max_age_s) for each in archives), None)


def partial_backup(members: Iterable[admin_pb2.StatusReply]) -> PartialBackup | None:
    """Return the newest scheduled backup if it lacks tables that still exist."""
    for member in members:
        if (partial := member.archive.partial_backup).tables:
            ages = sorted(partial.table_ages_s.items(), key=lambda pair: (-pair[1], pair[0]))
            return PartialBackup(round(partial.age_s, 3), partial.tables, {name: round(age, 3) for name, age in ages})
    return None


def tight_backup_quota(members: Iterable[admin_pb2.StatusReply]) -> BackupQuota | None:
    """Return the backups' use of the catalog once it deserves a warning."""
    uses = (BackupQuota(each.archive.backup_records_bytes, each.archive.backup_quota_bytes) for each in members)
    return next(
        (each for each in uses if each.used_bytes and each.used_bytes >= QUOTA_WARNING * each.quota_bytes), None
    )


def describe_backups(age: BackupAge | None, partial: PartialBackup | None, quota: BackupQuota | None) -> Iterator[str]:
    """Yield a warning if the next backup is overdue, if that of some tables is, and if the quota is tight."""
    if age and age.max_age_seconds:
        limit = _shown(age.max_age_seconds)
        if (newest_s := (partial or age).age_seconds) > age.max_age_seconds:
            yield (
                f"The scheduled backup is overdue: none has succeeded for {_shown(newest_s)}, and the limit is "
                f"{limit}. Read the log of its timer or CronJob, or end the schedule with trizone cluster backup "
                "--unschedule."
            )
        ages = partial.table_age_seconds if partial else {}
        if late := [f"{name} ({_shown(age_s)})" for name, age_s in ages.items() if age_s > age.max_age_seconds]:
            more = f" It lacks {partial.tables:,} in all." if partial and partial.tables > len(late) else ""
            yield (
                f"The scheduled backup is partial, and that of these tables is overdue: {', '.join(late)}. The limit "
                f"is {limit}.{more} trizone cluster backup --list shows the causes, and their last good copies."
            )
    if quota:
        yield (
            f"Backups use {quota.used_bytes / (1 << 20):.3g} of the {quota.quota_bytes / (1 << 20):.3g} MiB that they "
            "may take of the catalog; beyond that quota, new ones are refused. Delete backups, or run trizone cluster "
            "backup with a lower --keep."
        )


def _shown(seconds: float) -> str:
    return f"{seconds:,.0f} s" if seconds < 3_600 else f"{seconds / 3_600:,.1f} hours"
