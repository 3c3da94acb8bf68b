"""What the archive holds of one table, and which of it is still needed.

A table is stored as *runs*, immutable objects of sorted rows that hold either a snapshot's items or changes. The
*manifest* lists them. Auto-admin's archiver derives each manifest from the last with the functions here. While it
copies the table's new changes, it *follows* the table. A *fork* is the new folder of a copied or rolled-back cluster,
and its *parent* is the old one. *Sealed* means encrypted, and *plain* unencrypted. A parameter `days` is the length of
the window of point-in-time recovery, or 0 if that is off.

Times are archive times (timeline.py): milliseconds that follow the *calendar*, the wall clock, but never fall.
The table "at" a time includes the changes of that time. A snapshot is read from
the live table, so it is exact only together with the changes made while it was read.
"""

from bisect import bisect_right
from collections.abc import Callable, Sequence
from itertools import accumulate, pairwise, takewhile
from typing import Final

import msgspec
from msgspec.structs import replace

from trizone.cluster.archive.periods import FOREVER, Period, clipped
from trizone.cluster.archive.timeline import JUMP_MS, Jump, Timeline
from trizone.dynamo.table import TableKeys

DAY_MS: Final = 86_400_000
RUN_BYTES = 4 << 20
"""A run ends at about this size, before compression."""
MERGED_RUNS = 16
SNAPSHOT_AFTER_BYTES = 64 << 20
SNAPSHOT_AFTER_PERIODS = 1.0


class Run(msgspec.Struct, frozen=True, omit_defaults=True):
    """An object of rows in key order. Changes have times from `first` to `last`, and were merged `level` times."""

    name: str
    size: int
    raw_size: int
    index_at: int
    index_crc: int
    last_key: bytes
    first: int = 0
    last: int = 0
    level: int = 0
    rows: int = 0
    """0 in a run of release 0.2.0."""
    sealed_crc: int | None = None
    """Set if the run and `last_key` are encrypted: the CRC-32 of the whole object, which is checked without a key."""

    @property
    def is_sealed(self) -> bool:
        """Whether it is encrypted."""
        return self.sealed_crc is not None


class RunList(msgspec.Struct, frozen=True):
    """An object that lists runs, with their total sizes."""

    name: str
    size: int
    raw_size: int
    first: int
    last: int


class TableSnapshot(RunList, frozen=True):
    """The items, read between `first` and `last`. It can restore the times from `first` to `until`."""

    until: int = FOREVER


class UnfinishedSnapshot(msgspec.Struct, frozen=True):
    """A snapshot that has been read since `first`, and the runs of its parts. Nothing is restored from it."""

    first: int
    lists: tuple[RunList, ...]
    parts: bytes
    """How far each list's part has come, in MessagePack. It is sealed if the manifest has keys."""


class Contents(msgspec.Struct, frozen=True, omit_defaults=True):
    """The runs that restore a table at `time`: a snapshot's, and those with the changes of `period`."""

    time: int
    period: Period
    snapshot: tuple[Run, ...]
    changes: tuple[Run, ...]
    items: int | None = None
    """How many items they add up to, if that was counted."""
    keys: TableKeys | None = None
    """Set if some of them are encrypted. A backup keeps the wrapping that it was made with."""

    @property
    def runs(self) -> tuple[Run, ...]:
        """All of them."""
        return self.snapshot + self.changes


class Cursor(msgspec.Struct, frozen=True, omit_defaults=True):
    """A partition's archived changes end at the log `position`. Later ones get times above `through`."""

    position: int
    epoch: int
    through: int
    mark: int = 0
    """The position of the last change row, or where reading began. With `mark_crc`, it identifies the log's history."""
    mark_crc: int = 0
    """The checksum of that row. 0 if there is none, or if the manifest has it in `sealed_marks`."""
    inherited: bool = False
    """A fork has not yet compared it with its own log."""


class Count(msgspec.Struct, frozen=True, omit_defaults=True):
    """The items that a snapshot and its changes give at `time`, as far as they were read back and found intact."""

    snapshot: str
    time: int
    items: int
    size: int
    newest_run: str = ""
    """The highest name among the runs of changes that it has used."""
    since: int = 0
    """If set, it began with the count of that time, and has read only the later changes."""
    position: bytes = b""
    """The row key at which an unfinished count goes on."""
    is_sealed: bool = False
    """Whether `position` is encrypted."""


