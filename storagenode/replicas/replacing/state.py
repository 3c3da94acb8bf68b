"""The state machine of what is happening to a replica's store. Pure.

    idle ──begin──► building ──swap──► cleaning ──end──► idle
                       │                  ▲
                       └─record─► recorded┘ (swap)

A *replacement* builds a new store, *swaps* it in, and cleans up the one that is left over. `replacer.py` makes these
transitions, and may end in any phase. The *cause* says why, such as a repair or a peer's snapshot.

Most causes hold the node's lock from `begin` to `end`. One that takes no lock, such as a split that gives a child its
first store, calls only `swap`. A build that is running then moves to cleaning, so that it can no longer swap.

Beside that, the replica may *await* a snapshot. Other replacements go on, as a download can take long or fail.
"""

from enum import Enum, auto
from typing import NamedTuple

from trizone.storagenode.replicas.replacing.causes import RULES, Cause, Resumption


class StorePhase(Enum):
    """How far the replacement that holds the node's lock has come."""

    IDLE = auto()
    BUILDING = auto()
    RECORDED = auto()
    """The log has a record of a peer's snapshot, so there is no way back."""
    CLEANING = auto()


class StoreState(NamedTuple):
    """The state of one store. Each transition asserts that it is valid, and returns the next state."""

    phase: StorePhase = StorePhase.IDLE
    cause: Cause | None = None
    """The cause of the replacement that holds the lock; None while idle."""
    awaited: Cause | None = None
    """POSTPONED while the replica awaits the restore of its own snapshot, and PEER while it fetches a peer's."""

    @property
    def is_idle(self) -> bool:
        """Whether no replacement is running or awaited."""
        return self.phase is StorePhase.IDLE and self.awaited is None

    @property
    def is_postponed(self) -> bool:
        """Whether the replica's own snapshot has yet to be restored after a start."""
        return self.awaited is Cause.POSTPONED

    @property
    def is_fetching(self) -> bool:
        """Whether a peer's snapshot is being fetched or asked for. A local one could then get the same file names."""
        return self.awaited is Cause.PEER

    def may_swap(self, cause: Cause) -> bool:
        """Return whether no other replacement has come first."""
        if not RULES[cause].locks:
            return self.phase is not StorePhase.RECORDED
        return self.cause is cause and self.phase is not StorePhase.CLEANING

    def wait_for(self, cause: Cause) -> StoreState:
        """Await the replica's own snapshot, or a peer's."""
        assert self.awaited is None, self
        assert cause in _AWAITABLE, cause
        return self._replace(awaited=cause)

    def stop_waiting(self, cause: Cause) -> StoreState:
        """End the wait for a snapshot, with or without success."""
        assert self.awaited is cause, self
        assert self.cause is not cause, self
        return self._replace(awaited=None)

    def begin(self, cause: Cause) -> StoreState:
        """Begin to build a store, with the node's lock."""
        assert self.phase is StorePhase.IDLE, self
        assert RULES[cause].locks, cause
        assert self.awaited is cause or cause not in _AWAITABLE, self
        return self._replace(phase=StorePhase.BUILDING, cause=cause)

    def record(self) -> StoreState:
        """Record a peer's snapshot in the log."""
        assert (self.phase, self.cause) == (StorePhase.BUILDING, Cause.PEER), self
        return self._replace(phase=StorePhase.RECORDED)

    def swap(self, cause: Cause) -> StoreState:
        """Put the new store in place. Whatever the cause, that makes a postponed restore needless."""
        assert self.may_swap(cause), self
        assert (self.phase is StorePhase.RECORDED) == (RULES[cause].resumption is Resumption.INSTALL), self
        phase = StorePhase.IDLE if self.phase is StorePhase.IDLE else StorePhase.CLEANING
        return self._replace(phase=phase, awaited=None if self.is_postponed else self.awaited)

    def end(self) -> StoreState:
        """Give the lock back."""
        assert self.phase is not StorePhase.IDLE, self
        return StoreState(awaited=self.awaited)


_AWAITABLE = (Cause.POSTPONED, Cause.PEER)
