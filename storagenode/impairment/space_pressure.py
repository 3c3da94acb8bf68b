"""Which writes a leader refuses while disks are short of space, and which replicas have the room to lead instead.

This is the last resort, for all tables. A table that fills the disks is refused earlier (`space/growth.py`).
Nodes learn of each other's disks from replication frames, so this works without auto-admin.

A shortage has two degrees. A disk that is *short* (`space.short`, `flusher.short_of_space`, `peers.short_nodes`) is
down to its reserves, and still takes writes that add no data, such as deletes. Once the log is `full`, or a replica is
`out_of_space` in its log or its store, it takes no write at all.

The log also has a bound of its own, above which a leader refuses growing writes. Leaders leave before it is reached.
"""

from collections.abc import Iterable
from functools import partial
from typing import Final

from trizone.cluster.wire.common_pb2 import Refusal
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.space.admission import quorum_has_room

LOG_TOO_LARGE: Final = (
    "The log of a storage node is larger than log_bytes_max: only reads and deletes are served until it is trimmed"
)
LOG_SHARE_TO_ENTER, LOG_SHARE_TO_STAY = 7 / 8, 3 / 4
"""The shares of its bound at which a log impairs its node. A healthy one keeps entries for others up to the second."""


class Pressure:
    """Acts on the disk space of this node and its peers."""

    def __init__(self, parts: NodeParts) -> None:
        self._log = parts.log
        self._flusher = parts.flusher
        self._space = parts.space
        self._peers = parts.peers
        self._hand_overs = parts.hand_overs
        self.log_full_since: float | None = None
        """Since when the log has been near its bound, or None if it is not."""

    @property
    def log_share(self) -> float:
        """The log's size as a share of its bound."""
        return self._log.size / self._space.log_bound

    def watch_log(self, now: float) -> None:
        """Update `log_full_since`."""
        if self.log_share <= LOG_SHARE_TO_STAY:
            self.log_full_since = None
        elif self.log_full_since is None and self.log_share > LOG_SHARE_TO_ENTER:
            self.log_full_since = now

    @property
    def limits_writes(self) -> bool:
        """Whether this node or a peer is short of space or blames a table, so that a write may be refused."""
        return bool(
            self._space.short
            or self._flusher.short_of_space
            or self._log.size > self._space.log_bound
            or self._peers.short_nodes
            or self._peers.blamed.by_node
        )

    def refusal(self, hosted: HostedReplica, *, grows: bool) -> Refusal | None:
        """Return why this leader cannot take a write now, or None if it can. `grows`: the write may add data."""
        if not grows and not hosted.out_of_space:
            return None
        if self._peers.short_nodes and not quorum_has_room(hosted.replica.membership, partial(self._has_room, hosted)):
            return Refusal(reason=Refusal.DISK_FULL)
        if self._space.short or self._flusher.short_of_space or hosted.out_of_space:
            # If another replica can take over, the router should just retry, and not report a full disk.
            return hosted.not_serving() if self.successors(hosted) else Refusal(reason=Refusal.DISK_FULL)
        if self._log.size > self._space.log_bound:
            is_leaving = self.successors_for_log(hosted)
            return hosted.not_serving() if is_leaving else Refusal(reason=Refusal.DISK_FULL, detail=LOG_TOO_LARGE)
        return None

    def _has_room(self, hosted: HostedReplica, replica: int) -> bool:
        if replica == hosted.replica.replica:
            return not self._space.short
        return hosted.node_of(replica) not in self._peers.short_nodes

    def successors(self, hosted: HostedReplica) -> list[int]:
        """Return the other voters that could lead: they answer, and have room and a usable store."""
        return self.able_to_lead(hosted, self._hand_overs.answering(hosted))

    def successors_for_log(self, hosted: HostedReplica) -> list[int]:
        """Return the successors of a leader whose log is near its bound: only healthy ones, which do not hand it back.

        It stays while a follower fetches its state, since a follower with so full a log keeps nothing for that.
        """
        if hosted.replica.sending.installing_peers:
            return []
        return [voter for voter in self.successors(hosted) if not self._peers.is_impaired(hosted.node_of(voter))]

    def able_to_lead(self, hosted: HostedReplica, voters: Iterable[int]) -> list[int]:
        """Return those of these other voters that have room and a usable store."""
        replica = hosted.replica
        able = {voter for voter in voters if self._has_room(hosted, voter)}
        if self._flusher.full and not quorum_has_room(replica.membership, able.__contains__):
            return []  # this node cannot record its vote, so nobody would win; it can still serve reads
        able.difference_update(replica.sending.installing_peers)  # they still need a snapshot
        return [
            voter
            for voter in replica.elections.successors
            if voter in able and not self._peers.lacks_state(hosted, voter)
        ]
