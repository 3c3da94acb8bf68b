"""Decides a leader's next membership change toward the catalog's record. Pure.

The *record* lists the replicas that auto-admin wants, each as a *place* on a node. The *membership* is what the Raft
log says. A replica joins as a *learner*, without a vote. Once it has caught up, `Promote` replaces the whole set of
voters, by way of a *joint* membership of the old and the new set. `membership_driver.py` carries out the steps.

Every decision starts from the newest record and the log, so a stale plan has no effect.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from trizone.cluster.catalog.topology import Partition, PartitionState, ReplicaPlace
from trizone.replication.changes import AddLearner, Change, Promote, RemoveLearner
from trizone.replication.membership import Member, Membership

CAUGHT_UP_ENTRIES: Final = 1000
"""A learner that lags by at most this many entries may become a voter, since it barely delays writes."""


@dataclass(frozen=True, slots=True)
class CatchUpStatus:
    """A leader's view of its log, each peer's match position (0: no reply yet), and which peers respond.

    `lacks_state`: whether a replica has no state, or is locked or damaged. It may keep up, but serves nothing.
    """

    leader: int
    last_position: int
    match_of: Callable[[int], int]
    answers: Callable[[int], bool]
    lacks_state: Callable[[int], bool] = lambda _: False
    is_impaired: Callable[[int], bool] = lambda _: False
    has_old_catalog: Callable[[int], bool] = lambda _: False

    def is_ready(self, replica: int) -> bool:
        """Whether a replica has nearly caught up and is responsive."""
        if replica == self.leader:
            return True
        match = self.match_of(replica)
        return match > 0 and self.last_position - match <= CAUGHT_UP_ENTRIES and self.answers(replica)

    def can_serve(self, replica: int) -> bool:
        """Whether a full replica is responsive, and has its state and its keys."""
        return (replica == self.leader or self.answers(replica)) and not self.lacks_state(replica)


@dataclass(frozen=True, slots=True)
class TransferLeadership:
    """Hand over before removing the leader, to avoid waiting for an election."""

    replica: int


type Step = Change | TransferLeadership


def is_settled(record: Partition, membership: Membership) -> bool:
    """Whether the members are those of the record."""
    return not membership.learners and {place.replica for place in record.wanted_voters} == set(membership.voters)


def next_step(record: Partition, membership: Membership, progress: CatchUpStatus) -> Step | None:
    """Return the next step from a committed membership that is not joint, or None if it is done or must wait."""
    wanted = {place.replica: place for place in record.wanted_voters}
    if record.state is PartitionState.DROPPED or not wanted:
        return None
    if unwanted := [learner for learner in membership.learners if learner not in wanted]:
        return RemoveLearner(unwanted[0])
    if (joining := _joining(list(wanted.values()), membership)) is not None:
        return AddLearner(Member(joining.replica, joining.node, joining.log_only))
    if (staying := _without_unknown(record, membership)) is not None:
        ready = [replica for replica in membership.learners if progress.is_ready(replica)]
        return _towards((*staying, *ready), membership, progress)
    if set(wanted) == set(membership.voters) or any(membership.member(replica) is None for replica in wanted):
        return None
    if any(membership.is_log_only(replica) for replica in wanted) and all(place.log_only for place in wanted.values()):
        return None  # no voter would have the items
    if not all(progress.is_ready(replica) for replica in wanted if replica not in membership.voters):
        return None
    joining_full = [each for each in wanted if each not in membership.voters and not membership.is_log_only(each)]
    leaving = [each for each in membership.full_voters if each not in wanted]
    if any(map(progress.lacks_state, joining_full)) and any(map(progress.can_serve, leaving)):
        return None  # never trade a replica that serves for one that cannot: after three such moves, none could
    return _towards(tuple(wanted), membership, progress)


def _towards(voters: tuple[int, ...], membership: Membership, progress: CatchUpStatus) -> Step:
    """Return the next step toward these voters. A leader that is not among them first hands over, if it can."""
    if progress.leader not in voters:
        ready = [replica for replica in membership.full_voters if replica in voters and progress.is_ready(replica)]
        # A node with an old catalog would not know of this change, and would hand the partition back.
        if successors := [each for each in ready if progress.can_serve(each) and not progress.has_old_catalog(each)]:
            healthy = [replica for replica in successors if not progress.is_impaired(replica)]
            return TransferLeadership(max(healthy or successors, key=progress.match_of))
    return Promote(voters)


def _without_unknown(record: Partition, membership: Membership) -> list[int] | None:
    """Return the voters that stay after removing one which the record omits, and whose node a wanted replica needs.

    Auto-admin abandoned that replica before learning that it votes, and it blocks all further steps. Returns None if
    there is no such voter or only log replicas would remain.
    """
    awaited = {place.node for place in record.wanted_voters if membership.member(place.replica) is None}
    for voter in membership.voters:
        member = membership.member(voter)
        if record.replica(voter) is None and member is not None and member.node in awaited:
            staying = [each for each in membership.voters if each != voter]
            return staying if any(each in membership.full_voters for each in staying) else None
    return None


def _joining(wanted: list[ReplicaPlace], membership: Membership) -> ReplicaPlace | None:
    """A wanted replica that is no member, unless its node has a member: a node holds one replica of a partition."""
    taken = {member.node for member in membership.members}
    return next(
        (place for place in wanted if membership.member(place.replica) is None and place.node not in taken), None
    )


def may_drop(replica: int, held: Membership, agreed: Membership, ordered_version: int) -> bool:
    """Whether a replica obeys a drop order based on the committed membership `ordered_version`.

    `agreed` is the last committed membership in the replica's log. It overrides the order if it is newer, or if it has
    the same version and includes the replica. `held` is the log's latest membership. It may have been overwritten
    without the replica ever finding out. So it counts only if it could still make the replica a voter, whose copy may
    have been part of a quorum.
    """
    if agreed.version > ordered_version or (agreed.version == ordered_version and agreed.member(replica) is not None):
        return False
    return held.version <= ordered_version or replica not in held.replicas()
