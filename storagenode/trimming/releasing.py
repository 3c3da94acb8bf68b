"""*Releases* each replica's log up to its checkpoint: records that in the log, which allows trimming.

A replica *pins* the oldest segment with entries that it has not released. It releases only when that frees a segment,
and asks for a newer checkpoint if that segment could otherwise go.
"""

import asyncio
from math import inf
from typing import Final

from trizone.migration.level_floor import is_lifted
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.trimming.rules import KEEP_FOR_ALL
from trizone.storagenode.trimming.trimmer import LogTrimmer

MARK_INTERVAL_S: Final = 1.0
"""How often a node whose folder is not marked yet looks at the feature level."""


class LogReleases:
    """The releases of one node's replicas."""

    def __init__(self, parts: NodeParts, trimmer: LogTrimmer) -> None:
        self._parts = parts
        self._trimmer = trimmer
        self._waiting: list[HostedReplica] = []  # for a checkpoint that they have asked for

    async def prepare(self) -> None:
        """Mark the folder once the catalog is lifted, and then delete the snapshots of older releases.

        Nothing is released before that mark, since a release before 0.7.0 would discard a store and need its log. The
        snapshots stay while any replica is damaged, so that the next start can restore it.
        """
        parts = self._parts
        while not parts.guard.is_upgraded:
            if not (is_lifted(parts.topology()) and await parts.executor.run(parts.guard.set_upgraded)):
                await asyncio.sleep(MARK_INTERVAL_S)
        while parts.old_snapshots.exist:
            is_needed = any(hosted.needs_repair for hosted in parts.replicas)
            if is_needed or not await parts.executor.run(parts.old_snapshots.delete):
                await asyncio.sleep(MARK_INTERVAL_S)

    def release(self, *, examines_all: bool) -> bool:
        """Take the next step for all replicas, or those that wait for a checkpoint. Return whether any has released."""
        parts, log = self._parts, self._parts.log
        examined, self._waiting = list(parts.replicas) if examines_all else self._waiting, []
        if not (examined and parts.guard.is_upgraded and log.oldest_segment < log.current_segment):
            return False
        kept_from = log.current_segment
        if self._trimmer.fullness() <= KEEP_FOR_ALL:
            kept_from = min(kept_from, max(self._trimmer.oldest_recent(), parts.damaged_segments.newest + 1))
        has_released = False
        for hosted in examined:
            if not hosted.dropped and self._pinned(hosted, log.snapshot_position(hosted.partition_id)) < inf:
                with containing(hosted, ReplicaWork.CHECKPOINT):
                    has_released |= self._advance(hosted, kept_from)
        return has_released

    def _advance(self, hosted: HostedReplica, kept_from: int) -> bool:
        """Ask for a checkpoint and release the log, as far as either is due. Return whether it was released.

        Segments before `kept_from` could be trimmed if no replica needed them.
        """
        if (checkpoints := hosted.store.checkpoints) is None:
            return False
        if hosted.applying.entries and self._pinned(hosted, hosted.store.applied().position) < kept_from:
            hosted.applying.flush()  # or entries that wait to share a commit would keep their segment
        pinned = self._pinned(hosted, base := checkpoints.base_position)
        wants_checkpoint = pinned < kept_from and base < hosted.store.applied().position
        frees_segment = self._pinned(hosted, self._parts.log.snapshot_position(hosted.partition_id)) < pinned
        if not ((wants_checkpoint or frees_segment) and _may_release(hosted)):
            return False
        if wants_checkpoint:
            self._waiting.append(hosted)
            if not checkpoints.is_wanted:
                checkpoints.is_wanted = True
                hosted.touch()
        return frees_segment and self._parts.custody.release_log(hosted)

    def _pinned(self, hosted: HostedReplica, released: int) -> float:
        """Return the oldest full segment with entries of the replica after this position, or `inf`."""
        log = self._parts.log
        segment = log.segment_needed(hosted.partition_id, released + 1)
        return segment if segment is not None and segment < log.current_segment else inf


def _may_release(hosted: HostedReplica) -> bool:
    return hosted.lifecycle.store_state.is_idle and hosted.allows(StorePurpose.RELEASE)
