"""Messages between the replicas of one partition. Entry payloads are opaque bytes here.

`sender` and `to` are replica ids, which are never reused. The node that carries a message adds cluster id, node ids and
incarnations; it never reaches a replica if those do not fit.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

import msgspec

from trizone.replication.membership import UNKNOWN, Membership

NORMAL, FIRST_OF_EPOCH, MEMBERSHIP = 0, 1, 2
"""Kinds of entries: a command; the empty entry with which a leader opens its epoch; a change of membership."""


class Entry(msgspec.Struct, frozen=True, gc=False):
    """One position of a partition's log."""

    epoch: int
    position: int
    payload: bytes
    kind: int = NORMAL


@dataclass(frozen=True, slots=True)
class VoteRequest:
    """Requests a vote, or a pre-vote if `pre` is set. `ordered`: the leader is handing over to the sender."""

    sender: int
    to: int
    epoch: int
    last_position: int
    last_epoch: int
    pre: bool = False
    ordered: bool = False


@dataclass(frozen=True, slots=True)
class VoteReply:
    """A granted vote carries what is left, in seconds, of the lease that the voter last answered."""

    sender: int
    to: int
    epoch: int
    granted: bool
    pre: bool = False
    lease_left: float = 0.0
    doubtful: bool = False
    """The vote counts only in a unanimous election (`election.Doubt`)."""


class Append(msgspec.Struct, frozen=True):
    """Entries that follow (`previous_position`, `previous_epoch`), and how far the log is committed.

    `lowest`: the leader's log holds nothing before; a peer that cannot take it needs a snapshot of at least
    `previous_position`, where `membership` was in force. `held`: up to there every full replica that is live has the
    log, so that a log replica need not keep it.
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


class AppendReply(msgspec.Struct, frozen=True):
    """`accepted`: the log is durable and equal up to `match`. Else the leader tries again from `match` (a hint)."""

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


Message: TypeAlias = VoteRequest | VoteReply | Append | AppendReply | HandOver


def is_binding_vote(message: Message) -> bool:
    """Whether the message gives or requests a vote, and not just a pre-vote."""
    return isinstance(message, VoteRequest | VoteReply) and not message.pre
