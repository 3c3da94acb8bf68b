"""Decides when each replica takes a snapshot, and has the log trimmed afterwards.

All partitions of a node share one log, which is trimmed by whole segments, and only where snapshots cover it. The node
runs `SnapshotKeeper.run` as a background loop. `copier` takes the snapshots, and `trimmer` trims the log. The same loop
lets leaders poll the followers that are waiting for a snapshot.

A snapshot is taken either because it is *due* (`_next_due`), or because it *pays*: it lets more bytes of log be trimmed
than it writes (`_paying`). A replica *pins* the oldest segment with entries that its last snapshot does not cover.
A large store's checkpoint takes the place of these snapshots (`bases.py`), so it gets one only on request.
"""

import asyncio
from collections import deque
from math import inf
from typing import Final

from trizone.cluster.runtime.waiting import wait_at_most
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.snapshots.carrying import EntryCarrier
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.snapshots.slowest import SlowestReplicas
from trizone.storagenode.snapshots.trimmer import LogTrimmer
from trizone.storagenode.snapshots.trimming import (
    KEEP_FOR_ALL,
    Pin,
    log_outgrew_store,
    pinning,
    snapshot_cost,
    worth_releasing,
)

CHECK_INTERVAL_S: Final = 0.2
IDLE_CHECKS: Final = 25
"""While the log gains no segment and no snapshot is requested, only one check in this many examines the replicas."""
INSTALL_POLL_INTERVAL_S: Final = 1.0
"""How often followers that needed a snapshot are asked whether they have it. While any is, at every check."""
RETRY_INTERVAL_S: Final = 30.0
"""Retry interval after a failed snapshot, such as on a full disk."""
URGENT_RETRY_INTERVAL_S: Final = 2.0
"""The retry interval if the snapshot was requested, or if the log is nearly full."""
BATCH_S: Final = 1.0
"""Small snapshots follow each other for this long without a pass over all replicas, which costs more than one."""
REST_S: Final = 10.0
"""A replica rests once its log has not grown for this long."""
SNAPSHOT_START_BYTES: Final = 4 << 20
"""An empty follower begins with a snapshot if the store is larger than this. Rows load far faster than entries."""


