"""Decides when each replica takes a snapshot, and has the log trimmed afterwards.

All partitions of a node share one log, which is trimmed by whole segments, and only where snapshots cover it. The node
runs `SnapshotKeeper.run` as a background loop. `copier` takes the snapshots, and `trimmer` trims the log. The same loop
compacts and syncs stores, and lets leaders poll the followers that are waiting for a snapshot.
"""

from __future__ import annotations

import asyncio
from typing import Final

from trizone.dynamo.backoff import Backoff
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.copier import SnapshotCopier, has_state, is_wasteful
from trizone.storagenode.snapshots.trimmer import LogTrimmer
from trizone.storagenode.snapshots.trimming import KEEP_FOR_ALL, log_outgrew_store, pinning

CHECK_INTERVAL_S: Final = 0.2
IDLE_CHECKS: Final = 25
"""While the log gains no segment and no snapshot is requested, only one check in this many examines the replicas."""
INSTALL_POLL_INTERVAL_S: Final = 1.0
"""How often followers that needed a snapshot are asked whether they have it."""
RETRY_INTERVAL_S: Final = 30.0
"""Retry interval after a failed snapshot, such as on a full disk."""
URGENT_RETRY_INTERVAL_S: Final = 2.0
"""The retry interval if the snapshot was requested, or if the log is nearly full."""
COMPACT_INTERVAL_S: Final = 10.0
"""How often to search for stores that deletes have left mostly empty. Deletes log too little to cause a snapshot."""
COMPACT_RETRY_INTERVAL_MAX_S: Final = 3600.0
"""The pause after a failed compaction begins at `RETRY_INTERVAL_S`, and doubles up to this."""


