"""Reports the age of the scheduled backups, and the backups' use of their quota, from the catalog. Pure."""

from typing import Final

from trizone.autoadmin.catalog.size_limit import CATALOG_BYTES_MAX, backups_bytes
from trizone.cluster.archive.backup_schedule import BACKUP_SCHEDULES
from trizone.cluster.archive.records import OWN
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.wire import admin_pb2

TABLES_SHOWN: Final = 20
"""The most tables whose age is reported. Each is a series of a metric."""


def add_backup_status(status: admin_pb2.ArchiveStatus, topology: Topology, now: float) -> None:
    """Fill in the fields about backups. A table that a partial backup lacks counts only while it exists."""
    if used := backups_bytes(topology):
        status.backup_records_bytes = used
        status.backup_quota_bytes = CATALOG_BYTES_MAX
    schedule = BACKUP_SCHEDULES.get(topology.records, OWN)
    if schedule is None or not schedule.since:
        return
    lacking = ((topology.live_table(table), age_s) for table, age_s in schedule.table_ages_s(now).items())
    ages = {table.name: age_s for table, age_s in lacking if table is not None}
    status.backup_age_s = max((schedule.age_s(now), *ages.values()))
    status.backup_max_age_s = schedule.max_age_s
    if ages:
        oldest = {name: ages[name] for name in sorted(ages, key=lambda name: (-ages[name], name))[:TABLES_SHOWN]}
        partial = admin_pb2.PartialBackup(age_s=schedule.age_s(now), tables=len(ages), table_ages_s=oldest)
        status.partial_backup.CopyFrom(partial)
