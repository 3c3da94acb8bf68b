"""Finds the last state that the archive has of a table, and compares it with the survivors of a forced recovery.

That state has every archived change. Partitions fail at different times, so it may lie beyond the recovery window,
which ends with the first of them. If the catalog has gone back too, the cluster has forked, and the state is in the
folder of its *parent*.
"""

import asyncio
from collections.abc import Iterable
from functools import partial
from typing import Final

import msgspec

from trizone.cluster.archive.folder import TableFolder, in_order
from trizone.cluster.archive.manifest import TableManifest
from trizone.cluster.archive.records import OWN, ROOTS, Fork
from trizone.cluster.catalog.recoveries import Fate, PartitionLoss
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.objects.store import ObjectStore, ObjectStoreError
from trizone.dynamo.table import Table

READ_TIMEOUT_S: Final = 5.0
SAME_DISASTER_S: Final = 86_400
"""A fork this close to a recovery is taken to have the same cause."""


class ArchivedState(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the archive has of a table with point-in-time recovery. With a `problem`, nothing else is known."""

    table: str
    is_later: bool = False
    """Whether it reaches beyond the survivors' logs."""
    time: float = 0.0
    """In Unix seconds."""
    backup: str = ""
    """The name of the system backup that keeps it."""
    problem: str = ""


def kept_backup_name(table: str) -> str:
    """Return the name of the system backup with the table's last archived state before a forced recovery."""
    return f"{table}$BeforeRecoveryBackup"


def lost_items(losses: Iterable[PartitionLoss]) -> dict[int, list[PartitionLoss]]:
    """Return the losses that set items back, by table id."""
    by_table: dict[int, list[PartitionLoss]] = {}
    for loss in losses:
        if loss.fate in (Fate.SURVIVOR, Fate.ANCESTOR, Fate.EMPTY):
            by_table.setdefault(loss.table, []).append(loss)
    return by_table


async def last_archived(
    folder: TableFolder, manifest: TableManifest, fork: Fork | None, recovered_at: float
) -> tuple[TableFolder, TableManifest]:
    """Return the given folder and manifest, or a parent's if that has followed the table last.

    A fork inherits no manifest that is ahead of its catalog, so it may lack the last one. Raises ObjectStoreError.
    """
    if fork is None or folder.table >= fork.next_table:
        return folder, manifest
    is_blank = not manifest.clock and abs(recovered_at - fork.time) < SAME_DISASTER_S
    if is_blank or any(cursor.inherited for cursor in manifest.cursors.values()):
        for root in fork.parents:
            parent = TableFolder(folder.store, root, folder.table)
            found = (await parent.find_manifest()).manifest
            if found.is_current and not _has_all(manifest, found):
                return parent, found
    return folder, manifest


def _has_all(manifest: TableManifest, parent: TableManifest) -> bool:
    """Return whether a fork's manifest reaches as far as its parent's in every partition."""
    own = manifest.cursors
    reaches = all(key in own and own[key].position >= cursor.position for key, cursor in parent.cursors.items())
    return manifest.is_current and reaches


async def archived_states(
    store: ObjectStore | None, topology: Topology, losses: Iterable[PartitionLoss], now: float
) -> list[ArchivedState]:
    """Return the state of each table with point-in-time recovery that may lose items, within `READ_TIMEOUT_S`."""
    by_table, root = lost_items(losses), ROOTS.get(topology.records, OWN)
    deadline = asyncio.get_running_loop().time() + READ_TIMEOUT_S

    async def state_of(table: Table) -> ArchivedState:
        if store is None or root is None:
            return ArchivedState(table.name, problem="This auto-admin knows no archive")
        folder = TableFolder(store, root.name, table.id)
        try:
            async with asyncio.timeout_at(deadline):
                _, manifest = await last_archived(folder, await folder.manifest(), root.fork, now)
        except (ObjectStoreError, TimeoutError) as error:
            return ArchivedState(table.name, problem=str(error) or "The archive does not answer in time")
        if not manifest.is_current:
            return ArchivedState(table.name, problem="The archive has no complete snapshot of it")
        is_later = any(_is_beyond(manifest, loss) for loss in by_table[table.id])
        time = manifest.times.calendar_time(manifest.clock) / 1000
        return ArchivedState(table.name, is_later, time, kept_backup_name(table.name))

    tables = filter(None, map(topology.live_table, sorted(by_table)))
    return [state async for state in in_order([partial(state_of, table) for table in tables if table.recovery_days])]


def is_within_survivors(manifest: TableManifest, losses: Iterable[PartitionLoss]) -> bool:
    """Return whether a fork's inherited changes end within the logs of a recovery's survivors."""
    within = {loss.partition for loss in losses if not _is_beyond(manifest, loss)}
    return all(partition in within for partition, cursor in manifest.cursors.items() if cursor.inherited)


def _is_beyond(manifest: TableManifest, loss: PartitionLoss) -> bool:
    """Return whether the last archived change lies after the survivor's log. Children continue a parent's positions."""
    cursor = manifest.cursors.get(loss.partition)
    return cursor is None or (cursor.mark or cursor.position) > loss.position
