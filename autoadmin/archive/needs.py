"""What the catalog needs from the archive, and the catalog changes that follow from the archive's progress. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from trizone.autoadmin.catalog import Catalog, CatalogChange, next_change
from trizone.autoadmin.record_changes import with_records
from trizone.cluster.archive.manifest import Period, TableManifest
from trizone.cluster.archive.records import (
    BACKUPS,
    OWN,
    ROOTS,
    ArchivedPeriod,
    Backup,
    ReadingJob,
    backup_id,
    recorded_table,
)
from trizone.cluster.features import Feature
from trizone.cluster.jobs import JOBS
from trizone.cluster.topology import CatalogTable, Topology
from trizone.dynamo.table import Table

SYSTEM_BACKUP_S: Final = 35 * 86_400


@dataclass
class Needs:
    """One table's recovery period, its backups in progress by id, and the periods that backups and jobs need."""

    days: int = 0
    creating: dict[str, Backup] = field(default_factory=dict)
    periods: list[Period] = field(default_factory=list)
    is_read: bool = False

    @property
    def follows(self) -> bool:
        """Whether the archive needs the table's changes."""
        return bool(self.days or self.creating)

    def is_missing_from(self, manifest: TableManifest) -> bool:
        """Whether the manifest lacks the period of a finished backup or a job."""
        unfinished = {backup.source.period for backup in self.creating.values() if backup.source is not None}
        return not all(period in unfinished or manifest.covers(period) for period in self.periods)


@dataclass(frozen=True)
class Cut:
    """A moment up to which the archive has a table's changes, with the table's counts."""

    source: ArchivedPeriod
    items: int
    size: int


def needs_of(topology: Topology) -> dict[int, Needs]:
    """By table id, for the tables that need anything. Backups in another cluster's folder need nothing."""
    if not topology.enabled(Feature.ARCHIVE):
        return {}
    needs: defaultdict[int, Needs] = defaultdict(Needs)
    root = own.name if (own := ROOTS.get(topology.records, OWN)) else ""
    for record in topology.tables.values():
        if record.table.recovery_days:
            needs[record.table.id].days = record.table.recovery_days
    for key, backup in BACKUPS.all(topology.records).items():
        if not backup.available and backup.table.id in topology.tables:
            needs[backup.table.id].creating[key] = backup
        if backup.source is not None and backup.source.root == root:
            needs[backup.source.table].periods.append(backup.source.period)
    for job in JOBS.all(topology.records).values():
        if job.running and (source := job.details(ReadingJob).archived) is not None and source.root == root:
            needs[source.table].periods.append(source.period)
            needs[source.table].is_read = True
    return dict(needs)


def with_archive_readers(catalog: Catalog, needs: Mapping[int, Needs]) -> CatalogChange | None:
    """Make storage nodes keep the changes of exactly the tables that the archive follows."""
    tables = (record.table for record in catalog.topology.tables.values())
    changed = [
        replace(table, archived=not table.archived, schema_version=table.schema_version + 1)
        for table in tables
        if table.archived != (table.id in needs and needs[table.id].follows)
    ]
    version = catalog.topology.version + 1
    return next_change(catalog, tables=tuple(CatalogTable(table, version) for table in changed)) if changed else None


def without_expired_backups(catalog: Catalog, now: float) -> CatalogChange | None:
    """Delete old system backups, and unfinished backups of deleted tables."""
    gone = [
        key
        for key, backup in BACKUPS.all(catalog.topology.records).items()
        if 0 < backup.expires <= now or not (backup.available or backup.table.id in catalog.topology.tables)
    ]
    return with_records(catalog, BACKUPS, dict.fromkeys(gone))


def with_backup_progress(
    catalog: Catalog, keys: Collection[str], manifest: TableManifest, cut: Cut
) -> CatalogChange | None:
    """Give new backups their moment, finish those that the manifest covers, and delete those that a gap has ended."""
    changed: dict[str, Backup | None] = {}
    for key in keys:
        if (backup := BACKUPS.get(catalog.topology.records, key)) is None:
            continue
        period = (backup.source or cut.source).period
        if backup.source is None:
            backup = replace(backup, source=cut.source, items=cut.items, size=cut.size)
        available = manifest.covers(period)
        changed[key] = replace(backup, available=available) if available or period.first >= manifest.origin else None
    return with_records(catalog, BACKUPS, changed)


def with_system_backup(catalog: Catalog, deletion: CatalogChange, table: Table, cut: Cut) -> CatalogChange:
    """A table's deletion together with its last backup."""
    name, time = f"{table.name}$DeletedTableBackup", cut.source.period.last / 1000
    backup = Backup(name, recorded_table(table), time, cut.source, cut.items, cut.size, True, time + SYSTEM_BACKUP_S)
    return with_records(catalog, BACKUPS, {backup_id(table.name, time, bytes(4)): backup}, deletion) or deletion
