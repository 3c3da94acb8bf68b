"""Assembles the parts that trim a node's log, and runs them in one loop."""

import asyncio
from math import inf
from typing import Final

from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.trimming.carrying import EntryCarrier
from trizone.storagenode.trimming.releasing import LogReleases
from trizone.storagenode.trimming.rules import KEEP_FOR_ALL
from trizone.storagenode.trimming.slowest import SlowestReplicas
from trizone.storagenode.trimming.trimmer import LogTrimmer

CHECK_INTERVAL_S: Final = 0.2
RELEASE_CHECKS: Final = 5
IDLE_CHECKS: Final = 25
"""While the log gains no segment, only one check in so many looks for log to release, and examines the stores."""
FOLLOWERS_INTERVAL_S: Final = 1.0
"""How often waiting followers are looked for. While any is fetching a file, at every check."""
SNAPSHOT_START_BYTES: Final = 4 << 20
"""An empty follower begins with its leader's file if that is larger than this. Rows load far faster than entries."""


class Trimming:
    """The trimming of one node, which runs each function in `loops` as a task."""

    def __init__(self, parts: NodeParts) -> None:
        self._parts = parts
        self.trimmer = LogTrimmer(parts)
        self.releases = LogReleases(parts, self.trimmer)
        self.slowest = SlowestReplicas(parts)
        self._followers_due_at = -inf
        self._carrier = EntryCarrier(parts, self.trimmer.trim)
        self.loops = [self._run, self.releases.prepare]

    async def _run(self) -> None:
        log, checks, segment = self._parts.log, 0, 0
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            self._poll_followers()
            checks = 0 if segment != log.current_segment else (checks + 1) % IDLE_CHECKS
            segment = log.current_segment
            if not checks:
                self._examine_stores()
                self.trimmer.refresh()
            if self.releases.release(examines_all=not checks % RELEASE_CHECKS):
                await self._parts.flusher.flushed()
                self.trimmer.refresh()
            if not checks and self.trimmer.fullness() > KEEP_FOR_ALL:
                await self._carrier.carry()

    def _poll_followers(self) -> None:
        """Have leaders probe the followers that needed a file, and tell log replicas how far to trim, if it is due."""
        now = self._parts.clock.boottime()
        if now < self._followers_due_at:
            return
        self._followers_due_at = now + FOLLOWERS_INTERVAL_S
        for hosted in self._parts.replicas:
            sending = hosted.replica.sending
            if not sending.has_waiting_peers:
                continue
            if sending.installing_peers:
                self._followers_due_at = now
                hosted.raft.perform(sending.probe_installing())
            if hosted.replica.membership.has_log_only:
                hosted.raft.perform(sending.send_trim_position(now))

    def _examine_stores(self) -> None:
        """Tell the log and each replica what follows from the stores' sizes."""
        stored_bytes = 0
        for hosted in self._parts.replicas:
            self.slowest.watch(hosted)
            live = hosted.store.space().live if hosted.allows(StorePurpose.COMPACT) else 0
            hosted.replica.sending.starts_with_snapshot = live > SNAPSHOT_START_BYTES
            stored_bytes += live
        self._parts.log.note_stored_bytes(stored_bytes)
