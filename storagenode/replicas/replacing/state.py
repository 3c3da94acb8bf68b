"""The state machine of what is happening to a replica's store. Pure.

    idle ──begin──► building ──swap──► cleaning ──end──► idle
                       │                  ▲
                       └─record─► recorded┘ (swap)

A *replacement* builds a new store, *swaps* it in, and cleans up the one that is left over. `replacer.py` makes these
transitions, and may end in any phase. The *cause* says why, such as a repair or a peer's snapshot.

Most causes hold the node's lock from `begin` to `end`. One that takes no lock, such as a split that gives a child its
first store, calls only `swap`. A build that is running then moves to cleaning, so that it can no longer swap.

Beside that, the replica may *fetch* a peer's file. Other replacements go on, as a download can take long or fail.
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
    is_fetching: bool = False
    """Whether a peer's file is being fetched or asked for."""

    @property
    def is_idle(self) -> bool:
        """Whether no replacement is running or awaited."""
        return self.phase is StorePhase.IDLE and not self.is_fetching

    def may_swap(self, cause: Cause) -> bool:
        """Return whether no other replacement has come first."""
        if not RULES[cause].locks:
            return self.phase is not StorePhase.RECORDED
        return self.cause is cause and self.phase is not StorePhase.CLEANING

    def fetching(self, *, is_fetching: bool) -> StoreState:
        """Begin to fetch a peer's file, or end that with or without success."""
        assert self.is_fetching != is_fetching, self
        assert self.cause is not Cause.PEER, self
        return self._replace(is_fetching=is_fetching)

    def begin(self, cause: Cause) -> StoreState:
        """Begin to build a store, with the node's lock."""
        assert self.phase is StorePhase.IDLE, self
        assert RULES[cause].locks, cause
        assert self.is_fetching or cause is not Cause.PEER, self
        return self._replace(phase=StorePhase.BUILDING, cause=cause)

    def record(self) -> StoreState:
        """Record a peer's snapshot in the log."""
        assert (self.phase, self.cause) == (StorePhase.BUILDING, Cause.PEER), self
        return self._replace(phase=StorePhase.RECORDED)

    def swap(self, cause: Cause) -> StoreState:
        """Put the new store in place."""
        assert self.may_swap(cause), self
        assert (self.phase is StorePhase.RECORDED) == (RULES[cause].resumption is Resumption.INSTALL), self
        phase = StorePhase.IDLE if self.phase is StorePhase.IDLE else StorePhase.CLEANING
        return self._replace(phase=phase)

    def end(self) -> StoreState:
        """Give the lock back."""
        assert self.phase is not StorePhase.IDLE, self
        return StoreState(is_fetching=self.is_fetching)
