"""Shows that a region's journals come from an old copy of its disks, even if they were idle since.

An idle journal flushes nothing, so its flush count proves nothing. As storage nodes do
(`trizone/replication/roll_call.py`), a region therefore counts *ticks*, and the other regions remember them. One count
serves all its journals. It is stored in the row that their owner renews anyway (`ownership.py`), so it costs no write.

Invariants:
- Only stored ticks are sent, so neither a crash nor a change of owner looks like an old copy.
- A region does not tick before another has answered, so an old copy stays recognizable while it runs alone.
- Evidence counts once it is stored. A deposed owner gets some too, and then fails to renew the row.
"""

from collections.abc import Sequence

import msgspec

from trizone.cluster.wire import regions_pb2


class StoredTicks(msgspec.Struct, frozen=True):
    """The ticks in the owner's row."""

    own: int = 0
    heard: dict[str, int] = {}  # those of other regions
    old_copy: int = 0  # what another region knew of `own`, when this one last turned out to be an old copy


class RegionTicks:
    """This region's ticks, and those that it has heard. The ownership stores them, and all frames carry them."""

    def __init__(self, region: str) -> None:
        self._region = region
        self.load(StoredTicks())

    def load(self, stored: StoredTicks) -> None:
        """Begin anew from the owner's row."""
        self.stored = stored
        self._heard = dict(stored.heard)
        self._known: int | None = None  # the most that another region knows of this one; None before any answer

    def next(self, *, is_ticking: bool) -> StoredTicks:
        """Return what to store with the next renewal. The caller then assigns it to `stored`."""
        own, old_copy = self.stored.own, self.stored.old_copy
        if self._known is not None and self._known > own:
            own = old_copy = self._known
        elif self._known is not None and is_ticking:
            own += 1
        return StoredTicks(own, dict(self._heard), old_copy)

    def frame(self, to: str, messages: Sequence[regions_pb2.JournalMessage] = ()) -> bytes:
        """Return an encoded frame for another region."""
        frame = regions_pb2.JournalFrame(
            messages=messages, region=self._region, ticks=self.stored.own, heard_ticks=self._heard.get(to, 0)
        )
        return frame.SerializeToString()

    def hear(self, frame: regions_pb2.JournalFrame) -> bool:
        """Note a frame's ticks, and return whether its messages may be used: not before its evidence is stored."""
        if frame.region:  # release 0.7.0 sends no ticks
            self._heard[frame.region] = max(self._heard.get(frame.region, 0), frame.ticks)
            self._known = max(self._known or 0, frame.heard_ticks)
        return frame.heard_ticks <= self.stored.own
