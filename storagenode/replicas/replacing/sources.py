"""Chooses the peers from which a replica fetches its state. Pure."""

from collections.abc import Iterable

from trizone.replication.messages import VoteRequest
from trizone.replication.replica import Replica


def choose_sources(
    leader: int, *, hears_leader: bool = True, live_peer: int = 0, peers: Iterable[int] = ()
) -> list[int]:
    """Return the ids of the replicas to ask, best first. An id of 0 stands for none.

    Any replica's state is safe, since it holds only committed entries. A `live_peer` has shown that it runs, so it
    comes before a leader that is not heard.
    """
    return list(dict.fromkeys(filter(None, (0 if hears_leader else live_peer, leader, *peers))))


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
