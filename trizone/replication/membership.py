"""A partition's members and voters (Raft's configuration), and their encoding as a log entry.

Members are replicas. Those in neither `voters` nor `old_voters` are learners: they receive the log but count toward no
quorum. While `old_voters` is not empty, the membership is joint and a quorum needs a majority of each set.
"""

import struct
from dataclasses import dataclass
from itertools import chain

_FORMAT = 2
_HEAD = struct.Struct("<BQH")
_SIZES = struct.Struct("<HH")
_MEMBER = struct.Struct("<QQB")


@dataclass(frozen=True, slots=True)
class Member:
    """One replica and its node (0: unknown). `log_only`: it keeps the log and votes, but has no state to serve."""

    replica: int
    node: int = 0
    log_only: bool = False


@dataclass(frozen=True, slots=True)
class Membership:
    """A partition's members. `version` rises with every change and is unique within the partition's log.

    Ids are never reused. Voters missing from `members` are added to it. A membership without voters means unknown.
    """

    voters: tuple[int, ...]
    version: int = 0
    members: tuple[Member, ...] = ()
    old_voters: tuple[int, ...] = ()

    def __post_init__(self) -> None:
        named = {member.replica for member in self.members}
        unnamed = [Member(voter) for voter in self.replicas() if voter not in named]
        object.__setattr__(self, "members", (*self.members, *unnamed))
        ids = [member.replica for member in self.members]
        for each in (self.voters, self.old_voters, ids):
            if len(set(each)) != len(each) or min(each, default=1) < 1:
                raise ValueError("voters and members are distinct replica ids above zero")
        if not self.voters and (self.version or ids):
            raise ValueError("only who was never told anything knows of no voter")

    @property
    def joint(self) -> bool:
        """Whether two sets of voters must agree."""
        return bool(self.old_voters)

    @property
    def learners(self) -> tuple[int, ...]:
        """The members that do not vote."""
        voting = self.replicas()
        if len(voting) == len(self.members):
            return ()
        return tuple(member.replica for member in self.members if member.replica not in voting)

    @property
    def full_voters(self) -> tuple[int, ...]:
        """The voters of the new set that keep state."""
        return tuple(voter for voter in self.voters if not self.is_log_only(voter))

    def sets(self) -> tuple[tuple[int, ...], ...]:
        """Return the sets of voters that each need a majority of their own: two during a joint change, else one."""
        return (self.voters, self.old_voters) if self.old_voters else (self.voters,)

    def replicas(self) -> tuple[int, ...]:
        """Return the ids of the voters of both sets, each once. Learners are not included."""
        return tuple(dict.fromkeys(chain(self.voters, self.old_voters))) if self.old_voters else self.voters

    def member(self, replica: int) -> Member | None:
        """Return the member with this id, or None."""
        for member in self.members:
            if member.replica == replica:
                return member
        return None

    def is_log_only(self, replica: int) -> bool:
        """Return whether this member is a log replica, which keeps no state."""
        member = self.member(replica)
        return member is not None and member.log_only

    @property
    def has_log_only(self) -> bool:
        """Whether any member is a log replica."""
        return any(member.log_only for member in self.members)

    def encode(self) -> bytes:
        """Encode the membership as the payload of a log entry.

        The layout, in little-endian: format byte; version; the numbers of voters, old voters and members; the voters;
        the old voters; the members. A member is its id, its node and one byte, 1 for a log replica.
        """
        ids = (*self.voters, *self.old_voters)
        return b"".join(
            (
                _HEAD.pack(_FORMAT, self.version, len(self.voters)),
                _SIZES.pack(len(self.old_voters), len(self.members)),
                struct.pack(f"<{len(ids)}Q", *ids),
                *(_MEMBER.pack(member.replica, member.node, member.log_only) for member in self.members),
            )
        )

    @classmethod
    def decode(cls, data: bytes) -> Membership:
        """Decode the output of `encode`. Raises ValueError for anything else."""
        try:
            form, version, count = _HEAD.unpack_from(data)
            if form != _FORMAT:
                raise ValueError("not a membership of a known format")
            old_count, member_count = _SIZES.unpack_from(data, _HEAD.size)
            at = _HEAD.size + _SIZES.size
            voters, old_voters = _ids(data, at, count), _ids(data, at + 8 * count, old_count)
            at += 8 * (count + old_count)
            if len(data) != at + member_count * _MEMBER.size:
                raise ValueError("a membership of another length than it says")
            members = tuple(
                Member(replica, node, bool(log_only)) for replica, node, log_only in _MEMBER.iter_unpack(data[at:])
            )
        except struct.error as error:
            raise ValueError(f"not a membership: {error}") from error
        return cls(voters, version, members, old_voters)


UNKNOWN = Membership(())
"""The initial membership of a replica that joins an existing partition."""


def _ids(data: bytes, at: int, count: int) -> tuple[int, ...]:
    """Unpack `count` ids at offset `at`."""
    return struct.unpack_from(f"<{count}Q", data, at)
