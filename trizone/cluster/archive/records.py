"""The catalog records that refer to the archive, and the documents that describe backups and forks in it.

- A *history* is one cluster's folder in the archive, and a `root` is its name. A cluster that was copied or rolled back
  *forks*: it goes on in a new history, which inherits from the old one.
- Each leader of auto-admin takes a *claim* on the history, and renews it. An object's name has its writer's claim and
  *step*, the number of renewals until then.
- *Archive times* are milliseconds that follow the *calendar*, the wall clock, but never fall when that is set back.
- A *system backup* is made automatically when a table is deleted, or set back by a forced recovery. A table is *locked*
  while its encryption key is refused.
"""

from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from trizone.cluster.archive.manifest import Contents, TableManifest
from trizone.cluster.archive.names import claim_of, step_of
from trizone.cluster.archive.periods import FOREVER, Period
from trizone.cluster.archive.timeline import Timeline
from trizone.cluster.catalog.records import RecordKind
from trizone.dynamo.definition.field_rules import Scope, values_in
from trizone.dynamo.table import Index, Insights, Table, Throughput

RESTORE: Final = "restore"
"""The kind of a restore's job."""
SYSTEM_BACKUP_S: Final = 35 * 86_400
OWN: Final = "own"
"""The id of the only `ArchiveRoot`."""


class Fork(msgspec.Struct, frozen=True):
    """Where a history comes from. It inherits the tables whose ids are below `next_table`."""

    parents: tuple[str, ...]
    """Nearest first."""
    time: float
    reason: str
    next_table: int


class ArchiveRoot(msgspec.Struct, frozen=True):
    """The folder of the cluster's history. Its `name` is random, so no other cluster writes it."""

    name: str
    location: str = ""
    """The setting `archive` at the last claim."""
    claims: int = 0
    steps: dict[str, int] = {}
    """The latest claims, with the number of times that each was renewed."""
    fork: Fork | None = None

    @property
    def lineage(self) -> tuple[str, ...]:
        """This history and those that it inherits from."""
        return (self.name, *(self.fork.parents if self.fork else ()))

    def lists(self, name: str) -> bool:
        """Return whether this record knows both the claim and the step under which the object was written."""
        return (step := step_of(name)) is not None and step <= self.steps.get(claim_of(name), -1)


class ArchivedPeriod(msgspec.Struct, frozen=True, omit_defaults=True):
    """A period of a table in the archive."""

    root: str
    table: int
    period: Period
    backup: str = ""
    """The name of a backup's own manifest. Empty: the table's manifest has the period."""
    region: str = ""
    """Set if it is in the archive of another region."""
    offset: int = 0
    """How far the end of `period`, which is in archive times, is ahead of the calendar."""

    @classmethod
    def at(cls, root: str, table: int, time: int, offset: int = 0) -> ArchivedPeriod:
        """Return a period that consists of the single moment `time`."""
        return cls(root, table, Period(time, time), offset=offset)

    @property
    def calendar_time(self) -> int:
        """The end of the period as users see it, in milliseconds."""
        return self.period.last - self.offset


class RecoveryWindow(NamedTuple):
    """A table's first and last restorable archive time. The `timeline` has the doubts and gaps between them."""

    source: ArchivedPeriod
    timeline: Timeline

    @classmethod
    def of(cls, root: str, table: int, manifest: TableManifest, days: int) -> RecoveryWindow | None:
        """Return the window that a manifest offers for a recovery period of `days`, or None if it has no time."""
        if not (periods := manifest.periods(days)):
            return None
        whole = Period(periods[0].first, periods[-1].last)
        return cls(ArchivedPeriod(root, table, whole), manifest.times.with_gaps(manifest.gaps))

    @property
    def periods(self) -> list[Period]:
        """Its unbroken periods in the calendar, oldest first."""
        return [self.timeline.shown(each) for each in self.timeline.unbroken(self.source.period)]

    @property
    def is_interrupted(self) -> bool:
        """Whether it ends at a gap, after which no time can be restored yet."""
        return any(gap.last == FOREVER for gap in self.timeline.gaps)

    def part(self, first: int, last: int) -> ArchivedPeriod:
        """Return the source of the period between these archive times."""
        return replace(self.source, period=Period(first, last), offset=self.timeline.offset_at(last))