class TableManifest(msgspec.Struct, frozen=True, omit_defaults=True):
    """The root of a table's objects. Its changes are those of `older`, then of `runs`, each item's in order."""

    snapshots: tuple[TableSnapshot, ...] = ()
    older: tuple[RunList, ...] = ()
    runs: tuple[Run, ...] = ()
    cursors: dict[int, Cursor] = {}
    """By partition. Empty while the archive does not follow the table."""
    origin: int = 0
    """The changes have no gap since this time."""
    clock: int = 0
    """No time in the manifest is higher."""
    recovery_since: int = 0
    """The earliest time for point-in-time recovery since the last gap; 0 while that is off or not followed."""
    earlier: tuple[Period, ...] = ()
    """The periods of point-in-time recovery that a gap has ended, oldest first."""
    damaged: tuple[str, ...] = ()
    """The names of the objects that were found unreadable."""
    damaged_at: int = 0
    """Requests a new snapshot: once `through` reaches this time, a snapshot that began before it is replaced."""
    miscounted: tuple[str, ...] = ()
    """The snapshots that gave a backup wrong items. The fault may be in the changes after them."""
    scrubbed_at: int = 0
    inherited: bool = False
    """Some of its objects are only in a parent's folder yet."""
    keys: TableKeys | None = None
    """The table's keys, which encrypt new runs and open all of them."""
    sealed_since: int = 0
    """No change from this time on is in a plain run."""
    plain_below: str = ""
    """The objects with lower names are from before `keys`. Empty once the folder has none of them."""
    name: str = ""
    """Its object's name. Empty in memory."""
    previous: str = ""
    """The name of the manifest before it, which stays until the next is written. Empty in memory, and up to 0.7.0."""
    timeline: Timeline | None = None
    """None if nobody has watched the calendar for jumps, as up to release 0.4.0."""
    setback: int = 0
    """The id of the table's last setback by a forced recovery. The cursors are from after it."""
    counted: Count | None = None
    """The last complete read-back of a backup, on which the next one builds."""
    counting: Count | None = None
    """The progress of the read-back that is under way."""
    scrubbed_from: str = ""
    """The scrub that is under way has verified the runs from this name on."""
    unfinished: UnfinishedSnapshot | None = None
    """The snapshot that the next leader goes on with. The changes have no gap since it began."""
    sealed_marks: bytes = b""
    """The cursors' checksums, encrypted (marks.py)."""

    @property
    def shows_checksums(self) -> bool:
        """Whether a cursor has the checksum of a plain change."""
        return any(cursor.mark_crc for cursor in self.cursors.values())

    @property
    def times(self) -> Timeline:
        """The translation of its times to the calendar's."""
        return self.timeline or Timeline()

    @property
    def lists(self) -> tuple[RunList, ...]:
        """The objects that name its other runs."""
        return (*self.snapshots, *self.older, *(self.unfinished.lists if self.unfinished else ()))

    @property
    def through(self) -> int:
        """The time up to which it has the changes of all partitions."""
        return min((cursor.through for cursor in self.cursors.values()), default=0)

    @property
    def is_current(self) -> bool:
        """Whether it follows the table, and can restore the time `through`."""
        return bool(self.snapshots) and self.snapshots[-1].until == FOREVER

    @property
    def latest(self) -> int:
        """The last time that it can restore; 0 if there is none."""
        return self.through if self.is_current else max((each.until for each in self.snapshots[-1:]), default=0)

    @property
    def size(self) -> int:
        """The stored bytes of its runs."""
        return sum(each.size for each in self.lists) + sum(run.size for run in self.runs)

    def snapshot_for(self, time: int) -> TableSnapshot | None:
        """The snapshot that restores this time."""
        at = bisect_right(self.snapshots, time, key=lambda each: each.first) - 1
        return self.snapshots[at] if at >= 0 and time <= min(self.snapshots[at].until, self.latest) else None

    def fallbacks_for(self, time: int) -> list[TableSnapshot]:
        """The snapshots before `snapshot_for` whose changes reach this time without a gap or doubt, newest first."""
        earlier = self.snapshots[: max(0, bisect_right(self.snapshots, time, key=lambda each: each.first) - 1)]
        trusted = takewhile(lambda each: each.name not in self.miscounted, reversed(earlier))
        return [each for each in trusted if self.covers(Period(each.first, time))]

    def covers(self, period: Period) -> bool:
        """Whether it can restore every time of the period."""
        time = period.first
        while (snapshot := self.snapshot_for(time)) is not None and time < snapshot.until < period.last:
            time = snapshot.until
        return snapshot is not None and period.last <= min(snapshot.until, self.latest)

    def periods(self, days: int) -> list[Period]:
        """Return the periods that point-in-time recovery offers, oldest first. Gaps lie between them."""
        if not days:
            return []
        horizon = self.time_before(days * DAY_MS)
        earlier = list(clipped(self.earlier, horizon))
        if not (self.recovery_since and self.is_current):
            return earlier
        return [*earlier, Period(max(self.recovery_since, horizon), self.through)]

    @property
    def gaps(self) -> list[Period]:
        """The gap after each of the `earlier` periods. The last is open until a new snapshot is finished."""
        resumed = self.recovery_since if self.recovery_since and self.is_current else FOREVER
        periods = (*self.earlier, Period(resumed, FOREVER))
        return [Period(before.last, after.first) for before, after in pairwise(periods)]

    def time_before(self, age: int) -> int:
        """Return the time that has this age at the manifest's end. A corrected jump of the calendar adds no age."""
        end = self.through or self.clock
        return min(end - age, self.times.first_reliable(0, self.times.calendar_time(end) - age))


