"""One write to a store: its rows, and the applied state that it leaves.

`state/applying.py` builds a batch from committed log entries.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

import msgspec


class IndexCount(NamedTuple):
    """The item count and size of one local index."""

    items: int = 0
    size: int = 0
    """In DynamoDB's bytes."""


class Applied(msgspec.Struct, frozen=True):
    """The applied log position, with the partition's clock and the counts at that position."""

    position: int = 0
    epoch: int = 0
    stamp: int = 0
    """The partition's clock: its highest stamp since it was last set back (`state/clock_history.py`)."""
    items: int = 0
    size: int = 0
    """In DynamoDB's bytes."""
    indexes: tuple[IndexCount, ...] = ()
    """Of the table's local indexes, in their order."""


EMPTY: Final = Applied()
SCHEMA: Final = b"schema"
"""The name in `WriteBatch.meta` of the table's description."""


class OperationIdRow(NamedTuple):
    """The operation ids of some entries, at least one."""

    stamp_ms: int
    """The partition's clock at the last of the entries, in milliseconds."""
    ids: tuple[int, ...]
    """64 bits each."""
    positions: tuple[int, ...]
    """The entry position of each id, in non-decreasing order. Several ids may share one."""


@dataclass(slots=True)
class WriteBatch:
    """The changes from applying some entries, written in one transaction."""

    applied: Applied = EMPTY
    items: dict[bytes, bytes | None] = field(default_factory=dict)
    """Row key → stored bytes, or None to delete."""
    index_entries: dict[bytes, bytes | None] = field(default_factory=dict)
    """`layout.index_key` of a local index's entry → stored bytes (dynamo.codec), or None to delete."""
    collections: dict[bytes, int] = field(default_factory=dict)
    """Hash of a partition key → size of its item collection in DynamoDB's bytes; 0: it is gone."""
    changes: list[tuple[int, int, bytes]] = field(default_factory=list)
    """(position, number among the changes of that entry, change row)."""
    passed_changes: int = 0
    """How many changes got no row, because every reader has passed them. So many more old rows may be deleted."""
    rows: dict[bytes, bytes | None] = field(default_factory=dict)
    """Rows of other kinds, by their whole keys (`layout`): value, or None to delete."""
    appended: Sequence[tuple[bytes, bytes]] = ()
    """Rows of any kinds by their whole keys, in order, that follow all others in the store. Only a copy has them."""
    meta: dict[bytes, bytes | None] = field(default_factory=dict)
    """Named metadata that applying depends on, such as the table's schema."""
    operation_ids: OperationIdRow | None = None
    forget_operation_ids_before: int = 0
    """Operation id rows that end before this position are deleted, a few per write."""
    forget_changes_to: int = 0
    """Change rows up to this position are deleted, some per write."""
    leaves_changes: bool = field(default=False, compare=False)
    """Set by the store: it has not deleted all of those."""
    encrypts: bool = False
    """The store, which has never held an item, is encrypted from this write on."""
    has_deflated: bool = False
    """Values in `appended` may be deflated, as a store's `uninflated_rows` are. The store must deflate."""
    has_blocks: bool = False
    """The items come from a load in key order, so they may well follow all rows of the store."""

    def set_operation_ids(self, stamp_ms: int, ids: Sequence[int], positions: Sequence[int]) -> None:
        """Set the ids of this batch's entries, as in `OperationIdRow`. Without any id nothing is kept."""
        if ids:
            self.operation_ids = OperationIdRow(stamp_ms, tuple(ids), tuple(positions))
