"""Connects one replica to its node's heartbeats (*beats*), which all partitions share.

The replica calls in here when its leader or membership changes, so that the very next beat reflects the change. It also
reads the times of answered beats, on which leases rest. To *enrol* a partition is to list it in the beats to a node, as
led here in some epoch (Raft's term).
"""

from collections.abc import Callable, Mapping

from trizone.replication.heartbeats import FollowerBeats, LeaderBeats
from trizone.replication.lease import NEVER
from trizone.replication.membership import Membership


class NodeContact:
    """The `lease.Contact` of one partition's replica.

    `nodes` maps the other replicas' ids to their nodes; the membership may know more. `leads` and `follows` map a node
    to its outgoing and incoming heartbeats. None of the three is copied, so replicas and nodes may be added later.
    `meet` is called with each member's node before its heartbeats are looked up, so that the host can create them.
    """

    def __init__(
        self,
        partition: int,
        nodes: Mapping[int, int],
        leads: Mapping[int, LeaderBeats],
        follows: Mapping[int, FollowerBeats],
        meet: Callable[[int], None] = lambda _: None,
    ) -> None:
        self._meet = meet
        self._partition = partition
        self._nodes = nodes
        self._leads = leads
        self._follows = follows
        self._membership = Membership(tuple(nodes))

    def answered_at(self) -> float:
        """Return when this node last answered a beat for the partition, from any leader, including former members."""
        partition = self._partition
        return max((beats.answered_at(partition) for beats in self._follows.values()), default=NEVER)

    def promised_at(self) -> float:
        """Return when this node last promised a lease for the partition, to any leader."""
        partition = self._partition
        return max((beats.promised_at(partition) for beats in self._follows.values()), default=NEVER)

    def confirmed_at(self, peer: int, epoch: int) -> float:
        """Return the sending time of the latest beat that the peer's node answered for this partition and epoch."""
        beats = self._leads.get(self._node_of(peer))
        return NEVER if beats is None else beats.confirmed_at(self._partition, epoch)

    def confirmed_ticket(self, peer: int, epoch: int) -> int:
        """Return the number of the latest ticket for which the peer's node has confirmed this partition and epoch."""
        beats = self._leads.get(self._node_of(peer))
        return 0 if beats is None else beats.confirmed_ticket(self._partition, epoch)

    def shares_clock(self, peer: int) -> bool:
        """Return whether the peer's node runs on this node's clock."""
        beats = self._leads.get(self._node_of(peer))
        return beats is not None and beats.shares_clock

    def changed(self, epoch: int, leader: int, leads: bool, now: float) -> None:
        """Stop answering beats for the previous leader.

        Then enrol the partition if `leads`, or else follow `leader`.
        """
        for beats in self._follows.values():
            beats.left(self._partition)
        if leads:
            self._enrol(epoch)
            return
        for sent in self._leads.values():
            sent.withdraw(self._partition)
        # `leader` is a replica's id, or 0 if no leader is known.
        followed = self._follows.get(self._node_of(leader))
        if leader and followed is not None:
            followed.followed(self._partition, now)

    def members_changed(self, membership: Membership, epoch: int) -> None:
        """Adopt a new membership. `epoch` is the one in which this replica leads, or 0 if it does not lead.

        A leader withdraws the partition from nodes that no longer hold a member, and enrols it with new members' nodes.
        It also re-enrols where a replica has become a voter: that node's earlier replies did not come from a voter, and
        may have come from another replica.
        """
        before = self._membership
        if epoch:
            # `replicas()` lists only voters. So former learners are withdrawn too, and enrolled afresh below.
            stay = set(before.replicas()) & {member.replica for member in membership.members}
            for member in before.members:
                beats = self._leads.get(self._node_of(member.replica))
                if beats is not None and member.replica not in stay:
                    beats.withdraw(self._partition)
        self._membership = membership
        for member in membership.members:
            self._meet(self._node_of(member.replica))
        if epoch:
            self._enrol(epoch)

    def _enrol(self, epoch: int) -> None:
        for member in self._membership.members:
            beats = self._leads.get(self._node_of(member.replica))
            if beats is not None:
                beats.enrol(self._partition, epoch)

    def _node_of(self, replica: int) -> int:
        """Return the id of the replica's node, or 0 if it is unknown."""
        if node := self._nodes.get(replica):
            return node
        member = self._membership.member(replica)
        return 0 if member is None else member.node
