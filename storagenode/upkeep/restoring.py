"""Restores stores from their snapshots after the start, so that the node's other partitions need not wait for them.

Such a replica logs and votes, but neither campaigns nor asks its leader for a snapshot while `restoring` is set.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.space.disk_space import RETRY_SECONDS, DiskSpace
from trizone.storagenode.storage.errors import StoreError, is_of_system, is_out_of_space
from trizone.storagenode.storage.formats import StoreUnknown
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotCorrupt
from trizone.storagenode.storage.snapshot_manifest import Manifest

_log = logging.getLogger(__name__)


async def restore_postponed(parts: NodeParts, copier: SnapshotCopier) -> None:
    """Restore the snapshots that the start has left, smallest first. Raises OSError and StoreError as a start would."""
    waiting = [(hosted, hosted.restoring) for hosted in parts.replicas if hosted.restoring is not None]
    for hosted, snapshot in sorted(waiting, key=lambda each: each[1].manifest.store_bytes):
        while not await _attempt(parts, copier, hosted, snapshot):  # noqa: ASYNC110  no event tells of free space
            await asyncio.sleep(RETRY_SECONDS)


async def _attempt(parts: NodeParts, copier: SnapshotCopier, hosted: HostedReplica, snapshot: Snapshot) -> bool:
    """Return False if the disk lacks space."""
    async with copier.bulk:
        if not _awaits(hosted):
            return True
        if not _may_fit(parts.space, snapshot.manifest):
            return False
        try:
            restoration, _ = await copier.restore(hosted, snapshot, verifies=False)  # the scrub does, as after a start
        except (SnapshotCorrupt, StoreError, OSError) as error:
            return not _awaits(hosted) or await _handle(parts, hosted, snapshot, error)
        if _awaits(hosted):
            copier.place(hosted, restoration)
            _resume(hosted)
        else:
            await parts.executor.run(restoration.discard)
    return True


def _may_fit(space: DiskSpace, manifest: Manifest) -> bool:
    """Return whether a restore is worth trying. It may use the reserve, as the lost store may have done."""
    return space.request(manifest.store_bytes) or (manifest.row_bytes or manifest.size) <= space.free


async def _handle(parts: NodeParts, hosted: HostedReplica, snapshot: Snapshot, error: Exception) -> bool:
    if is_out_of_space(error):
        parts.space.write_failed(error)
        return False
    if is_of_system(error) or isinstance(error, StoreUnknown):  # the snapshot may be intact, and the only copy
        _log.error("snapshot %s cannot be restored now, and is kept: %s", snapshot.name, error)
        raise error
    _log.error("the snapshot of partition %d is of no use: %s", hosted.partition_id, error)
    await parts.executor.run(partial(parts.folder.remove, snapshot))
    if not _awaits(hosted):
        return True
    if hosted.store.applied().position >= hosted.replica.first_position - 1:
        _resume(hosted)
    else:
        hosted.restoring = None
        hosted.events.install(hosted)
    return True


def _awaits(hosted: HostedReplica) -> bool:
    return hosted.restoring is not None and not hosted.dropped


def _resume(hosted: HostedReplica) -> None:
    hosted.state_restored()
    hosted.set_health(hosted.health)