class SnapshotKeeper:
    """Schedules the snapshots of a node's replicas, one at a time."""

    def __init__(self, parts: NodeParts, copier: SnapshotCopier, trimmer: LogTrimmer) -> None:
        self._settings = parts.settings
        self._clock = parts.clock
        self._log = parts.log
        self._space = parts.space
        self._folder = parts.folder
        self._replicas = parts.replicas
        self._copier = copier
        self._trimmer = trimmer
        self._damaged_segments = parts.damaged_segments
        self._wanted: dict[int, None] = parts.replicas.notes()  # partitions for which `want` was called
        self._retry_at: dict[int, float] = parts.replicas.notes()  # by partition, after a failed snapshot
        self._seen_segment = 0  # the log's current segment when the replicas were last examined
        self._polled_at = float("-inf")
        self._compact_at = 0.0  # when to search for mostly empty stores again
        self._checked_at: dict[HostedReplica, int] = {}  # the applied position at which it needed no compaction
        self._compact_retries: dict[HostedReplica, tuple[float, Backoff]] = {}  # with the time of the next try

    def want(self, hosted: HostedReplica) -> None:
        """Request a newer snapshot of this replica, as when a follower needs one. The next check takes it."""
        if not hosted.dropped:
            self._wanted[hosted.partition_id] = None

    async def run(self) -> None:
        """Take snapshots and trim the log until cancelled. Raises StoreBroken if a store cannot be synced."""
        checks = 0
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            self._poll_followers()
            checks += 1
            if self._wanted or self._log.current_segment != self._seen_segment or checks >= IDLE_CHECKS:
                checks, self._seen_segment = 0, self._log.current_segment
                await self._maintain()

    async def _maintain(self) -> None:
        """Take every snapshot that is due and trim the log. Then compact one store and sync one, if any needs it."""
        self._trimmer.refresh()
        while (hosted := self._next_due()) is not None:
            taken = await self._copier.take(hosted)
            self._wanted.pop(hosted.partition_id, None)  # a follower that needs a newer one asks again
            if not hosted.dropped and (not taken or self._lacks_snapshot(hosted)):
                self._retry_at[hosted.partition_id] = self._clock.boottime() + RETRY_INTERVAL_S
            self._trimmer.trim()
        await self._compact_one()
        await self._copier.sync_one_overdue(self._replicas)

    async def _compact_one(self) -> None:
        """Compact one mostly empty store by taking a snapshot, which replaces its file and its older snapshot."""
        now = self._clock.boottime()
        if now < self._compact_at:
            return
        self._checked_at = {hosted: position for hosted, position in self._checked_at.items() if not hosted.dropped}
        self._compact_retries = {hosted: each for hosted, each in self._compact_retries.items() if not hosted.dropped}
        for hosted in self._replicas:
            position = hosted.partition.applied.position
            if self._checked_at.get(hosted) == position or not _may_compact(hosted):
                continue
            retry_at, backoff = self._compact_retries.get(
                hosted, (now, Backoff(RETRY_INTERVAL_S, COMPACT_RETRY_INTERVAL_MAX_S))
            )
            if not is_wasteful(hosted.store):
                self._checked_at[hosted] = position
                self._compact_retries.pop(hosted, None)
            elif retry_at <= now:
                await self._copier.take(hosted)
                if _may_compact(hosted) and is_wasteful(hosted.store):
                    self._compact_retries[hosted] = self._clock.boottime() + backoff.next(), backoff
                return
        self._compact_at = now + COMPACT_INTERVAL_S

    def _next_due(self) -> HostedReplica | None:
        """Return the next replica that should take a snapshot, if any.

        One is due if it was requested, if the replica's log has outgrown its store, if it has no snapshot to recover
        from, or if it keeps a damaged segment from being trimmed. Failing those, and once the log is over half full, it
        is a replica that keeps the oldest segment.
        """
        now, log = self._clock.boottime(), self._log
        ready = [hosted for hosted in self._replicas if has_state(hosted) and self._may_try(hosted.partition_id, now)]
        for hosted in ready:
            logged = self._copier.logged_since(hosted.partition_id)
            if hosted.partition_id in self._wanted:
                return hosted
            if log_outgrew_store(hosted, logged, self._settings.snapshot_log_bytes) or self._lacks_snapshot(hosted):
                return hosted
            if log.oldest_segment <= self._damaged_segments.newest and self._pins_damaged_segment(hosted):
                return hosted
        blockers = pinning(ready, log) if self._trimmer.fullness() > KEEP_FOR_ALL else []
        if self._space.short and not self._space.request(sum(each.store.space().live for each in blockers)):
            return None  # the oldest segment goes only when all of them have a snapshot
        return blockers[0] if blockers else None

    def _may_try(self, partition: int, now: float) -> bool:
        """Return whether the retry delay has passed. It is shorter if a follower waits or the log is nearly full."""
        is_urgent = partition in self._wanted or self._trimmer.is_urgent()
        sooner = RETRY_INTERVAL_S - URGENT_RETRY_INTERVAL_S if is_urgent else 0.0
        return self._retry_at.get(partition, now) - sooner <= now

    def _lacks_snapshot(self, hosted: HostedReplica) -> bool:
        """Return whether the replica's log is trimmed and it has no snapshot, so a power loss would cost its state."""
        if hosted.replica.first_position == 1 or hosted.health.is_damaged:
            return False
        return self._folder.newest(hosted.partition_id, hosted.replica.replica) is None

    def _pins_damaged_segment(self, hosted: HostedReplica) -> bool:
        """Return whether trimming the damaged segment needs a snapshot of this replica."""
        covered = self._log.snapshot_position(hosted.partition_id)
        segment = self._log.segment_needed(hosted.partition_id, covered + 1)
        applied = hosted.partition.applied.position
        return segment is not None and segment <= self._damaged_segments.newest and applied > covered

    def _poll_followers(self) -> None:
        """Let leaders probe the followers that needed a snapshot, and notify log replicas of how far they may trim."""
        now = self._clock.boottime()
        if now - self._polled_at < INSTALL_POLL_INTERVAL_S:
            return
        self._polled_at = now
        for hosted in self._replicas:
            if not hosted.replica.sending.has_waiting_peers:
                continue
            if hosted.replica.sending.installing_peers:
                hosted.perform(hosted.replica.sending.probe_installing())
            if hosted.replica.membership.has_log_only:
                hosted.perform(hosted.replica.sending.send_trim_position(now))


def _may_compact(hosted: HostedReplica) -> bool:
    """Return whether the store may be compacted now. A split or a repair writes a new file anyway."""
    is_splitting = hosted.partition.observers or hosted.partition.split is not None
    return has_state(hosted) and not is_splitting and not hosted.health.is_damaged and not hosted.locked
