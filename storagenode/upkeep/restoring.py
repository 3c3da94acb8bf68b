"""Restores stores from their snapshots after the start, so that the node's other partitions need not wait for them.

A power cut can cost a replica its store. The start restores only a limited number of bytes, and marks the other
replicas as *postponed*. Such a replica logs and votes, but neither campaigns nor asks its leader for a snapshot until
its own has been tried. The node runs `restore_postponed` once, in the background.
"""

import asyncio
from functools import partial

from trizone.storagenode.core.store_errors import StoreError, is_out_of_space
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.replacer import HalfReplaced, NoRoom, Replacement
from trizone.storagenode.replicas.replacing.sources import Offers, choose_sources
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.space.disk_space import RETRY_SECONDS
from trizone.storagenode.storage.snapshot_folder import Snapshot
from trizone.storagenode.storage.snapshot_recovery import log_lost_state, reject_snapshot


async def restore_postponed(parts: NodeParts, copier: SnapshotCopier) -> None:
    """Restore the snapshots that the start has left, smallest first. Raises OSError and StoreError as a start would."""
    postponed = [hosted for hosted in parts.replicas if hosted.lifecycle.awaits_restore]
    snapshots = {hosted: parts.folder.all(hosted.partition_id, hosted.replica.replica)[-1] for hosted in postponed}
    for hosted, snapshot in sorted(snapshots.items(), key=lambda each: each[1].manifest.store_bytes):
        while not await _attempt(parts, copier, hosted, snapshot):  # noqa: ASYNC110  no event tells of free space
            await asyncio.sleep(RETRY_SECONDS)


async def _attempt(parts: NodeParts, copier: SnapshotCopier, hosted: HostedReplica, snapshot: Snapshot) -> bool:
    """Restore one store, or fall back to another source. Return False, for a retry, only if the disk lacks space."""
    build = partial(copier.restore, hosted, snapshot, verifies=False)  # the background scrub checks the rows later
    size = snapshot.manifest.row_bytes or snapshot.manifest.size
    try:
        await parts.replacer.replace(
            hosted, Replacement(Cause.POSTPONED, build, lambda: hosted.lifecycle.awaits_restore, size)
        )
    except NoRoom:
        return False
    except HalfReplaced:
        raise
    except (StoreError, OSError) as error:
        if is_out_of_space(error):
            parts.space.write_failed(error)
            return False
        if hosted.lifecycle.awaits_restore:
            await parts.executor.run(partial(reject_snapshot, parts.folder, snapshot, error))
    except Exception as error:  # the snapshot stays, for a restart with mended code
        hosted.contain(ReplicaWork.REBUILD, error)
    if hosted.lifecycle.awaits_restore:  # a successful swap ends the wait, so the snapshot was of no use
        hosted.lifecycle.stop_awaiting(Cause.POSTPONED)
        if choose_sources(Offers(hosted.replica.first_position, hosted.store.applied().position)):
            hosted.lifecycle.state_restored()  # the log reaches back far enough to be replayed into the present store
        else:
            log_lost_state(hosted.partition_id, hosted.replica.first_position)
            hosted.touch()
            hosted.events.install(hosted)  # fetch the leader's snapshot
    return True
