"""Chooses the successor of a leader, and starts the hand-over.

A *hand-over* is Raft's leadership transfer. A node uses it before it stops, when it is *impaired* (it runs, but badly),
when a replica cannot serve, and when the catalog prefers another leader. The possible `successors` are the voters that
store items. `peers.lacks_state` says that one had no usable store when it last answered an append.
"""

from collections.abc import Callable

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.runtime.clock import Clock
from trizone.replication.lease import NEVER
from trizone.replication.timing import Timing
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.peers import Peers


class HandOvers:
    """Starts the hand-overs of a node's leaders, preferring healthy nodes."""

    def __init__(self, clock: Clock, peers: Peers, topology: Callable[[], Topology], timing: Timing) -> None:
        self._timing = timing
        self._clock = clock
        self._peers = peers
        self._topology = topology

    def answering(self, hosted: HostedReplica) -> set[int]:
        """Return the other voters whose nodes answer heartbeats."""
        replica = hosted.replica
        since = self._clock.boottime() - self._timing.election_max
        others = (voter for voter in replica.membership.replicas() if voter != replica.replica)
        return {voter for voter in others if self._peers.last_heard(hosted.node_of(voter)) > since}

    def to_any(self, hosted: HostedReplica, avoiding: frozenset[int] = frozenset()) -> int:
        """Hand over to the best successor that is not in `avoiding`. Return its id, or 0 if there is none.

        In this order, the best one can serve, has disk space, is on a fit node, and has answered most recently.
        """
        avoided = avoiding.union(hosted.replica.sending.installing_peers)
        heard = {
            voter: self._peers.last_heard(hosted.node_of(voter))
            for voter in hosted.replica.elections.successors
            if voter not in avoided
        }
        others = [other for other in heard if other != hosted.replica.replica and heard[other] > NEVER]
        others.sort(
            key=lambda other: (
                self._peers.lacks_state(hosted, other),
                hosted.node_of(other) in self._peers.short_nodes,
                self.is_unfit(hosted.node_of(other)),
                -heard[other],
            )
        )
        if hosted.replica.role != "leader" or not others:
            return 0
        hosted.raft.perform(hosted.replica.elections.hand_over(others[0], self._clock.boottime()))
        return others[0]

    def to_intact(self, hosted: HostedReplica, heard_within: float, avoiding: frozenset[int] = frozenset()) -> None:
        """Hand over to a replica that can serve, and has answered in the last `heard_within` seconds.

        Without one, send each an empty append (`not_followed`), since only its reply shows that it has recovered.
        """
        replica, since = hosted.replica, self._clock.boottime() - heard_within
        if replica.role != "leader" or replica.handing_over or hosted.dropped:
            return
        successors = [voter for voter in replica.elections.successors if voter != replica.replica]
        unable = avoiding.union(
            voter
            for voter in successors
            if self._peers.lacks_state(hosted, voter) or self._peers.last_heard(hosted.node_of(voter)) < since
        )
        if not self.to_any(hosted, unable):
            for voter in successors:
                hosted.raft.perform(replica.sending.not_followed(voter))

    def to(self, hosted: HostedReplica, to: int) -> None:
        """Hand over leadership to replica `to`."""
        if hosted.replica.role == "leader":
            hosted.raft.perform(hosted.replica.elections.hand_over(to, self._clock.boottime()))

    def preferred(self, partition: int) -> int:
        """Return the id of the catalog's preferred leader, or 0 if there is none or its node is unfit."""
        found = self._topology().partition(partition)
        if found is None:
            return 0
        behind = self._peers.vitals.catalogs.behind
        may_be_unfit = behind or self._peers.short_nodes or self._peers.vitals.of_peers  # usually none: no look-up
        place = found.replica(found.preferred_leader) if may_be_unfit else None
        return 0 if place is not None and self.is_unfit(place.node) else found.preferred_leader

    def is_unfit(self, node: int) -> bool:
        """Return whether a node is impaired, has an old catalog, or would get the last entries or vote too late."""
        link = self._peers.link(node)
        if (link is not None and link.is_slow) or node in self._peers.vitals.catalogs.behind:
            return True
        return self._peers.is_impaired(node) or self._peers.vitals.disk_s(node) > self._timing.flush_hang
