"""The steps of a membership change. Each is one entry in the partition's log.

Replacing a replica takes three steps. The new replica is added as a learner. Once it has caught up, a joint membership
requires both sets of voters. When that commits, the leader switches to the new set automatically, and voters that were
only in the old set leave.
"""

from dataclasses import dataclass, replace

from trizone.replication.membership import Member, Membership


@dataclass(frozen=True, slots=True)
class AddLearner:
    """Adds a replica that receives the log but does not vote yet."""

    member: Member


@dataclass(frozen=True, slots=True)
class RemoveLearner:
    """Removes a learner that is no longer wanted."""

    replica: int


@dataclass(frozen=True, slots=True)
class Promote:
    """Sets the voters. Current voters that are not listed leave."""

    voters: tuple[int, ...]


type Change = AddLearner | RemoveLearner | Promote


def apply_change(membership: Membership, change: Change) -> Membership:
    """Return the membership after one step. Raises ValueError if the step is invalid for this membership."""
    if membership.joint:
        raise ValueError("a joint membership is left before it is changed again")
    version = membership.version + 1
    match change:
        case AddLearner(member):
            if membership.member(member.replica) is not None:
                raise ValueError(f"replica {member.replica} is a member already")
            if member.node and any(other.node == member.node for other in membership.members):
                raise ValueError(f"node {member.node} has a member already")
            return replace(membership, version=version, members=(*membership.members, member))
        case RemoveLearner(replica):
            if replica not in membership.learners:
                raise ValueError(f"replica {replica} is no learner")
            members = tuple(member for member in membership.members if member.replica != replica)
            return replace(membership, version=version, members=members)
        case Promote(voters):
            if any(membership.member(voter) is None for voter in voters):
                raise ValueError("only members can vote")
            if set(voters) == set(membership.voters):
                raise ValueError("these are the voters already")
            joint = replace(membership, version=version, voters=voters, old_voters=membership.voters)
            # A full voter also keeps the applied state. Voters that keep only the log could not serve.
            if not joint.full_voters:
                raise ValueError("a partition keeps a full voter")
            return joint


def leave_joint(membership: Membership) -> Membership:
    """Return the membership that follows a joint one: the new voters and the learners, without the former voters."""
    assert membership.joint, "only a joint membership is left"
    stay = {*membership.voters, *membership.learners}
    members = tuple(member for member in membership.members if member.replica in stay)
    return Membership(membership.voters, membership.version + 1, members)