def timeline_at(manifest: TableManifest, calendar_time: int) -> Timeline:
    """Return the manifest's timeline for a process that has not watched the calendar, and now reads `calendar_time`.

    A large difference from the manifest's last time is added as a jump of the calendar. A new manifest, whose `clock`
    is 0, has no time to compare with.
    """
    timeline, clock = manifest.times, manifest.clock
    size = calendar_time + timeline.offset - clock - 1
    if not clock or abs(size) <= JUMP_MS:
        return timeline
    if size < 0 and manifest.timeline is None:
        # An older release has stored future times without recording the jump ahead that led there.
        began = _last_time_before_jump(manifest, calendar_time)
        timeline = timeline.with_jump(Jump(began, clock, -size, is_measured=True))
    return timeline.with_jump(Jump(clock, clock + 1 + max(0, size), size, is_measured=False))


def timeline_for(manifest: TableManifest, wanted_s: float, now_s: float) -> Timeline:
    """Return the timeline with which another cluster, whose calendar shows `now_s`, looks up a time.

    The manifest's own cluster may have ended before it saw its clocks corrected. If its times are in the future, that
    correction is added, unless `wanted_s` is in the future too: the user then means that cluster's calendar.
    """
    now = int(now_s * 1000)
    is_ahead = manifest.times.calendar_time(manifest.clock) > now
    return timeline_at(manifest, now) if is_ahead and wanted_s <= now_s else manifest.times


def _last_time_before_jump(manifest: TableManifest, calendar_time: int) -> int:
    """Find an unrecorded jump into the future by the gap that it has left in the manifest's times. 0: there is none."""
    parts: list[Run | RunList] = [*manifest.lists, *manifest.runs]
    times = sorted({0, manifest.clock, *(time for part in parts for time in (part.first, part.last))})
    size = manifest.clock - calendar_time
    gaps = (first for first, last in pairwise(times) if first <= calendar_time and last - first >= size - JUMP_MS / 2)
    return max(gaps, default=0)


def with_snapshot(manifest: TableManifest, snapshot: TableSnapshot) -> TableManifest:
    """Add a snapshot, which takes over from the one before it."""
    return replace(manifest, snapshots=(*_ended(manifest.snapshots, snapshot.first), snapshot), unfinished=None)


def with_first_keys(manifest: TableManifest, keys: TableKeys, plain_below: str) -> TableManifest:
    """Return the manifest of a table that is encrypted from now on.

    Its plain snapshot is replaced as a damaged one is, so that it leaves the recovery window in time.
    """
    since = manifest.clock and manifest.clock + 1  # 0 if nothing is archived yet
    return replace(manifest, keys=keys, sealed_since=since, damaged_at=since, plain_below=plain_below, unfinished=None)


