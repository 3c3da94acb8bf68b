"""What a partition remembers of wrong clocks. Part of the applied state.

A partition's clock dates its changes, tokens and operation ids. If it is far ahead of the region's time, a REWIND entry
sets it back. Stored items keep their stamps, so in a global table a write is then stamped above the one it replaces.

Layout, little endian, after one byte of format version and one byte of command (`commands`):

* REWIND: the time that the clock is set to, in milliseconds (8).
* FLOOR: a stamp (8). It precedes the entry that deletes tombstones up to this stamp.

The named row "clock" holds `ClockHistory` in MessagePack.
"""

import struct
from typing import Final

import msgspec

from trizone.dynamo import codec
from trizone.dynamo.regions import AHEAD_MS_MAX
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreBroken, StoreRows, WriteBatch

REWIND, FLOOR = 44, 45
FUTURE_MS: Final = AHEAD_MS_MAX + 10_000
"""A partition's clock follows other regions' stamps by up to `AHEAD_MS_MAX`. Only a wrong clock takes it this far."""
REWINDS_MAX: Final = 32

_FORMAT_VERSION: Final = 1
_COMMAND: Final = struct.Struct("<BBQ")
_NAME: Final = b"clock"


class RewindCommand(msgspec.Struct, frozen=True):
    """Sets the partition's clock back."""

    to_ms: int


class FloorCommand(msgspec.Struct, frozen=True):
    """Raises `ClockHistory.floor`."""

    stamp: int


class Rewind(msgspec.Struct, frozen=True):
    """The entry at `position` has set the clock back."""

    position: int
    from_ms: int
    to_ms: int


class ClockHistory(msgspec.Struct, frozen=True):
    """The last rewinds, oldest first, and what a write must exceed besides the clock."""

    rewinds: tuple[Rewind, ...] = ()
    has_stamps_ahead: bool = False
    """Whether an item or a tombstone has ever had a stamp above the clock."""
    floor: int = 0
    """The highest stamp of a deleted tombstone. Another region may still hold that tombstone."""

    def with_rewind(self, rewind: Rewind) -> ClockHistory:
        """Return the history after one more rewind."""
        return ClockHistory((*self.rewinds, rewind)[-REWINDS_MAX:], True, self.floor)

    def ages_from(self, position: int, time_ms: int, now_ms: int) -> int:
        """Correct `time_ms`, the clock's time at the entry at `position`, for rewinds. Expiry counts from the result.

        While a rewind's `from_ms` is still in the future, the clock was wrong before it. Earlier entries are then dated
        no later than its `to_ms`, or they would expire too late. Once `from_ms` has come, the rewind itself may have
        been the error. Later entries are then dated no earlier than `from_ms`, or they could expire too soon.
        Either way, the result never falls as positions rise.
        """
        earliest_ms = 0
        for rewind in self.rewinds:
            was_ahead = is_future(rewind.from_ms, now_ms)
            if was_ahead and position < rewind.position:
                time_ms = min(time_ms, rewind.to_ms)
            elif not was_ahead and position >= rewind.position:
                earliest_ms = max(earliest_ms, rewind.from_ms)
        return max(time_ms, earliest_ms)


def is_future(time_ms: int, now_ms: int) -> bool:
    """Return whether a time is so far ahead that one of the two comes from a wrong clock."""
    return time_ms > now_ms + FUTURE_MS


def stamped_above(key: bytes, written: bytes, item: bytes | None, tombstone: bytes | None, floor: int) -> bytes:
    """Return a write's stored bytes with a stamp above the item's or, without one, the tombstone's and the floor."""
    replaced = codec.header_of(item).stamp if item else max(floor, codec.header_of(tombstone).stamp if tombstone else 0)
    header = codec.header_of(written)
    if header.stamp > replaced:
        return written
    return codec.encode(key, codec.body_of(written), header._replace(stamp=replaced + 1))


def load_history(store: StoreRows) -> ClockHistory:
    """Read the history from the store. Raises StoreBroken."""
    if (row := store.meta(_NAME)) is None:
        return ClockHistory()
    try:
        return msgspec.msgpack.decode(layout.unchecked(row), type=ClockHistory)
    except msgspec.DecodeError as error:
        raise StoreBroken("the row of the partition's clock has another form") from error


def saved(history: ClockHistory, batch: WriteBatch) -> ClockHistory:
    """Add the history to the batch, and return it."""
    batch.meta[_NAME] = layout.checked(msgspec.msgpack.encode(history))
    return history


def encode_rewind(to_ms: int) -> bytes:
    """Return the payload of a REWIND entry."""
    return _COMMAND.pack(_FORMAT_VERSION, REWIND, to_ms)


def decode_rewind(payload: bytes) -> RewindCommand:
    """Decode the payload of a REWIND entry."""
    return RewindCommand(_COMMAND.unpack(payload)[2])


def encode_floor(stamp: int) -> bytes:
    """Return the payload of a FLOOR entry."""
    return _COMMAND.pack(_FORMAT_VERSION, FLOOR, stamp)


def decode_floor(payload: bytes) -> FloorCommand:
    """Decode the payload of a FLOOR entry."""
    return FloorCommand(_COMMAND.unpack(payload)[2])
