"""Tells how old a replica's applied state may be, for eventually consistent reads.

A replica is *level* at some time if it has applied all that was committed by then. Hearing a leader is not enough: a
follower whose disk hangs hears every heartbeat. An idle partition stays level, since heartbeats bring no new commits.
Only reads update this, so writes pay nothing for it.
"""

from trizone.replication.lease import NEVER
from trizone.replication.state import State


class Freshness:
    """The latest time at which one replica is known to have been level."""

    def __init__(self) -> None:
        self.serves_until = NEVER
        """The host's cache: reads that arrive before this time need no new check."""
        self._level_at = NEVER
        # A busy follower is always a little behind. It was level at this time once it has applied this position.
        self._awaited: tuple[float, int] | None = None

    def level_at(self, state: State, now: float, readable: int = 0) -> float:
        """Return the latest time at which the replica is known to have been level, or `NEVER`.

        Entries up to `readable` count as applied, since the host applies them before any read that they affect.
        """
        readable = max(readable, state.applied)
        if self._awaited is not None and readable >= self._awaited[1]:
            self._level_at = max(self._level_at, self._awaited[0])
            self._awaited = None
        # The last contact with a leader: a heartbeat that this node answered, or the moment it began to follow.
        heard_at = state.contact.answered_at()
        if state.follows(state.epoch):
            heard_at = max(heard_at, state.followed_at)
        # The highest commit position that it has heard of, even if its own log does not reach that far.
        committed = max(state.commit, state.known_commit, state.leader_commit)
        # A leader that has applied the first entry of its epoch (term) has all that earlier leaders committed.
        if state.leading is not None and state.applied >= state.leading.first_of_epoch:
            # Also without a lease: after a short stall, only the leader has a client's latest write.
            self._level_at = max(self._level_at, state.leading.confirmed_at(now))
        elif readable >= committed:
            self._level_at = max(self._level_at, heard_at)
        elif self._awaited is None:
            self._awaited = heard_at, committed
        return self._level_at