class Backup(msgspec.Struct, frozen=True, omit_defaults=True):
    """A backup. Auto-admin sets `source` and the counts, and `available` once it has read the backup back."""

    name: str
    table: Table
    created: float
    source: ArchivedPeriod | None = None
    items: int = 0
    size: int = 0
    available: bool = False
    expires: float = 0.0
    """For a system backup, the time of its table's deletion or setback plus `SYSTEM_BACKUP_S`. 0 for any other."""
    deleted_by: int = 0
    """The operation id of the one DeleteBackup that succeeds."""
    exact: bool = False
    """Whether `items` is the storage nodes' count at exactly its moment."""
    foreign: bool = False
    """A cluster restore has listed it here. It stays in the other cluster's folder."""
    locked_s: float = 0.0
    """For the system backup of a locked table, the time from its last archived moment to its deletion."""
    undated: bool = False
    """A system backup was made without an agreed time. Its 35 days begin once there is one."""

    @property
    def lost_s(self) -> float:
        """The seconds of changes that a system backup lacks, because damage forced it to an earlier moment."""
        return round(self.expires - SYSTEM_BACKUP_S - self.locked_s - self.created, 3) if self.expires else 0.0

    def moved_to(self, source: ArchivedPeriod) -> Backup:
        """Return this unfinished system backup, moved to an earlier moment."""
        return replace(self, source=source, created=source.calendar_time / 1000, exact=False)

    def is_of(self, root: ArchiveRoot) -> bool:
        """Whether this history has made it, or inherits it."""
        return self.source is not None and self.source.root in root.lineage and not self.foreign


class BackupManifest(msgspec.Struct, frozen=True):
    """All that a backup needs. `id` is that of its record."""

    id: str
    backup: Backup
    contents: Contents


class ReadingJob(msgspec.Struct, frozen=True):
    """The part of any job's details that names the period which it reads. The archive keeps that while it runs."""

    archived: ArchivedPeriod | None = None


class Restore(msgspec.Struct, frozen=True, omit_defaults=True):
    """The details of a restore's job. `summary` is its RestoreSummary in the API."""

    archived: ArchivedPeriod
    definition: Table
    summary: dict[str, str | float | bool] = {}
    written: tuple[bytes, int] = (b"", 0)
    """A checkpoint, and the number of items below it."""
    insights: dict[str, Insights] = {}
    """For a cluster restore, the Contributor Insights settings by index name. The table's own are by id."""


ROOTS: Final = RecordKind("archive", ArchiveRoot)
BACKUPS: Final = RecordKind("backup", Backup)
DELETED_BACKUPS: Final = RecordKind("deleted-backup", ArchivedPeriod)
"""By the backup's id, from its deletion until the archive has recorded that."""
LOST_MANIFEST: Final = "manifest"
"""In `REPORTED_DAMAGE`, this stands for a manifest that is lost, and whose name is unknown."""
REPORTED_DAMAGE: Final[RecordKind[tuple[str, ...]]] = RecordKind("reported-damage", tuple[str, ...])
"""By a table's id, the names of objects that a command has found damaged, until auto-admin has checked them."""
ENDED_WINDOWS: Final = RecordKind("ended-window", bool)
"""By a table's id, from the moment its point-in-time recovery is turned off until its manifest has recorded that."""
RESTORED_FROM: Final = RecordKind("restored-from", float)
"""By root, when this cluster was restored from another one."""
FALLBACKS: Final = RecordKind("restore-fallback", str)
"""By a table's UUID, the earlier time that a cluster restore took for it, and the damage that caused this."""


def new_root_name(cluster_id: str, random: bytes) -> str:
    """The name of a new history. `random` has four bytes."""
    return f"{cluster_id}-{random.hex()}"


def backup_id(table_name: str, created: float, random: bytes) -> str:
    """The id of a backup's record, which is also the end of its ARN. `random` has four bytes."""
    return f"{table_name}/backup/{round(created * 1000):014d}-{random.hex()}"


def restore_job_id(table_id: str) -> str:
    """The id of the job that fills the table with this UUID."""
    return f"{RESTORE}-{table_id.replace('-', '')[:20]}"


def restored_table(table: Table, name: str, table_id: str, now: float, scope: Scope = Scope.TABLE_RESTORE) -> Table:
    """Return a new table with the settings that this kind of restore, the `scope`, keeps.

    Its id is 0 until auto-admin assigns one. The derived indexes, global and vector ones, start as CREATING.
    """

    def kept(owner: Table | Index) -> dict[str, Any]:
        return values_in(owner, scope) | {"throughput": Throughput(owner.throughput.read, owner.throughput.write)}

    since = now if table.billing == "PAY_PER_REQUEST" else 0.0
    new = Table(id=0, name=name, schema_version=1, created=now, table_id=table_id, on_demand_since=since, **kept(table))
    indexes = (each for each in table.derived_indexes if each.status != "DELETING")
    return new.with_derived(Index(status="CREATING", **kept(each)) for each in indexes)


def recorded_table(table: Table) -> Table:
    """The settings that a backup records."""
    restored = restored_table(table, table.name, table.table_id, table.created)
    return replace(restored, id=table.id, streams=table.streams[-1:], ttl_attribute=table.ttl_attribute)
