"""Tracks whether a replica needs a snapshot, because it lacks its state or entries that the leader has trimmed."""

from dataclasses import dataclass

from trizone.replication.effects import Install
from trizone.replication.messages import Append


@dataclass(slots=True)
class SnapshotNeed:
    """A replica's need for a snapshot. The follower's rules and `SnapshotRules` update it.

    `lacks_state`: the applied state ends before the log starts, or is being replaced. `wanted`: the log position that a
    snapshot must cover, or None if none is needed. `is_repairing`: the applied state is damaged, so a snapshot is
    needed regardless of the leader's log.
    """

    lacks_state: bool
    wanted: int | None
    is_repairing: bool = False

    @classmethod
    def at_start(cls, applied: int, first_position: int) -> SnapshotNeed:
        """Return the need at a start: a snapshot is wanted if there is a gap between `applied` and the log."""
        lacks_state = applied < first_position - 1
        return cls(lacks_state, first_position - 1 if lacks_state else None)

    def after_append(self, message: Append, accepted: bool) -> Install | None:
        """Update the need after an Append was accepted or rejected, and return the snapshot to fetch, if any.

        Rejecting a `lowest` Append means that the leader has trimmed entries that this replica lacks. Rejecting
        another shows nothing: a leader probes from its log's end after each broken connection, and after its election.
        """
        if message.lowest and not accepted:
            self.wanted = max(message.previous_position, self.wanted or 0)
        elif self.wanted is None:
            return None
        elif accepted:
            # The leader's log suffices now, so only missing or damaged state still needs a snapshot.
            self.stop_catching_up()
        return None if self.wanted is None else Install(message.sender, self.wanted)

    def stop_catching_up(self) -> None:
        """Withdraw a request that was only due to a leader's trimmed log. The next leader may have the entries."""
        if not self.lacks_state and not self.is_repairing:
            self.wanted = None

    def request_repair(self, covers: int) -> None:
        """Request a snapshot that covers this position, to replace damaged state."""
        self.is_repairing, self.wanted = True, max(covers, self.wanted or 0)

    def cancel_repair(self) -> None:
        """Withdraw the request for a repair, because no peer can supply a snapshot."""
        if self.is_repairing:
            self.is_repairing = False
            if not self.lacks_state:
                self.wanted = None

    def begin_install(self, position: int) -> None:
        """Record that a snapshot that covers `position` is about to replace the state."""
        assert self.wanted is not None, "no snapshot is needed"
        assert position >= self.wanted, "the snapshot does not cover what is needed"
        self.lacks_state, self.wanted, self.is_repairing = True, None, False
