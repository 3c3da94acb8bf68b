"""Keeps two replicas from going on without a third that may alone have acknowledged writes.

While one voter is *out*, because it is silent or lags, the other two commit as *partners*. If one of them then loses
the end of its log, only the other has those writes. So the leader reviews who is out, and tells its followers. Each
host stores `State.out`, and a restarted replica trusts no election with a voter that was out (`election.Doubt`). Kafka
likewise waits for the last in-sync replicas.

Invariants:
- A leader records only what leaves a majority in, so the failure of a second voter does not hide the first.
- Silence is measured from the majority's last answer, so voters that fail together are not out.
- All other voters are out only on a disk that is an old copy, which cannot know who its last partner was.
"""

from collections.abc import Iterable
from typing import Final

from trizone.replication.quorum import is_majority, reached_by_majority
from trizone.replication.state import State

REVIEW_SECONDS: Final = 0.5
"""How often the host calls `review`, before `Timing.scale`. A voter is out once it lags by two such intervals."""
SILENCE_SECONDS: Final = 1.0
"""A voter is also out once the others have answered heartbeats for this long without it."""


def review(state: State) -> None:
    """On a leader, update which voters are out. The host then stores `state.out`, and sends it to the followers."""
    leading = state.leading
    if leading is None or state.commit < leading.first_of_epoch:
        return
    older, last = state.reviewed_commits
    state.reviewed_commits = last, state.commit
    others = state.voters - {state.replica}
    heard = {voter: state.contact.confirmed_at(voter, state.epoch) for voter in others}
    newest = max(heard.values(), default=leading.elected_at)
    majority_at = reached_by_majority(state.membership, lambda voter: heard.get(voter, newest))
    heard_by = majority_at - SILENCE_SECONDS * state.timing.scale

    def keeps_up(voter: int) -> bool:
        if voter in state.out:
            return heard[voter] >= heard_by and leading.match_of(voter) >= max(last, leading.first_of_epoch)
        # A new leader gives each voter time for its first answer.
        is_lagging = older >= leading.first_of_epoch and leading.match_of(voter) < older
        return max(heard[voter], leading.elected_at) >= heard_by and not is_lagging

    out = frozenset(voter for voter in others if not keeps_up(voter))
    if is_majority(state.membership, state.voters - out):
        state.out = out


def needs_review(state: State) -> bool:
    """Return whether it leads, and a follower lacks entries, so that a further `review` may find it out."""
    leading = state.leading
    return leading is not None and leading.matched_by_all() < state.log.last_position


def adopt(state: State, leader: int, out: Iterable[int]) -> None:
    """On a follower, take over which voters are out, if the replica that says so is its leader."""
    if state.leading is None and state.leader == leader:
        state.out = frozenset(out) - {state.replica}


def begin_in_doubt(state: State, out: Iterable[int]) -> None:
    """Treat a new replica like a restarted one whose record has these voters as out."""
    state.doubt.holds, state.out = True, frozenset(out) - {state.replica}


def distrust_all(state: State) -> None:
    """Have a replica whose disk is an old copy wait for all voters, unless a leader has confirmed its log."""
    if state.doubt.holds:
        state.out = state.voters - {state.replica}


def awaited(state: State, now: float) -> frozenset[int]:
    """Return the voters for which the replica waits without a time limit, because they may alone have writes."""
    is_endless = not state.out.isdisjoint(state.voters) and not state.hears_leader(now)
    return state.needed_voters if is_endless else frozenset()
