"""Tells how far each unfinished backup and snapshot is, for `work_watch.py`."""

from collections.abc import Iterator, Mapping
from typing import Final

from trizone.autoadmin.archive.needs import Needs
from trizone.autoadmin.archive.table_archiver import TableArchiver
from trizone.autoadmin.executor import Control
from trizone.autoadmin.work_watch import WorkState

COPY_SHARE: Final = 0.8
"""Of a backup's time. The rest is for reading it back."""
UNFINISHED_MAX: Final = 0.999
"""The counts are estimates, and the snapshot still has to be finished."""
ACTIVE_S: Final = 5.0
COPYING, READING = "copying", "reading back"


def archive_work(
    control: Control, needs: Mapping[int, Needs], archivers: Mapping[int, TableArchiver]
) -> Iterator[WorkState]:
    """Yield the unfinished backups, and the snapshots that no backup waits for. Both mappings are by table id."""
    for table_id, wanted in needs.items():
        archiver = archivers.get(table_id)
        snapshot = archiver.snapshot if archiver else None
        if not (wanted.creating or snapshot):
            continue
        read, problem = (archiver.read_items, archiver.problem) if archiver else (None, "")
        # A node of release 0.7.0 that verifies a store sends no items for minutes.
        pulse = control.now() if archiver and not problem and archiver.activity.idle_s < ACTIVE_S else None
        items = _live_items(control, table_id) or max((each.items for each in wanted.creating.values()), default=0)
        copied = _share(snapshot.copied_items, items) if snapshot and items else None
        for key, backup in wanted.creating.items():
            stage, fraction = COPYING if snapshot else "", None if copied is None else COPY_SHARE * copied
            if read is not None:
                stage, fraction = READING, COPY_SHARE + (1 - COPY_SHARE) * _share(read, backup.items or items)
            yield WorkState(key, "backup", backup.table.name, fraction, problem or stage, stage, pulse)
        if snapshot and (read is not None or not wanted.creating) and (table := control.topology.live_table(table_id)):
            yield WorkState(f"snapshot-{table_id}", "snapshot", table.name, copied, problem, pulse=pulse)


def _live_items(control: Control, table: int) -> int:
    """Return the table's number of items, or 0 while a partition's leader does not report."""
    reports = [control.view.leader_report(each) for each in control.topology.partitions_of(table)]
    return 0 if any(each is None for each in reports) else sum(each.items for each in reports if each is not None)


def _share(done: int, total: int) -> float:
    return min(done / max(1, total), UNFINISHED_MAX)
