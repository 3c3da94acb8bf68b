"""Maintains local secondary indexes, both when the leader evaluates a write and when replicas apply it.

Both derive the index entries from the old and new item, so the log does not contain them. A table has its local indexes
from its first log entry on.

The leader also uses `IndexEntries` for global and vector indexes, but only to compute what a write costs in them. An
*item collection* is all items with one partition key, plus their local index entries. Its size is kept under the hash
of that key, with which every row key begins.
"""

from collections.abc import Sequence
from typing import NamedTuple

from trizone.dynamo import capacity, codec
from trizone.dynamo.expressions.lazy_item import view_of
from trizone.dynamo.indexes import IndexEntry, projection_of
from trizone.dynamo.keys import HASH_SIZE
from trizone.dynamo.table import Index, Table
from trizone.dynamo.values import ItemView
from trizone.storagenode.state.writes.metering import IndexRowCosts
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import IndexCount, StoreRows, WriteBatch


class Indexed(NamedTuple):
    """An item, or its absence, with its entry in each index: None where it has none."""

    entries: tuple[IndexEntry | None, ...]
    size: int
    """The size of the item and all its entries, in DynamoDB's bytes."""
    item: ItemView


class IndexEntries:
    """Some indexes of one table, and the entries that its items have in them."""

    def __init__(self, table: Table, indexes: Sequence[Index]) -> None:
        self._projections = tuple([projection_of(table, index) for index in indexes])
        self._tables = [index.table for index in indexes]
        self._absent = Indexed((None,) * len(self._projections), 0, {})

    def of(self, key: bytes, body: bytes | None, size: int) -> Indexed:
        """The entries of the item with this row key, canonical JSON (None or empty: there is none) and size."""
        if not body:
            return self._absent
        item = view_of(body, size)
        entries = tuple([projection.entry(key, item, body, size) for projection in self._projections])
        return Indexed(entries, size + sum([entry.size for entry in entries if entry is not None]), item)

    def of_stored(self, key: bytes, stored: bytes | None) -> Indexed:
        """The entries of an item as it is stored."""
        return self._absent if stored is None else self.of(key, codec.body_of(stored), codec.size_of(stored))

    def row_costs(self, before: Indexed, after: Indexed) -> IndexRowCosts:
        """Return (index's table id, row key, units) of each changed global index row. They add up to `write_units`."""
        rows = []
        for table, old, new in zip(self._tables, before.entries, after.entries, strict=True):
            if old is None or new is None or old.key != new.key:
                rows += [(table, each.key, capacity.write_units(each.size, 0)) for each in (old, new) if each]
            elif old != new:
                rows.append((table, new.key, capacity.write_units(old.size, new.size)))
        return rows


class LocalIndexes(IndexEntries):
    """The local indexes of one table."""

    def __init__(self, table: Table) -> None:
        super().__init__(table, table.local_indexes)

    # --- apply ---

    def apply(
        self,
        batch: WriteBatch,
        store: StoreRows,
        counts: tuple[IndexCount, ...],
        key: bytes,
        replaced: bytes,
        stored: bytes | None,
    ) -> tuple[IndexCount, ...]:
        """Add the index changes for writing `stored` at `key` (None: a delete) to `batch`. Returns the new counts.

        `replaced`: the stored bytes that were there, empty if there were none, and verified.
        """
        before, after = self.of_stored(key, replaced or None), self.of_stored(key, stored)
        hash_ = key[:HASH_SIZE]
        size = batch.collections.get(hash_)
        batch.collections[hash_] = (store.collection_size(hash_) if size is None else size) + after.size - before.size
        counts = counts or (IndexCount(),) * len(self._projections)  # empty before the first write
        # Local indexes are numbered from 1, since 0 stands for the table.
        changes = enumerate(zip(counts, before.entries, after.entries, strict=True), 1)
        return tuple([_move(batch, number, *change) for number, change in changes])


def local_indexes_of(table: Table | None) -> LocalIndexes | None:
    """The table's local indexes, None if it has none."""
    return None if table is None or not table.local_indexes else LocalIndexes(table)


def write_units(before: Indexed, after: Indexed) -> list[int]:
    """The write units per index. An unchanged entry is free; a changed index key costs a delete and a put."""
    return [
        int(
            capacity.index_write_units(
                0 if old is None else old.size,
                0 if new is None else new.size,
                same_key=old is not None and new is not None and old.key == new.key,
                changed=old != new,
            )
        )
        for old, new in zip(before.entries, after.entries, strict=True)
    ]


def vector_write_bytes(before: Indexed, after: Indexed) -> list[int]:
    """Return the bytes charged per vector index: none if unchanged, the larger entry if its key stays, else both."""
    charges = []
    for old, new in zip(before.entries, after.entries, strict=True):
        sizes = [max(each.size, capacity.VECTOR_BYTES_MIN) for each in (old, new) if each is not None]
        charges.append(0 if old == new else max(sizes) if old and new and old.key == new.key else sum(sizes))
    return charges


def stored_entry(number: int, entry: IndexEntry) -> tuple[bytes, bytes]:
    """The key, as in `WriteBatch.index_entries`, and the value of an entry's row."""
    key = layout.index_key(number, entry.key)
    # Of the header only the size is set, so that the row follows from the item alone.
    return key, codec.encode(key, entry.body, codec.ItemHeader(0, 0, entry.size, 0, 0))


def _move(
    batch: WriteBatch, number: int, count: IndexCount, old: IndexEntry | None, new: IndexEntry | None
) -> IndexCount:
    """Replace the old entry with the new one in one index. Returns the new count."""
    if old == new:
        return count
    if old is not None:
        batch.index_entries[layout.index_key(number, old.key)] = None
    if new is not None:
        key, stored = stored_entry(number, new)
        batch.index_entries[key] = stored
    growth = (0 if new is None else new.size) - (0 if old is None else old.size)
    return IndexCount(count.items + (new is not None) - (old is not None), count.size + growth)
