"""Writes the rows of one batch into a transaction, and finds each row's part in the change of the row sum."""

from collections.abc import Callable, Sequence
from typing import Final

from trizone.storagenode.storage import layout
from trizone.storagenode.storage.deflated_rows import plain_header
from trizone.storagenode.storage.integrity.checked_reads import Row, Transaction
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.memory_environment import MemoryEnvironment
from trizone.storagenode.storage.row_form import RowForm
from trizone.storagenode.storage.row_sums import Moved, is_summed, item_moved, row_hash
from trizone.storagenode.storage.store import StoreBroken, WriteBatch

_SUM_ROWS: Final = {layout.SUM_KEY: b"", layout.ENCRYPTION_KEY: b""}
"""The store writes one of them after the batch."""


class BatchWriter:
    """One attempt to write a batch. `form` is None if the store keeps its values as they are."""

    def __init__(
        self, writing: Transaction, environment: Environment | MemoryEnvironment, form: RowForm | None
    ) -> None:
        self._writing, self._environment, self._form = writing, environment, form
        self._moved: Moved = []

    def write(self, batch: WriteBatch) -> Moved:
        """Write all but the row sum. Each row's pages are checked before LMDB copies them."""
        items = {layout.ITEM + key: value for key, value in sorted(batch.items.items())}  # neighbours share pages
        others = list(layout.other_rows(batch))
        if batch.has_blocks and items and self._sorts_last(min(items)):  # a bulk load in key order
            self._append([(key, value) for key, value in items.items() if value is not None])
            items = {}
        self._require_pages(items | dict(others) | _SUM_ROWS)
        self._write_items(items)
        self._write_others(others)
        self._append(batch.appended)
        if (position := batch.forget_operation_ids_before) > 0:
            self._delete_oldest(
                layout.OPERATION_IDS, layout.FORGOTTEN_ROWS_MAX, lambda *row: layout.last_position_of(*row) < position
            )
        if batch.forget_changes_to:
            end, rows_max = layout.change_key(batch.forget_changes_to + 1), layout.changes_to_forget(batch)
            batch.leaves_changes = self._delete_oldest(layout.CHANGE, rows_max, lambda key, _: key < end)
        return self._moved

    def _require_pages(self, rows: dict[bytes, bytes | None]) -> None:
        deleted = [key for key, value in rows.items() if value is None] if None in rows.values() else ()
        self._environment.require_keys(sorted(rows), deleted)

    def _write_items(self, items: dict[bytes, bytes | None]) -> None:
        form, moved, replace, pop = self._form, self._moved, self._writing.replace, self._writing.pop
        for key, value in items.items():
            if form is None:
                before = pop(key) if value is None else replace(key, value)
            else:
                before = form.summed(key, pop(key) if value is None else replace(key, form.stored(key, value)))
            moved.append((key, item_moved(key, before, value)))

    def _write_others(self, rows: list[tuple[bytes, bytes | None]]) -> None:
        form, replace, pop = self._form, self._writing.replace, self._writing.pop
        for key, value in rows:
            stored = value if form is None or value is None else form.stored(key, value)
            before = pop(key) if stored is None else replace(key, stored)
            if is_summed(key):
                before = before if form is None else form.summed(key, before)
                self._moved.append((key, row_hash(key, value and plain_header(key, value)) - row_hash(key, before)))

    def _sorts_last(self, key: bytes) -> bool:
        """Return whether the store is in LMDB, and the key sorts behind its last row."""
        if isinstance(self._environment, MemoryEnvironment):
            return False
        with self._writing.cursor() as cursor:
            return bool(cursor.last() and cursor.key() < key)

    def _append(self, rows: Sequence[Row]) -> None:
        """Write sorted rows behind the last one. That takes half the time of inserting them, and fills each page."""
        if not rows:
            return
        self._environment.require_keys([rows[0][0]])
        stored = rows if (form := self._form) is None else [(key, form.stored(key, value)) for key, value in rows]
        with self._writing.cursor() as cursor:
            if cursor.putmulti(stored, append=True)[1] != len(rows):
                raise StoreBroken("a damaged page has rows out of order")
        self._moved += [(key, row_hash(key, plain_header(key, value))) for key, value in rows if is_summed(key)]

    def _delete_oldest(self, kind: bytes, rows_max: int, is_old: Callable[[bytes, bytes], bool]) -> bool:
        """Delete the first rows of a kind that is not summed, while they are old. Return whether more may be left."""
        deleted: list[bytes] = []
        self._environment.require_keys([kind], [kind])
        with self._writing.cursor() as cursor:
            found = cursor.set_range(kind)
            while found and len(deleted) < rows_max:
                key, value = cursor.item()
                if not (key.startswith(kind) and is_old(key, value)):
                    break
                deleted.append(key)
                cursor.delete()
                found = bool(cursor.key())
        self._environment.require_keys(deleted, deleted)
        return len(deleted) == rows_max
