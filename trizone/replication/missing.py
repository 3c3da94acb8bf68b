"""Tracks whether a replica needs a snapshot, because it lacks its state or entries that the leader has trimmed."""

from __future__ import annotations

from dataclasses import dataclass

from trizone.replication.effects import Install
from trizone.replication.messages import Append


@dataclass(slots=True)
class SnapshotNeed:
    """A replica's need for a snapshot.

    `state`: the applied state ends before the log starts, or is being replaced. `wanted`: the position that a snapshot
    must cover, or None if none is needed. `renews`: the applied state is damaged, so a snapshot is needed regardless of
    the leader's log.
    """

    state: bool
    wanted: int | None
    renews: bool = False

    @classmethod
    def at_start(cls, applied: int, first_position: int) -> SnapshotNeed:
        """After a restart, checks whether the log continues from the applied position."""
        lacks = applied < first_position - 1
        return cls(lacks, first_position - 1 if lacks else None)

    def after(self, message: Append, accepted: bool) -> Install | None:
        """The snapshot to fetch, if any, after an Append was accepted or rejected."""
        if message.lowest and not accepted:
            self.wanted = max(message.previous_position, self.wanted or 0)
        elif not self.state and not self.renews:
            self.wanted = None
        return None if self.wanted is None else Install(message.sender, self.wanted)

    def renew(self, covers: int) -> None:
        """Requests a snapshot that covers this position, to replace damaged state."""
        self.renews, self.wanted = True, max(covers, self.wanted or 0)

    def give_up(self) -> None:
        """Withdraws that request, because no peer can supply a snapshot."""
        if self.renews:
            self.renews = False
            if not self.state:
                self.wanted = None

    def begin(self, position: int) -> None:
        """A snapshot that covers `position` is about to replace the state."""
        assert self.wanted is not None, "no snapshot is needed"
        assert position >= self.wanted, "the snapshot does not cover what is needed"
        self.state, self.wanted, self.renews = True, None, False
