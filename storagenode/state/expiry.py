"""The expiry index of a partition: its items in order of the time at which they expire. Part of the applied state.

Each time-to-live setting has its own generation of rows, named by the position of its schema entry. Writes maintain
their own rows. The leader's EXPIRY entries backfill existing items and delete earlier generations. The index is
*filled* once every item has its row, and *purged* once the earlier generations are gone.

`upkeep/ttl.py` proposes the entries from `next_step`, and deletes the items that `due` finds. `applying.py` calls
`moved`, `apply` and `with_schema`. A state of None means that there is no time to live, and no row left of one.

Layout of an EXPIRY entry, little endian, after one byte of format version and one byte of command (`commands`):
generation (8), whether all items have their rows (1), whether all earlier rows are gone (1), length of the last row key
looked at (2), that key, number of items (4), then length (2) and bytes of the row key of each, then of each row that
goes.
"""

import struct
import sys
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Final

from trizone.dynamo import codec
from trizone.dynamo.expiry import PAST_SECONDS_MAX, expires_at, needle_of
from trizone.dynamo.keys import next_key
from trizone.dynamo.table import Table
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows, WriteBatch

EXPIRY: Final = 30
STEP_ROWS: Final = 128
"""Items scanned, or rows deleted, per entry."""

_FORMAT_VERSION = 1
_NAME: Final = b"expiry"
_STATE = struct.Struct("<QBB")
_COMMAND = struct.Struct("<BBQBBH")
_COUNT = struct.Struct("<I")
_KEY = struct.Struct("<H")


@dataclass(frozen=True, slots=True)
class ExpiryCommand:
    """One backfill step of a generation's index. All items up to `through` have been scanned."""

    generation: int
    filled: bool
    purged: bool
    through: bytes
    keys: tuple[bytes, ...]
    """Row keys of the items to index."""
    gone: tuple[bytes, ...]
    """Full store keys of earlier generations' rows to delete."""


@dataclass(frozen=True)
class Expiry:
    """The state of the expiry index. `attribute` is empty while a disabled time to live still has rows."""

    attribute: str
    generation: int
    filled: bool = False
    purged: bool = False
    through: bytes = b""
    """The last row key that the backfill has scanned."""
    needle: bytes = field(init=False, compare=False)
    """The attribute's name as JSON. An item that lacks these bytes need not be parsed."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "needle", needle_of(self.attribute))

    @property
    def is_whole(self) -> bool:
        """Whether the backfill is complete and all earlier generations are deleted."""
        return self.filled and self.purged

    def moved(self, batch: WriteBatch, key: bytes, before: bytes, after: bytes) -> None:
        """Update the index for an item's change. A missing item is given as empty bytes or a tombstone."""
        old, new = self._time(before), self._time(after)
        if old == new:
            return
        if old is not None:
            batch.rows[layout.expiry_key(self.generation, old, key)] = None
        if new is not None:
            batch.rows[layout.expiry_key(self.generation, new, key)] = b""

    def apply(self, command: ExpiryCommand, batch: WriteBatch, stored: Callable[[bytes], bytes]) -> Expiry | None:
        """Apply an EXPIRY entry and return the new state. `stored` gives an item's bytes, empty if there is none."""
        if command.generation != self.generation:
            return self
        for key in command.keys:
            self.moved(batch, key, b"", stored(key))
        for row in command.gone:
            batch.rows[row] = None
        return _saved(replace(self, filled=command.filled, purged=command.purged, through=command.through), batch)

    def due(self, store: StoreRows, now: int, after: bytes, count: int) -> list[bytes]:
        """The store keys of the next index rows that have expired at `now`, starting past `after` if given."""
        # As in DynamoDB, an expiry time more than five years ago is ignored.
        low = after + b"\0" if after else layout.expiry_key(self.generation, max(0, now - PAST_SECONDS_MAX), b"")
        with closing(store.rows(low, layout.expiry_key(self.generation, now, b""))) as rows:
            return [key for key, _ in islice(rows, count)]

    def expect_step(self, probe: RowProbe) -> None:
        """Tell the probe which rows `next_step` will read."""
        if not self.purged:
            high = layout.expiry_key(self.generation, 0, b"")
            probe.expect_range(RowRange(layout.EXPIRY, high, STEP_ROWS, sys.maxsize))
        if not self.filled:
            probe.expect_items(self.through, STEP_ROWS, sys.maxsize)

    def next_step(self, store: StoreRows) -> bytes:
        """The next backfill or cleanup entry."""
        gone: list[bytes] = []
        if not self.purged:
            with closing(store.rows(layout.EXPIRY, layout.expiry_key(self.generation, 0, b""))) as rows:
                gone = [key for key, _ in islice(rows, STEP_ROWS)]
        keys: list[bytes] = []
        if not self.filled:
            with closing(store.scan(next_key(self.through) if self.through else b"", b"")) as items:
                keys = [key for key, _ in islice(items, STEP_ROWS)]
        filled, purged = len(keys) < STEP_ROWS, len(gone) < STEP_ROWS
        through = keys[-1] if keys else self.through
        return encode_expiry(ExpiryCommand(self.generation, filled, purged, through, tuple(keys), tuple(gone)))

    def _time(self, stored: bytes) -> int | None:
        return expires_at(codec.body_of(stored), self.attribute, self.needle, codec.size_of(stored)) if stored else None


