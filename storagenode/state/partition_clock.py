"""A partition's hybrid logical clock as its leader sees it: the applied state plus the entries in flight.

The clock gives each write a *stamp*: milliseconds plus a counter. Entries are *in flight* from their proposal until
they are applied. Stamps only rise, unless a wrong wall clock has taken them far into the future; a *rewind* entry then
sets the clock back.

Between the regions of a global table the higher stamp wins, so a write must exceed what it replaces. `has_stamps_ahead`
says that some item may have a stamp above this clock. `floor` is the highest stamp of any tombstone (the record of a
deleted item) that has been removed here, and that another region may still hold.
"""

from trizone.dynamo.codec import make_stamp
from trizone.storagenode.state.clock_history import ClockHistory, encode_floor, encode_rewind, load_history
from trizone.storagenode.storage.store import Applied, StoreRows


class PartitionClock:
    """Issues rising stamps. `history` is as applied, while `floor` and `has_stamps_ahead` count entries in flight."""

    def __init__(self, store: StoreRows) -> None:
        self.history = load_history(store)
        self.floor = self.history.floor
        self.has_stamps_ahead = self.history.has_stamps_ahead
        self.last_stamp = self._applied_stamp = store.applied().stamp
        self.rewind_in_flight = 0  # the log position of a proposed rewind; 0 if there is none

    def next_stamp(self, wall_ms: int) -> int:
        """Return a stamp of at least this time, above all that were issued or observed since the last rewind."""
        self.last_stamp = max(make_stamp(wall_ms, 0), self.last_stamp + 1)
        return self.last_stamp

    def observe_stamp(self, stamp: int) -> None:
        """Advance the clock so that later stamps exceed this one."""
        self.last_stamp = max(self.last_stamp, stamp)

    def rewind(self, wall_ms: int, position: int) -> bytes:
        """Set the clock back, and return the entry that the caller must propose at `position`."""
        self.last_stamp = make_stamp(wall_ms, 0)
        self.has_stamps_ahead = True
        self.rewind_in_flight = position
        return encode_rewind(wall_ms)

    def raise_floor(self, stamp: int) -> bytes:
        """Return the entry that the caller must propose before it deletes tombstones up to this stamp."""
        self.floor = max(self.floor, stamp)
        return encode_floor(stamp)

    def follow(self, applied: Applied, history: ClockHistory) -> None:
        """Adopt the state that the store now holds."""
        self._applied_stamp = applied.stamp
        if history is not self.history:  # it is immutable, so any change makes a new object
            if history.rewinds != self.history.rewinds and not self.rewind_in_flight:
                # Another leader has proposed this rewind, so the clock here has not been set back yet.
                self.last_stamp = applied.stamp
            self.history = history
            self.floor = max(self.floor, history.floor)
            self.has_stamps_ahead |= history.has_stamps_ahead
        if applied.position >= self.rewind_in_flight:
            # No rewind is pending. While one is, the high stamps of the entries before it would undo it.
            self.rewind_in_flight = 0
            if applied.stamp > self.last_stamp:
                self.observe_stamp(applied.stamp)

    def abandon(self) -> None:
        """Forget the entries in flight after losing leadership."""
        self.floor = self.history.floor
        self.has_stamps_ahead = self.history.has_stamps_ahead
        self.rewind_in_flight = 0
        self.observe_stamp(self._applied_stamp)
