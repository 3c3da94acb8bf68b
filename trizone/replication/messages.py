"""Raft's messages between the replicas of one partition. An epoch is Raft's term, and a position is its log index.

`sender` and `to` are replica ids, which are never reused. The node that carries a message adds cluster id, node ids and
incarnations; it never reaches a replica if those do not fit.
"""

from dataclasses import dataclass
from typing import NamedTuple

import msgspec

from trizone.replication.membership import UNKNOWN, Membership

NORMAL, FIRST_OF_EPOCH, MEMBERSHIP = 0, 1, 2
"""Kinds of entries: a command; the empty entry with which a leader opens its epoch; a change of membership."""


class Entry(msgspec.Struct, frozen=True, gc=False):
    """One entry of a partition's log. Its payload is opaque here, unless `kind` is `MEMBERSHIP`."""

    epoch: int
    position: int
    payload: bytes
    kind: int = NORMAL


@dataclass(frozen=True, slots=True)
class VoteRequest:
    """Raft's RequestVote, or a pre-vote request if `pre` is set.

    `ordered`: the leader is handing over to the sender. `voter_is_out`: the sender has recorded that the receiver may
    lack acknowledged writes (`partners.py`).
    """

    sender: int
    to: int
    epoch: int
    last_position: int
    last_epoch: int
    pre: bool = False
    ordered: bool = False
    voter_is_out: bool = False


@dataclass(frozen=True, slots=True)
class VoteReply:
    """The reply to a `VoteRequest`.

    A granted vote carries `lease_left`, the seconds left of the lease that the voter last confirmed to a leader. The
    winner waits for that lease to expire before it serves.
    """

    sender: int
    to: int
    epoch: int
    granted: bool
    pre: bool = False
    lease_left: float = 0.0
    doubtful: bool = False
    """The vote counts only in a unanimous election (`election.Doubt`)."""
    free_of_leases: bool = False
    """The winner need not even wait for `Timing.drift_margin` (`lease.is_free_of_leases`)."""


class Lacked(NamedTuple):
    """The first position that any member, and any live one, is not known to have."""

    by_any: int
    by_live: int


ALL_LACKED = Lacked(1, 1)


class Append(msgspec.Struct, frozen=True):
    """Raft's AppendEntries: the entries after (`previous_position`, `previous_epoch`), and the commit position.

    `lowest`: the leader's log holds no earlier entries. A peer that rejects such an Append needs a snapshot that covers
    `previous_position`, where `membership` was in force. `held`: every live full replica has the log up to there, so a
    log replica, which has no state, may trim it. `lacked`, if the leader tells it, advises followers what to keep.
    """

    sender: int
    to: int
    epoch: int
    previous_position: int
    previous_epoch: int
    entries: tuple[Entry, ...]
    commit: int
    lowest: bool = False
    membership: Membership = UNKNOWN
    held: int = 0
    lacked: Lacked | None = None


class AppendReply(msgspec.Struct, frozen=True):
    """The reply to an `Append`.

    If `accepted`, the sender's log is durable and equal to the leader's up to `match`. Otherwise `match` is the last
    position at which the logs may agree, and `hint_epoch` is the sender's epoch there; the leader retries from it.
    """

    sender: int
    to: int
    epoch: int
    accepted: bool
    match: int
    hint_epoch: int = 0


@dataclass(frozen=True, slots=True)
class HandOver:
    """Leadership transfer: the leader has stopped serving in this epoch and orders `to` to campaign immediately."""

    sender: int
    to: int
    epoch: int


type Message = VoteRequest | VoteReply | Append | AppendReply | HandOver


def is_binding_vote(message: Message) -> bool:
    """Return whether the message requests or answers a real vote, and not just a pre-vote."""
    return isinstance(message, VoteRequest | VoteReply) and not message.pre