def with_schema(expiry: Expiry | None, table: Table, position: int, batch: WriteBatch, *, first: bool) -> Expiry | None:
    """The state after the schema entry at `position`. `first`: this is the partition's first schema."""
    if table.ttl_attribute == ("" if expiry is None else expiry.attribute):
        return expiry
    # Neither a new partition, which has no items, nor a disabled time to live needs a backfill.
    return _saved(
        Expiry(table.ttl_attribute, position, filled=first or not table.ttl_attribute, purged=expiry is None), batch
    )


def load_expiry(store: StoreRows, table: Table | None) -> Expiry | None:
    """Load the expiry state from the store; `table` is the schema."""
    if table is None or (row := store.meta(_NAME)) is None:
        return None
    generation, filled, purged = _STATE.unpack_from(row)
    return Expiry(table.ttl_attribute, generation, bool(filled), bool(purged), row[_STATE.size :])


def encode_expiry(command: ExpiryCommand) -> bytes:
    """The payload of an EXPIRY entry."""
    head = _COMMAND.pack(
        _FORMAT_VERSION, EXPIRY, command.generation, command.filled, command.purged, len(command.through)
    )
    parts = [head, command.through, _COUNT.pack(len(command.keys))]
    for key in (*command.keys, *command.gone):
        parts += (_KEY.pack(len(key)), key)
    return b"".join(parts)


def decode_expiry(payload: bytes) -> ExpiryCommand:
    """Decode the payload of an EXPIRY entry."""
    _, _, generation, filled, purged, length = _COMMAND.unpack_from(payload)
    at = _COMMAND.size + length
    through = payload[_COMMAND.size : at]
    (count,) = _COUNT.unpack_from(payload, at)
    at += _COUNT.size
    found: list[bytes] = []
    while at < len(payload):
        (length,) = _KEY.unpack_from(payload, at)
        at += _KEY.size + length
        found.append(payload[at - length : at])
    return ExpiryCommand(generation, bool(filled), bool(purged), through, tuple(found[:count]), tuple(found[count:]))


def row_keys(rows: Sequence[bytes]) -> list[bytes]:
    """The row keys of the items in these rows of the index."""
    return [layout.expired_row_key(row) for row in rows]


def _saved(expiry: Expiry, batch: WriteBatch) -> Expiry | None:
    """Add the state to the batch and return it; or delete it once a disabled time to live has no rows left."""
    if not expiry.attribute and expiry.is_whole:
        batch.meta[_NAME] = None
        return None
    batch.meta[_NAME] = _STATE.pack(expiry.generation, expiry.filled, expiry.purged) + expiry.through
    return expiry
