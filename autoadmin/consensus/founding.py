"""How a member with an empty disk finds its group, and how a leader replaces lost members. Pure.

The *members* are auto-admin's processes, and the *group* is their Raft group. gathering.py polls the members, and acts
on the decisions made here.

A group is founded once, and only if all members are empty. Each draws a random replica id, and the lowest id founds the
group. A member that loses its disk gets a new replica id, so it cannot break its earlier voting promises. While any
member still has state, no new group is founded and the catalog is not recovered from a storage node's copy.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from trizone.replication.changes import AddLearner, Change, Promote, RemoveLearner
from trizone.replication.membership import UNKNOWN, Member, Membership


@dataclass(frozen=True)
class MemberInfo:
    """Another member's description of itself. `group` is empty until it has joined one."""

    replica: int
    group: str
    epoch: int
    membership: bytes
    last_epoch: int = 0
    last_position: int = 0
    """Where its log ends."""


@dataclass(frozen=True)
class Join:
    """The decision to join a group: as one of these founding voters, or as a learner (`UNKNOWN`)."""

    group: str
    membership: Membership


def join(own: int, answers: Sequence[MemberInfo | None], new_group: str) -> Join | None:
    """Decide which group to join after polling all other members. None means poll again.

    An answer is None if that member did not reply. `new_group` names the group if this member founds it.
    """
    found = [answer for answer in answers if answer is not None]
    grouped = [answer for answer in found if answer.group]
    if grouped:
        newest = max(grouped, key=lambda answer: answer.epoch)
        membership = Membership.decode(newest.membership) if newest.membership else UNKNOWN
        # Version 0 is the founding membership. Any member that it does not name waits for the leader to add it.
        founders = membership if own in membership.voters and membership.version == 0 else UNKNOWN
        return Join(newest.group, founders)
    ids = sorted({own, *(answer.replica for answer in found)})
    # Found a group only if all have answered, all ids are distinct, and this member has the lowest.
    if len(found) < len(answers) or len(ids) <= len(answers) or own != ids[0]:
        return None
    return Join(new_group, founding(ids))


def founding(replicas: Collection[int]) -> Membership:
    """The membership that a group begins with. Each replica counts as a node of its own."""
    ids = sorted(replicas)
    return Membership(tuple(ids), members=tuple(Member(replica, replica) for replica in ids))


def next_change(membership: Membership, present: Collection[int], matched: Collection[int]) -> Change | None:
    """The next membership change that brings the group closer to the present members, or None.

    `present`: the replicas at all addresses, including the leader. `matched`: the learners among them that have nearly
    caught up. Called only while every address answers, so an absent replica is permanently lost.
    """
    if membership.joint:  # a change of voters is still in progress
        return None
    gone = [learner for learner in membership.learners if learner not in present]
    if gone:
        return RemoveLearner(gone[0])
    new = [replica for replica in sorted(present) if membership.member(replica) is None]
    if new:
        return AddLearner(Member(new[0], new[0]))
    if set(membership.voters) == set(present):
        return None
    waited_for = [learner for learner in membership.learners if learner not in matched]
    return None if waited_for else Promote(tuple(sorted(present)))