class SnapshotKeeper:
    """Schedules the snapshots of a node's replicas, one at a time."""

    def __init__(self, parts: NodeParts, copier: SnapshotCopier, trimmer: LogTrimmer, slowest: SlowestReplicas) -> None:
        self._settings = parts.settings
        self._clock = parts.clock
        self._log = parts.log
        self._space = parts.space
        self._replicas = parts.replicas
        self._copier = copier
        self._bases, self._custody = copier.bases, parts.custody
        self._trimmer = trimmer
        self._slowest = slowest
        self._damaged_segments = parts.damaged_segments
        self._wanted: dict[int, None] = parts.replicas.notes()  # partitions for which `want` was called
        self._retry_at: dict[int, float] = parts.replicas.notes()  # by partition, after a failed snapshot
        self._seen_segment = 0  # the log's current segment when the replicas were last examined
        self._polled_at = float("-inf")
        self._is_rebuilding_peer = False  # whether a follower waited for a snapshot at the last poll
        self._grown_at: dict[int, tuple[int, float]] = parts.replicas.notes()  # its last position, and since when
        self._carrier = EntryCarrier(parts, trimmer.trim)
        self._was_asked = asyncio.Event()

    def want(self, hosted: HostedReplica) -> None:
        """Request a newer snapshot of this replica. It is the next one to be taken."""
        if not hosted.dropped and hosted.partition_id not in self._wanted:
            self._wanted[hosted.partition_id] = None
            self._was_asked.set()

    def want_base(self, hosted: HostedReplica) -> None:
        """Request a newer durable state of this replica, which replaces its snapshots. A large one needs no request."""
        if not self._bases.releases_log(hosted):
            self.want(hosted)

    async def run(self) -> None:
        """Take snapshots and trim the log until cancelled. Raises StoreBroken if a store cannot be synced."""
        checks = 0
        while True:
            await wait_at_most(self._was_asked, CHECK_INTERVAL_S)
            self._was_asked.clear()
            self._poll_followers()
            checks += 1
            if self._wanted or self._log.current_segment != self._seen_segment or checks >= IDLE_CHECKS:
                checks, self._seen_segment = 0, self._log.current_segment
                await self._maintain()

    async def _maintain(self) -> None:
        """Take every snapshot that is due and trim the log."""
        self._trimmer.refresh()
        self._observe()
        paying = deque(self._paying())
        while (hosted := self._next_due()) is not None or paying:
            # A due snapshot goes first, and alone. Paying ones run in a batch, which a new request interrupts.
            until = self._clock.boottime() + BATCH_S
            await self._take(hosted or paying.popleft())
            while paying and not (hosted or self._wanted) and self._clock.boottime() < until:
                await self._take(paying.popleft())
            self._trimmer.trim()
            self._poll_followers()
        if self._trimmer.fullness() > KEEP_FOR_ALL:
            await self._carrier.carry()

    async def _take(self, hosted: HostedReplica) -> None:
        taken = await self._copier.take(hosted)
        self._wanted.pop(hosted.partition_id, None)
        if not hosted.dropped and (not taken or self._lacks_snapshot(hosted)):
            self._retry_at[hosted.partition_id] = self._clock.boottime() + RETRY_INTERVAL_S

    def _observe(self) -> None:
        """Note whose logs have grown, and tell each replica whether it can start an empty follower by a snapshot."""
        now, stored_bytes = self._clock.boottime(), 0
        for hosted in self._replicas:
            partition, position = hosted.partition_id, hosted.replica.last_position
            if self._grown_at.get(partition, (-1, now))[0] != position:
                self._grown_at[partition] = position, now
                self._slowest.watch(hosted)
            self._bases.notice(hosted)
            live = hosted.store.space().live if self._is_sound(hosted, now) else 0
            hosted.replica.sending.starts_with_snapshot = live > SNAPSHOT_START_BYTES
            stored_bytes += live
        self._log.note_stored_bytes(stored_bytes)

    def _rests(self, hosted: HostedReplica) -> bool:
        position, since = self._grown_at.get(hosted.partition_id, (-1, 0.0))
        return position == hosted.replica.last_position and self._clock.boottime() - since >= REST_S

    def _is_sound(self, hosted: HostedReplica, now: float) -> bool:
        """Return whether the replica can take a verified snapshot, and has not just failed to."""
        return hosted.allows(StorePurpose.COMPACT) and self._retry_at.get(hosted.partition_id, now) <= now

    def _paying(self) -> list[HostedReplica]:
        """Return the replicas whose snapshots together free more log than they cost."""
        now, log, end = self._clock.boottime(), self._log, self._trimmer.oldest_recent()
        pins: list[tuple[Pin, HostedReplica]] = []
        for hosted in self._replicas if log.oldest_segment < end else ():
            covered = log.snapshot_position(hosted.partition_id)
            segment = log.segment_needed(hosted.partition_id, covered + 1)
            if segment is not None and segment < end and not self._bases.suits(hosted):
                cost = inf  # unless it can take a newer snapshot
                if self._is_sound(hosted, now) and hosted.partition.applied.position > covered:
                    cost = snapshot_cost(hosted.store.space().live, rests=self._rests(hosted))
                pins.append((Pin(segment, cost), hosted))
        pins.sort(key=lambda each: each[0])
        settings = self._settings
        count = worth_releasing([pin for pin, _ in pins], end, log.segment_offsets(), settings.snapshot_log_bytes)
        paying = [hosted for _, hosted in pins[:count]]
        if self._space.short and not self._space.request(sum(each.store.space().live for each in paying)):
            return []  # a segment goes only when all of its replicas have a snapshot
        return paying

    def _next_due(self) -> HostedReplica | None:
        """Return the next replica that should take a snapshot, if any.

        One is due if it was requested, if the replica's log has outgrown its store, if it has no snapshot to recover
        from, or if it keeps a damaged segment from being trimmed. Failing those, and once the log is over half full, it
        is a replica that keeps the oldest segment.
        """
        now, log = self._clock.boottime(), self._log
        ready = [
            hosted
            for hosted in self._replicas
            if hosted.allows(StorePurpose.SNAPSHOT) and self._may_try(hosted.partition_id, now)
        ]
        for hosted in ready:
            logged = self._copier.logged_since(hosted.partition_id)
            if hosted.partition_id in self._wanted:
                return hosted
            is_due = log_outgrew_store(hosted, logged, self._settings.snapshot_log_bytes)
            is_due |= log.oldest_segment <= self._damaged_segments.newest and self._pins_damaged_segment(hosted)
            if (is_due and not self._bases.suits(hosted)) or self._lacks_snapshot(hosted):
                return hosted
        if self._trimmer.fullness() <= KEEP_FOR_ALL:
            return None
        blockers = pinning([hosted for hosted in ready if not self._bases.releases_log(hosted)], log)
        if self._space.short and not self._space.request(sum(each.store.space().live for each in blockers)):
            return None  # the oldest segment goes only when all of them have a snapshot
        return blockers[0] if blockers else None

    def _may_try(self, partition: int, now: float) -> bool:
        """Return whether the retry delay has passed. It is shorter if it was requested or the log is nearly full."""
        is_urgent = partition in self._wanted or self._trimmer.is_urgent()
        sooner = RETRY_INTERVAL_S - URGENT_RETRY_INTERVAL_S if is_urgent else 0.0
        return self._retry_at.get(partition, now) - sooner <= now

    def _lacks_snapshot(self, hosted: HostedReplica) -> bool:
        """Return whether the replica's log may be trimmed beyond its snapshot, and no checkpoint takes its place."""
        if hosted.health.is_damaged or self._custody.has_current_snapshot(hosted):
            return False
        return not self._bases.suits(hosted)

    def _pins_damaged_segment(self, hosted: HostedReplica) -> bool:
        """Return whether trimming the damaged segment needs a snapshot of this replica."""
        covered = self._log.snapshot_position(hosted.partition_id)
        segment = self._log.segment_needed(hosted.partition_id, covered + 1)
        applied = hosted.partition.applied.position
        return segment is not None and segment <= self._damaged_segments.newest and applied > covered

    def _poll_followers(self) -> None:
        """Let leaders probe the followers that needed a snapshot, and notify log replicas of how far they may trim."""
        now = self._clock.boottime()
        if now - self._polled_at < (CHECK_INTERVAL_S / 2 if self._is_rebuilding_peer else INSTALL_POLL_INTERVAL_S):
            return
        self._polled_at, self._is_rebuilding_peer = now, False
        for hosted in self._replicas:
            if not hosted.replica.sending.has_waiting_peers:
                continue
            if hosted.replica.sending.installing_peers:
                self._is_rebuilding_peer = True
                hosted.raft.perform(hosted.replica.sending.probe_installing())
            if hosted.replica.membership.has_log_only:
                hosted.raft.perform(hosted.replica.sending.send_trim_position(now))
