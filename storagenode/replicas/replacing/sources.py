"""Chooses where a replica gets its state. Pure.

A replica's *state* is the content of its store as of some *position* in its log. A start, a repair and a snapshot fetch
each fill in the `Offers` that they know of. The log *continues* a state if it still has all entries after it.
"""

from enum import Enum, auto
from typing import NamedTuple

from trizone.replication.messages import VoteRequest
from trizone.replication.replica import Replica


class Local(Enum):
    """The sources on the replica's own node."""

    STORE = auto()
    """The store as it is, or as its checkpoint was after a power cut."""
    SNAPSHOT = auto()
    LOG = auto()
    """An empty store, and the whole log."""
    PARENT = auto()
    """The replica of the partition from which this one has just split."""


class Offers(NamedTuple):
    """What is at hand, and is not known to be damaged. A position or a replica id of 0 stands for none."""

    first_position: int = 0
    """The first position left in the replica's log: 1 if nothing was trimmed."""
    store_position: int = 0
    snapshot_position: int = 0
    has_parent: bool = False
    leader: int = 0
    hears_leader: bool = True
    live_peer: int = 0
    """A replica that has shown that it runs. It comes before the leader while that is not heard."""
    peers: tuple[int, ...] = ()


def choose_sources(offers: Offers) -> list[Local | int]:
    """Return the sources that can supply a state, best first: local ones, and then the ids of other replicas.

    A local state is of use only if the log continues it. Any replica's snapshot is safe, since it holds only committed
    entries, but only the leader keeps the entries after it.
    """
    first = offers.first_position
    is_usable = {
        Local.STORE: offers.store_position > 0 and 0 < first <= offers.store_position + 1,
        Local.SNAPSHOT: offers.snapshot_position > 0 and 0 < first <= offers.snapshot_position + 1,
        Local.LOG: first == 1,
        Local.PARENT: offers.has_parent,
    }
    replicas = (0 if offers.hears_leader else offers.live_peer, offers.leader, *offers.peers)
    return [*(source for source in Local if is_usable[source]), *dict.fromkeys(filter(None, replicas))]


def needs_state_of(replica: Replica, candidate: VoteRequest) -> bool:
    """Return whether to fetch the candidate's snapshot, because otherwise neither of the two can become leader.

    That is so if this replica lacks its state, and the candidate lacks entries of this log.
    """
    log = replica.log
    return (
        replica.lacks_state
        and replica.wanted_snapshot is not None
        and replica.wanted_snapshot <= candidate.last_position
        and not replica.membership.is_log_only(candidate.sender)
        and (candidate.last_epoch, candidate.last_position) < (log.last_epoch, log.last_position)
    )
