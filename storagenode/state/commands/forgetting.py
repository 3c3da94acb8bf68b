"""The FORGET entry, with which a quiet partition forgets the operation ids of all earlier entries.

A partition remembers the *operation id* of each recent write, to recognise retries. Only newer writes push old ids out,
so `upkeep/retry_expiry.py` proposes this entry to free the memory of a partition that gets none.

It consists of the format version and the command's byte. The metadata row "forgotten" holds a CRC-32 and the position
(u64) of the last such entry. Rows of earlier ids are never loaded again, and later writes delete them a few at a time.
"""

from typing import Final

import msgspec

from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

FORGET: Final = 46
FORGET_PAYLOAD: Final = bytes((1, FORGET))

_NAME: Final = b"forgotten"


class ForgetCommand(msgspec.Struct, frozen=True):
    """Ends the life of all operation ids."""


def load_forgotten(store: StoreRows) -> int:
    """Return the position of the last applied FORGET entry, or 0. Raises StoreBroken."""
    row = store.meta(_NAME)
    # `unchecked` verifies and strips the CRC that `checked` has added.
    return 0 if row is None else int.from_bytes(layout.unchecked(row), "little")


def save_forgotten(position: int, batch: WriteBatch) -> None:
    """Add the position of a FORGET entry to the batch."""
    batch.meta[_NAME] = layout.checked(position.to_bytes(8, "little"))
