"""Records the *horizon* of a global table's partition: a stamp up to which it has received every region's writes.

A missing item with a stamp up to it was deleted. The floor (`clock_history.py`) does not prove that, because it also
rises when tombstones are deleted without waiting for an absent region.

The HORIZON entry has one byte of format version, one byte of command, and the stamp (8, little endian).
"""

import struct
from dataclasses import dataclass
from typing import Final

from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

HORIZON: Final = 48

_ENTRY = struct.Struct("<BBQ")
_ROW: Final = b"horizon"


@dataclass(frozen=True, slots=True)
class HorizonCommand:
    """Raises the horizon to this stamp."""

    stamp: int


def encode_horizon(stamp: int) -> bytes:
    """The payload of a HORIZON entry."""
    return _ENTRY.pack(1, HORIZON, stamp)


def decode_horizon(payload: bytes) -> HorizonCommand:
    """Decode the payload of a HORIZON entry."""
    return HorizonCommand(_ENTRY.unpack_from(payload)[2])


def load_horizon(store: StoreRows) -> int:
    """Return the applied horizon, or 0. Raises StoreBroken."""
    return _decoded(store.meta(_ROW))


def raise_horizon(stamp: int, store: StoreRows, batch: WriteBatch) -> None:
    """Add a higher horizon to the batch. Raises StoreBroken."""
    if stamp and stamp > _decoded(batch.meta.get(_ROW) or store.meta(_ROW)):
        batch.meta[_ROW] = layout.checked(stamp.to_bytes(8, "little"))


def _decoded(value: bytes | None) -> int:
    return 0 if value is None else int.from_bytes(layout.unchecked(value), "little")