def closed(manifest: TableManifest, until: int = 0) -> TableManifest:
    """The manifest once it no longer follows the table. Its last time is `until`, or else `through`."""
    snapshots, clock = _ended(manifest.snapshots, until or manifest.through), max(manifest.clock, until)
    return replace(
        manifest, snapshots=snapshots, cursors={}, sealed_marks=b"", clock=clock, recovery_since=0, unfinished=None
    )


def with_ended_period(manifest: TableManifest, last: int) -> TableManifest:
    """Keep the current period of point-in-time recovery up to `last` as an earlier one. Apply `closed` next."""
    if not (manifest.is_current and 0 < manifest.recovery_since <= last):
        return manifest
    return replace(manifest, earlier=(*manifest.earlier, Period(manifest.recovery_since, last)))


def without_recovery(manifest: TableManifest) -> TableManifest:
    """Return the manifest once point-in-time recovery was turned off, which ends all its periods."""
    return replace(manifest, recovery_since=0, earlier=())


def _ended(snapshots: Sequence[TableSnapshot], time: int) -> tuple[TableSnapshot, ...]:
    return tuple(replace(each, until=time) if each.until == FOREVER else each for each in snapshots)


def pruned(manifest: TableManifest, wanted: Sequence[Period]) -> TableManifest:
    """Keep only what restores the wanted periods and, while it follows the table, the future."""
    wanted_until = _reach([*wanted, Period(FOREVER, FOREVER)])
    shortened = (replace(each, until=min(each.until, wanted_until(each.until))) for each in manifest.snapshots)
    snapshots = [each for each in shortened if each.first <= each.until]
    needed = [Period(each.first + 1, max(each.last, each.until)) for each in snapshots]
    if manifest.cursors and not manifest.is_current:  # it follows the table, and the snapshot is still to come
        needed.append(Period(manifest.origin, FOREVER))
    if manifest.unfinished is not None:
        needed.append(Period(manifest.unfinished.first + 1, FOREVER))
    needed_until = _reach(needed)
    older = tuple(each for each in manifest.older if needed_until(each.last) >= each.first)
    runs = tuple(run for run in manifest.runs if needed_until(run.last) >= run.first)
    return replace(manifest, snapshots=tuple(snapshots), older=older, runs=runs)


def _reach(periods: Sequence[Period]) -> Callable[[int], int]:
    """Return a function from a time to the latest end of the periods that have begun by then, or to -1.

    It bisects, because a table may have thousands of backups.
    """
    ordered = sorted(periods)
    ends = list(accumulate((period.last for period in ordered), max, initial=-1))
    return lambda time: ends[bisect_right(ordered, (time, FOREVER))]


def needs_snapshot(manifest: TableManifest, days: int) -> bool:
    """Return whether a new snapshot is due.

    It bounds the changes that a restore reads, and replaces damaged objects. After few changes, it is due only once in
    a recovery period, so that they and the deleted items expire.
    """
    if not manifest.is_current:
        return bool(manifest.cursors)
    last = manifest.snapshots[-1]
    parts: list[Run | RunList] = [*manifest.older, *manifest.runs]
    later = [part for part in parts if part.last > last.first]
    is_old = bool(days and later) and manifest.through - last.first > days * DAY_MS * SNAPSHOT_AFTER_PERIODS
    changed_bytes = sum(part.raw_size for part in later if part.first > last.last)
    is_damaged = last.first < manifest.damaged_at <= manifest.through
    return is_old or is_damaged or changed_bytes > max(last.raw_size, SNAPSHOT_AFTER_BYTES)


def runs_to_merge(manifest: TableManifest) -> int:
    """How many of the newest runs to merge. Runs merge with their own level, so a change is rewritten a few times."""
    runs, count, size = manifest.runs, 0, 0
    for run in reversed(runs):
        is_final = run.raw_size >= RUN_BYTES // 2 or run.first < runs[-1].last - DAY_MS or run.name in manifest.damaged
        if is_final or run.level > runs[-1].level:
            break
        count, size = count + 1, size + run.raw_size
        if count >= MERGED_RUNS or size >= RUN_BYTES:
            return count
    return 0
