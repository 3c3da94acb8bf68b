"""Keeps a partition's marks: the exclusive locks (write intents) of two-phase transactions on items.

A prepare marks each of its items, present or missing, and the commit or cancel removes the marks. Other writes to a
marked item fail with a conflict. A mark belongs to one *attempt*, that is, one try of a transaction.

A mark holds the item's pending write. Marks are replicated state: every replica keeps them in its store and, as there
are few, in memory. The leader also sees the changes made by entries *in flight*: proposed, and not yet applied.
"""

import struct
from collections.abc import Iterator, Mapping
from contextlib import closing

from trizone.storagenode.state.commands.transactions import Mark, OnCommit
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.state.writes.evaluation import Changed, Outcome
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreBroken, StoreRows, WriteBatch

_ROW = struct.Struct("<16s16sQBII")
"""The head of a mark's row: transaction, attempt, stamp, action on commit, old size, new size. The body follows."""


type Changes = dict[bytes, Mark | None]
"""Row key → its new mark, or None to remove the mark."""


def mark_of(transaction: bytes, attempt: bytes, stamp: int, old_size: int, outcome: Outcome) -> Mark:
    """Return the mark that holds a successful write until the commit. One that changes nothing only locks."""
    if not isinstance(outcome, Changed):
        return Mark(transaction, attempt, stamp, OnCommit.NOTHING, old_size, old_size, b"")
    action = OnCommit.DELETE if outcome.body is None else OnCommit.PUT
    return Mark(transaction, attempt, stamp, action, old_size, outcome.size, outcome.body or b"")


def encode_mark(mark: Mark) -> bytes:
    """Return the value of a mark's row in the store, with a checksum."""
    head = _ROW.pack(mark.transaction, mark.attempt, mark.stamp, mark.on_commit, mark.old_size, mark.size)
    return layout.checked(head + mark.body)


def decode_mark(value: bytes) -> Mark:
    """Decode the row's value. Raises StoreBroken if it is damaged."""
    data = layout.unchecked(value)
    try:
        transaction, attempt, stamp, on_commit, old_size, size = _ROW.unpack_from(data)
        return Mark(transaction, attempt, stamp, OnCommit(on_commit), old_size, size, data[_ROW.size :])
    except (struct.error, ValueError) as error:
        raise StoreBroken("a mark has another form") from error


class Marks:
    """A partition's applied marks, overlaid on the leader with those in flight."""

    def __init__(self, store: StoreRows, in_flight: InFlightMaps) -> None:
        """Load the applied marks from the store. Raises StoreBroken."""
        self.applied: dict[bytes, Mark] = {}
        self._in_flight: InFlight[bytes, Mark | None] = in_flight.new_map()
        low, high = layout.PENDING, layout.prefix_end(layout.PENDING)
        with closing(store.rows(low, high)) as found:
            for key, value in found:
                self.applied[key[len(layout.PENDING) :]] = decode_mark(value)

    def __bool__(self) -> bool:
        """Return whether there may be any marks, in flight or applied."""
        return bool(self.applied or self._in_flight)

    def current(self, key: bytes) -> tuple[Mark | None, int]:
        """Return the item's mark after all entries in flight, and the position of the last that changes it, or 0."""
        change = self._in_flight.get(key)
        if change is not None:
            position, mark = change
            return mark, position
        return self.applied.get(key), 0

    def may_hold(self, key: bytes, attempt: bytes) -> bool:
        """Return whether the attempt has a mark on the item, or could have one if entries in flight were lost."""
        mark = self.applied.get(key)
        return key in self._in_flight or (mark is not None and mark.attempt == attempt)

    def change(self, key: bytes, mark: Mark | None, position: int) -> None:
        """Record on the leader that the entry proposed at `position` sets this mark, or removes it if None."""
        self._in_flight.put(key, position, mark)

    def apply(self, changes: Changes) -> None:
        """Record changes that the store now holds."""
        for key, mark in changes.items():
            if mark is None:
                self.applied.pop(key, None)
            else:
                self.applied[key] = mark


class MarkUpdates:
    """Accumulates the changes to marks while a batch of entries is applied."""

    def __init__(self, marks: Marks, batch: WriteBatch) -> None:
        self.changes: Changes = {}
        self._before = marks.applied
        self._rows = batch.rows

    def prepare(self, marks: Mapping[bytes, Mark]) -> None:
        """Set the marks of a prepare entry, by row key."""
        self.changes.update(marks)

    def finish(self, attempts: Mapping[bytes, bytes]) -> Iterator[tuple[bytes, Mark]]:
        """Remove the mark on each row key in `attempts`, which must be that attempt's, and yield it with its key.

        Marks are removed only as the iterator is consumed.
        """
        for key, attempt in attempts.items():
            mark = self.changes[key] if key in self.changes else self._before.get(key)
            assert mark is not None, "an entry ends a mark that is not there"
            assert mark.attempt == attempt, "an entry ends another attempt's mark"
            self.changes[key] = None
            yield key, mark

    def write(self) -> None:
        """Add the changes to the batch. A mark that began and ended within it needs no row."""
        for key, mark in self.changes.items():
            if mark is not None:
                self._rows[layout.pending_key(key)] = encode_mark(mark)
            elif key in self._before:
                self._rows[layout.pending_key(key)] = None
