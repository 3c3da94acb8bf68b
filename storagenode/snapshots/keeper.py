"""Decides when each replica takes a snapshot, and has the log trimmed afterwards."""

from __future__ import annotations

import asyncio
from typing import Final

from trizone.dynamo.backoff import Backoff
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.copier import SnapshotCopier, has_state, is_wasteful
from trizone.storagenode.snapshots.trimmer import LogTrimmer
from trizone.storagenode.snapshots.trimming import KEEP_FOR_ALL, outgrown, pinning

CHECK_SECONDS: Final = 0.2
IDLE_CHECKS: Final = 25
"""While no segment is added, only one check in this many examines the replicas."""
INSTALL_POLL_INTERVAL_S: Final = 1.0
"""How often followers that needed a snapshot are asked whether they have it."""
RETRY_SECONDS: Final = 30.0
"""Retry interval after a failed snapshot, such as on a full disk."""
RETRY_WANTED_SECONDS: Final = 2.0
"""The retry interval if a follower is waiting for the snapshot."""
COMPACT_SECONDS: Final = 10.0
"""The pause between looks for stores that deletes have left mostly empty. Deletes add little to the log."""
COMPACT_RETRY_SECONDS_MAX: Final = 3600.0
"""The pause after a failed compaction begins at `RETRY_SECONDS`, and doubles up to this."""


class SnapshotKeeper:
    """Schedules snapshots, one at a time."""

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
        self._wanted: dict[int, None] = parts.replicas.notes()
        self._not_before: dict[int, float] = parts.replicas.notes()
        self._seen_segment = 0
        self._asked_at = float("-inf")
        self._compact_at = 0.0
        self._weighed: dict[HostedReplica, int] = {}  # the applied position at the last look
        self._compact_retries: dict[HostedReplica, tuple[float, Backoff]] = {}  # with the time of the next try

    def want(self, hosted: HostedReplica) -> None:
        """Request a newer snapshot of this replica."""
        if not hosted.dropped:
            self._wanted[hosted.partition_id] = None

    async def run(self) -> None:
        """Take snapshots and trim the log until cancelled. Raises StoreBroken if a store cannot be synced."""
        checks = 0
        while True:
            await asyncio.sleep(CHECK_SECONDS)
            self._ask_installing()
            checks += 1
            if self._wanted or self._log.current_segment != self._seen_segment or checks >= IDLE_CHECKS:
                checks, self._seen_segment = 0, self._log.current_segment
                await self.look()

    async def look(self) -> None:
        """Take every snapshot that is due, and trim."""
        self._trimmer.refresh()
        while (hosted := self._due()) is not None:
            taken = await self._copier.take(hosted)
            self._wanted.pop(hosted.partition_id, None)  # a follower that needs a newer one asks again
            if not hosted.dropped and (not taken or self._lacks_snapshot(hosted)):
                self._not_before[hosted.partition_id] = self._clock.boottime() + RETRY_SECONDS
            self._trimmer.trim()
        await self._compact_one()
        await self._copier.sync_one(self._replicas)

    async def _compact_one(self) -> None:
        """Take a snapshot of one store that is mostly empty, which replaces its file and its older snapshot."""
        now = self._clock.boottime()
        if now < self._compact_at:
            return
        self._weighed = {hosted: position for hosted, position in self._weighed.items() if not hosted.dropped}
        self._compact_retries = {hosted: each for hosted, each in self._compact_retries.items() if not hosted.dropped}
        for hosted in self._replicas:
            position = hosted.partition.applied.position
            if self._weighed.get(hosted) == position or not _may_compact(hosted):
                continue
            retry_at, backoff = self._compact_retries.get(
                hosted, (now, Backoff(RETRY_SECONDS, COMPACT_RETRY_SECONDS_MAX))
            )
            if not is_wasteful(hosted.store):
                self._weighed[hosted] = position
                self._compact_retries.pop(hosted, None)
            elif retry_at <= now:
                await self._copier.take(hosted)
                if _may_compact(hosted) and is_wasteful(hosted.store):
                    self._compact_retries[hosted] = self._clock.boottime() + backoff.next(), backoff
                return
        self._compact_at = now + COMPACT_SECONDS

    def _due(self) -> HostedReplica | None:
        now, log = self._clock.boottime(), self._log
        ready = [hosted for hosted in self._replicas if has_state(hosted) and self._may_try(hosted.partition_id, now)]
        for hosted in ready:
            logged = self._copier.logged_since(hosted.partition_id)
            if hosted.partition_id in self._wanted or outgrown(hosted, logged, self._settings.snapshot_log_bytes):
                return hosted
            if self._lacks_snapshot(hosted):
                return hosted
            if log.oldest_segment <= self._damaged_segments.newest and self._rests_on_damage(hosted):
                return hosted
        pins = pinning(ready, log) if self._trimmer.fullness() > KEEP_FOR_ALL else []
        if self._space.short and not self._space.request(sum(each.store.space().live for each in pins)):
            return None  # the oldest segment goes only when all of them have a snapshot
        return pins[0] if pins else None

    def _may_try(self, partition: int, now: float) -> bool:
        """Whether the retry delay has passed. It is shorter if a follower waits or an oversized log blocks writes."""
        sooner = RETRY_SECONDS - RETRY_WANTED_SECONDS if partition in self._wanted or self._trimmer.hurries() else 0.0
        return self._not_before.get(partition, now) - sooner <= now

    def _lacks_snapshot(self, hosted: HostedReplica) -> bool:
        """Whether a power loss would cost the replica its intact state."""
        if hosted.replica.first_position == 1 or hosted.health.is_damaged:
            return False
        return self._folder.newest(hosted.partition_id, hosted.replica.replica) is None

    def _rests_on_damage(self, hosted: HostedReplica) -> bool:
        """Whether trimming the damaged segment needs a snapshot of this replica."""
        covered = self._log.snapshot_position(hosted.partition_id)
        segment = self._log.segment_needed(hosted.partition_id, covered + 1)
        applied = hosted.partition.applied.position
        return segment is not None and segment <= self._damaged_segments.newest and applied > covered

    def _ask_installing(self) -> None:
        now = self._clock.boottime()
        if now - self._asked_at < INSTALL_POLL_INTERVAL_S:
            return
        self._asked_at = now
        for hosted in self._replicas:
            if not hosted.replica.sending.has_waiting_peers:
                continue
            if hosted.replica.sending.installing_peers:
                hosted.perform(hosted.replica.sending.ask_installing())
            if hosted.replica.membership.has_log_only:
                hosted.perform(hosted.replica.sending.tell_held(now))


def _may_compact(hosted: HostedReplica) -> bool:
    """A split and a repair write new files anyway."""
    splits = hosted.partition.observers or hosted.partition.split is not None
    return has_state(hosted) and not splits and not hosted.health.is_damaged and not hosted.locked
