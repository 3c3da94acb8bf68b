"""What leaders do when disks are short of space: move to a replica that has room, or refuse growing writes.

Nodes learn of each other's disks from replication frames, so this works without auto-admin.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.cluster.wire.common_pb2 import Refusal
from trizone.replication.node.pacing import ELECTIONS_AT_ONCE
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.space.admission import quorum_has_room

CHECK_SECONDS: Final = 0.25
HAND_OVER_SECONDS: Final = 0.02
"""The interval while leaders are being handed over."""
LAG_ENTRIES_MAX: Final = 64
"""A successor may lack this many entries. The partition serves nothing while they are sent."""
LOG_TOO_LARGE: Final = (
    "The log of a storage node is larger than log_bytes_max: only reads and deletes are served until snapshots trim it"
)


class Pressure:
    """Acts on the disk space of this node and its peers."""

    def __init__(self, parts: NodeParts, report_soon: Callable[[], None]) -> None:
        self._settings = parts.settings
        self._clock = parts.clock
        self._log = parts.log
        self._flusher = parts.flusher
        self._space = parts.space
        self._replicas = parts.replicas
        self._peers = parts.peers
        self._hand_overs = parts.hand_overs
        self._report_soon = report_soon

    async def run(self) -> None:
        """Measure the disk, publish its state and move leaders off it, until cancelled."""
        space = self._space
        # Disks often fill up together. Peers get the time to notice and say so, since elections need space too.
        grace = 2 * CHECK_SECONDS + 2 * self._settings.beat_interval
        while True:
            space.measure(log_is_short=self._flusher.short_of_space)
            if self._peers.short_of_space != space.short:
                self._peers.short_of_space = space.short
                self._report_soon()
            moving = space.short and self._clock.boottime() - space.short_since >= grace and self._hand_over()
            await asyncio.sleep(HAND_OVER_SECONDS if moving else CHECK_SECONDS)

    @property
    def limits_writes(self) -> bool:
        """Whether this node or a peer is short of space, so that `refusal` may refuse a write."""
        return bool(
            self._space.short
            or self._flusher.short_of_space
            or self._log.size > self._space.log_bound
            or self._peers.short_nodes
        )

    def refusal(self, hosted: HostedReplica, *, grows: bool) -> Refusal | None:
        """Why this leader cannot take a write now; None if it can."""
        if not grows and not hosted.out_of_space:
            return None
        if self._peers.short_nodes and not quorum_has_room(hosted.replica.membership, partial(self._has_room, hosted)):
            return Refusal(reason=Refusal.DISK_FULL)
        if self._space.short or self._flusher.short_of_space or hosted.out_of_space:
            return hosted.not_serving() if self._successors(hosted) else Refusal(reason=Refusal.DISK_FULL)
        if self._log.size > self._space.log_bound:
            return Refusal(reason=Refusal.DISK_FULL, detail=LOG_TOO_LARGE)
        return None

    def _has_room(self, hosted: HostedReplica, replica: int) -> bool:
        if replica == hosted.replica.replica:
            return not self._space.short
        return hosted.node_of(replica) not in self._peers.short_nodes

    def _successors(self, hosted: HostedReplica) -> list[int]:
        """Live replicas with room that could lead."""
        replica = hosted.replica
        since = self._clock.boottime() - self._settings.election_timeout_max
        able = {
            voter
            for voter in replica.membership.replicas()
            if voter != replica.replica
            and self._has_room(hosted, voter)
            and self._peers.last_heard(hosted.node_of(voter)) > since
        }
        if self._flusher.full and not quorum_has_room(replica.membership, able.__contains__):
            return []  # this node cannot record its vote, so nobody would win; it can still serve reads
        able.difference_update(replica.sending.installing_peers)
        return [
            voter
            for voter in replica.elections.successors
            if voter in able and not self._peers.lacks_state(hosted, voter)
        ]

    def _hand_over(self) -> bool:
        """Start hand-overs until a window of them is under way; whether any is."""
        if len(self._peers.short_nodes) == len(self._peers.leads):
            return False
        led = [hosted for hosted in self._replicas if hosted.replica.role == "leader"]
        moving = sum(hosted.replica.handing_over for hosted in led)
        for hosted in led:
            replica = hosted.replica
            if moving >= ELECTIONS_AT_ONCE or replica.handing_over:
                continue
            least = replica.last_position - LAG_ENTRIES_MAX
            if ready := [voter for voter in self._successors(hosted) if (replica.match_of(voter) or 0) >= least]:
                self._hand_overs.to(hosted, ready[hosted.partition_id % len(ready)])
                moving += 1
            elif not hosted.locked:  # without writes, no append would tell that a follower has its state again
                for voter in filter(partial(self._peers.lacks_state, hosted), replica.elections.successors):
                    hosted.perform(replica.sending.not_followed(voter))
        return moving > 0
