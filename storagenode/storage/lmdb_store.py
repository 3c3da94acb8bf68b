"""A partition replica's store: its applied state, in an LMDB environment of its own.

The store is one sorted map of rows, whose kinds `layout` defines. Commits are not synced. Each start returns it to its
checkpoint (`storage.checkpoints`), from which the log is applied again. `storage.custody` judges one that has none.

LMDB has no checksums. A *page table* has one for each page, and every read and write is checked against it
(`integrity.page_table`). The *row sum* covers the replicated rows, so that replicas can be compared, and a *walk*
recomputes it in slices (`row_sums`). Every write updates the sum in the same transaction.
"""

import copy
import threading
from array import array
from collections.abc import Callable, Generator
from contextlib import closing, suppress
from functools import partial
from itertools import islice
from typing import Final

import lmdb

from trizone.cluster.runtime.disk import Disk
from trizone.dynamo import codec
from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.batch_writer import BatchWriter
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.deflated_rows import inflate_item, is_intact_deflated
from trizone.storagenode.storage.encrypted_rows import ItemPage, ReplicaKeys
from trizone.storagenode.storage.file_pieces import as_broken
from trizone.storagenode.storage.formats import read_format
from trizone.storagenode.storage.integrity.checked_reads import Reading
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.lmdb_walks import WalkReader, new_walk
from trizone.storagenode.storage.map_size import FIRST_MAP_BYTES
from trizone.storagenode.storage.memory_environment import MemoryEnvironment
from trizone.storagenode.storage.pinned_file import PinnedFile
from trizone.storagenode.storage.row_form import Convert, RowForm, Rows
from trizone.storagenode.storage.row_sums import (
    ALL,
    Moved,
    RowSum,
    RowWalk,
    load_sum,
)
from trizone.storagenode.storage.store import Applied, OperationIdRow, Space, StoreBroken, StoreError, WriteBatch
from trizone.storagenode.storage.store_folder import StoreFolder

EXAMINED_ENTRIES: Final = 16
"""Writes ask whether a small store has become large only once in so many log entries."""


class LmdbStore:
    """The LMDB store of one replica. `store.StoreRows` documents the contract of its reads and writes.

    One thread at a time uses it; only syncs, pinned files and the slices of a walk run beside that thread. Values are
    deflated and encrypted here (`row_form`), so callers see plain rows.
    """

    def __init__(
        self,
        path: str,
        partition: int,
        replica: int,
        *,
        map_bytes: int = FIRST_MAP_BYTES,
        copied: bool = False,
        later_on: Disk | None = None,
        syncs: bool = True,
        disk: Disk | None = None,
        large: LargeStores = LargeStores(),  # noqa: B008
        ignores_table: bool = False,
    ) -> None:
        """Open the store at `path`, or create it in an existing folder. Without a path, it stays in memory.

        - `map_bytes`: the first size of its memory map.
        - `copied`: its file is the copy of some replica's store of the same partition; it becomes this replica's.
        - `later_on`: the store begins empty and in memory, and creates its folder on this disk when it has to.
        - `syncs`: if False, `sync` does nothing.
        - `disk`: the store has checkpoints on this disk.
        - `large`: the rule by which it is large.
        - `ignores_table`: its saved page table is not loaded, so that it is not proved.

        Raises StoreBroken if it is damaged or another replica's, and StoreUnknown if a newer version of Trizone wrote
        it.
        """
        tables = None if ignores_table else disk
        self._environment: Environment | MemoryEnvironment = (
            Environment(path, map_bytes, tables) if path and later_on is None else MemoryEnvironment(later_on, path)
        )
        self.pages = self._environment.pages
        """Tells which pages of its present file are not in memory."""
        self._syncs = syncs
        self._large, self._is_large, self._examine_at = large, False, 0
        self._owner = partition, replica
        self._is_deflated = False  # whether its format row allows deflated rows
        self._disk = disk or later_on
        self.checkpoints: Checkpoints | None = None
        """The checkpoints of its present file; None in memory."""
        self.is_stand_in = False
        """Whether it is empty, and only holds the place of a store that is closed until it has been verified."""
        self._walk_lock = threading.Lock()  # held while a slice of a walk runs in another thread
        self._sum = RowSum()
        self.keys = ReplicaKeys()
        """Its user sets them. While they are missing, using an encrypted store's items or sum raises StoreLocked."""
        self.encrypted = False
        """Whether its files hold items only as authenticated ciphertexts."""
        try:
            self._keep_checkpoints()
            self.encrypted = self._environment.get(layout.ENCRYPTION_KEY) is not None
            self._claim(partition, replica, copied=copied)
            self._applied = self._load_applied()
            self._sum = load_sum(self, self._applied.position)
            if not self._applied.position:
                self.prove()
            if self.checkpoints is not None:
                self.checkpoints.opened_at(self._applied.position)
                self._is_large = self.is_large
        except CorruptItem as error:
            self._environment.close()
            raise StoreBroken(str(error)) from error
        except BaseException:
            self._environment.close()
            raise

    @property
    def is_large(self) -> bool:
        """Whether the store has reached `large_store_bytes` since it was opened or replaced. It raises nothing.

        Set it for an empty store that a large one is about to fill.
        """
        if not self._is_large:
            with suppress(StoreError):  # the next read or write reports the damage
                self._is_large = self._large.includes(self._applied, self.space().live, is_deflated=self._is_deflated)
        return self._is_large

    @is_large.setter
    def is_large(self, is_large: bool) -> None:
        self._is_large = is_large

    @property
    def is_proved(self) -> bool:
        """Whether its reads notice every wrong page. A file that came without a page table must be verified first."""
        return isinstance(self._environment, MemoryEnvironment) or self._environment.table.is_proved

    def expect_pages(self, received: array[int]) -> None:
        """Hold the disk to the checksums of a file that was just received and opened. Blocks. Raises StoreBroken."""
        with as_broken():
            self._on_disk().table.expect(received)

    def prove(self) -> None:
        """Take the present pages as the right ones, after a walk has verified the rows. Blocks. Raises OSError too."""
        if isinstance(self._environment, Environment) and not self.is_proved:
            self._environment.prove()

    @property
    def folder(self) -> StoreFolder:
        """The folder of a store that is on the disk."""
        assert isinstance(self._environment, Environment)
        return self._environment.folder

    @property
    def is_known_large(self) -> bool:
        """What `is_large` has last found, for the path of requests. Writes keep it nearly current."""
        return self._is_large

    def get(self, key: bytes) -> bytes | None:
        """Return an item's stored bytes by its row key, or None."""
        if self.encrypted:
            form, key = self._form(), layout.ITEM + key
            return form.plain(key, self._environment.get(key))
        if self._is_deflated:
            stored = self._environment.get(layout.ITEM + key)
            return stored and inflate_item(stored)
        return self._environment.get(layout.ITEM + key)

    def item_size(self, key: bytes) -> int:
        """Return the size of a verified item by its row key, or 0. A deflated one is not inflated for that."""
        if self._is_deflated and not self.encrypted:
            stored = self._environment.get(whole_key := layout.ITEM + key)
            if stored and is_intact_deflated(whole_key, stored):
                return codec.size_of(stored)
            stored = stored and inflate_item(stored)
        else:
            stored = self.get(key)
        return 0 if stored is None else codec.opened(key, stored)[0]

    def collection_size(self, hash_: bytes) -> int:
        """Return the size of the item collection with this hash of a partition key."""
        return layout.decode_collection(self.row(layout.collection_key(hash_)))

    def scan(
        self, start: bytes, end: bytes, *, reverse: bool = False, index: int = 0
    ) -> Generator[tuple[bytes, bytes]]:
        """Yield the items, or the entries of local index number `index`, with start <= key < end.

        They come from one read transaction, which ends with the iterator.
        """
        low, high = layout.row_range(start, end, index)
        prefix = layout.row_prefix(index)

        def read(reading: Reading) -> Rows:
            rows = reading.rows_between(low, high, skipped=len(prefix), reverse=reverse)
            return self._form().plain_items(rows, prefix) if self.encrypted or self._is_deflated else rows

        if self.encrypted:
            self.keys.require()
        return self._environment.scan(read)

    def read_page(self, low: bytes, high: bytes, rows_max: int, size_max: int, *, reverse: bool) -> ItemPage:
        """Return a page of items or index entries, faster than `scan` would."""
        form = self._form() if self.encrypted or self._is_deflated else None

        def read(reading: Reading) -> ItemPage:
            rows = reading.rows_between(low, high, reverse=reverse)
            try:
                if form is None:
                    return codec.open_page(islice(rows, rows_max), size_max)
                return form.read_page(rows, low, high, rows_max, size_max)
            finally:
                rows.close()

        return self._environment.read(read)

    def row(self, key: bytes) -> bytes | None:
        """Return the value of a row of any kind by its full store key, or None."""
        value = self._environment.get(key)
        return self._form().plain(key, value) if self.encrypted or self._is_deflated else value

    def rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        """Yield the rows of any kind with low <= full store key < high."""
        return self._environment.scan(lambda reading: self._plain_rows(reading.rows_between(low, high)))

    def uninflated_rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        """As `rows`, but deflated values stay so. They may be written to any store that `deflates`."""
        return self._environment.scan(lambda reading: self._decrypted(reading.rows_between(low, high)))

    def meta(self, name: bytes) -> bytes | None:
        """Return the value of a named metadata row, or None."""
        return self.row(layout.meta_key(name))

    def _plain_rows(self, rows: Rows) -> Rows:
        """Decrypt and inflate stored rows of any kinds, in any order. Any thread may iterate over the result.

        Call this once the rows' transaction has begun, since an earlier state may have had no deflated rows.
        """
        return self._form().plain_rows(rows) if self.encrypted or self._is_deflated else rows

    def _decrypted(self, rows: Rows) -> Rows:
        """Do what `_plain_rows` does, but leave deflated rows as they are."""
        return self.keys.decrypt_all(rows) if self.encrypted else rows

    def _form(self) -> RowForm:
        return RowForm(self.keys if self.encrypted else None, self._is_deflated)

    def applied(self) -> Applied:
        """Return the applied position and counts, from memory."""
        return self._applied

    def write(self, batch: WriteBatch) -> None:
        """Write the batch in one transaction. Raises StoreFull, StoreBroken or ValueError, and then keeps nothing."""
        if batch.applied.position < self._applied.position:
            raise ValueError(f"position {batch.applied.position} is applied after {self._applied.position}")
        if isinstance(self._environment, MemoryEnvironment) and self._environment.is_full:
            self.persist()
        deflates = False
        if self._is_large or batch.applied.position >= self._examine_at or batch.has_blocks:
            deflates, self._examine_at = self.deflates(), batch.applied.position + EXAMINED_ENTRIES
        assert deflates or not batch.has_deflated, "the format row must allow deflated rows"
        row_sum, moved = self._environment.write(partial(self._write, batch, deflates), self._end_walk)
        self._is_deflated |= deflates
        self._applied = batch.applied
        self.encrypted |= batch.encrypts
        self._sum.take(row_sum, moved)
        if batch.has_blocks and self.checkpoints is not None:
            self.checkpoints.has_loaded = True

    def deflates(self) -> bool:
        """Return whether the rows that are written now are deflated."""
        return self.is_large and self._large.may_deflate() and self._large.mark_folder()

    def _write(self, batch: WriteBatch, deflates: bool, writing: lmdb.Transaction[bytes]) -> tuple[int, Moved]:
        """Write the rows; return the new row sum and each row's part in its change."""
        is_encrypted, form = self.encrypted or batch.encrypts, None
        if is_encrypted or deflates or self._is_deflated:
            form = RowForm(self.keys if is_encrypted else None, deflates or self._is_deflated, deflates)
            if deflates and not self._is_deflated:
                writing.put(layout.FORMAT_KEY, layout.format_row(*self._owner, deflated=True))
        moved = BatchWriter(writing, self._environment, form).write(batch)
        if is_encrypted:
            row_sum, row = self._sum.encrypted_after(moved, self.keys)
            if row is not None:  # None without the encryption keys, when the sum is unchanged
                writing.put(layout.ENCRYPTION_KEY, row)
        else:
            row_sum = self._sum.after(moved)
            writing.put(layout.SUM_KEY, layout.encode_sum(batch.applied.position, row_sum))
        return row_sum, moved

    def row_sum(self) -> int:
        """Return the sum of the rows' hashes, from memory."""
        return self._sum.current(self.keys)

    def begin_walk(self) -> RowWalk:
        """Start a walk that verifies all rows in slices, and follows the writes. A swap or `close` voids it."""
        return self._sum.follow(new_walk(self._environment))

    def walk_slice(self, walk: RowWalk, rows_max: int) -> Callable[[], None]:
        """Return a function that checks the walk's next slice as it is now, and that may run in any thread.

        Call this method, and later `walk.end`, on the thread that calls `write`.
        """
        reader = WalkReader(walk, self._environment, self.keys, self._plain_rows if walk.inflates else self._decrypted)
        return reader.next_slice(rows_max, self._walk_lock)

    def operation_ids(self, first_position: int = 0) -> Generator[OperationIdRow]:
        """Yield the operation id rows that begin at `first_position` or later, in order of position."""
        low, high = layout.operation_ids_key(first_position), layout.prefix_end(layout.OPERATION_IDS)
        with closing(self.rows(low, high)) as rows:
            for key, value in rows:
                yield layout.decode_operation_ids(key, value)

    def persist(self) -> None:
        """Move the rows to the disk without a sync, unless they are there. After a StoreError they stay in memory."""
        if self._environment.path and not self.is_stand_in:
            self._on_disk()

    def _on_disk(self) -> Environment:
        """Return the LMDB environment, after moving a store that is still in memory to the disk."""
        if isinstance(self._environment, MemoryEnvironment):
            assert not self.is_stand_in, "the folder holds the real store"
            self._environment = self._environment.to_disk(FIRST_MAP_BYTES)
            self.pages = self._environment.pages
            self._keep_checkpoints()
        return self._environment

    def _keep_checkpoints(self) -> None:
        if self._disk is not None and isinstance(self._environment, Environment):
            self.checkpoints = self._environment.keep_checkpoints(self._disk)
            self.checkpoints.resume()

    def sync(self) -> None:
        """Make everything on the disk durable. After a StoreBroken, it is not to be trusted after a restart."""
        if self._syncs and isinstance(self._environment, Environment):
            self._environment.sync()

    def space(self) -> Space:
        """Return the size of the file up to its last page, and that of the pages in use."""
        return self._environment.space()

    def conversion(self) -> Convert | None:
        """Return the function that deflates the plain rows of a large store, if they can be encrypted again."""
        if not (self.deflates() and self.keys.can_rewrite(self.row(layout.ENCRYPTION_KEY))):
            return None
        keys = copy.copy(self.keys) if self.encrypted else None  # a copy that has begun keeps its cipher
        return RowForm(keys, inflates=True, deflates=True).deflated_copy

    def pin(self) -> PinnedFile:
        """Pin the present state of the file, so that it can be sent as it lies there."""
        return self._on_disk().pin_file(layout.decode_applied(self.row(layout.APPLIED_KEY)))

    def take_over(self, other: LmdbStore) -> None:
        """Exchange contents with the same replica's `other` store, which may then only be closed."""
        self._end_walk()
        self._environment, other._environment = other._environment, self._environment
        self._applied, self._sum, other._sum = other._applied, other._sum, self._sum
        self.encrypted, self._is_deflated, self.pages = other.encrypted, other._is_deflated, other.pages
        self.checkpoints, self.is_stand_in = other.checkpoints, other.is_stand_in
        self._is_large, self._examine_at = False, 0
        self._is_large = self.is_large

    def close(self) -> None:
        """Close without syncing, with no scan open. This ends its pins, and waits for a sync or a slice of a walk."""
        self._end_walk()
        self._environment.close()

    def _end_walk(self) -> None:
        """Wait for a running slice, and then mark the walks as void, so that they read no more."""
        with self._walk_lock:
            self._sum.void()

    def _has_rows_besides(self, key: bytes) -> bool:
        with closing(self._environment.scan(lambda reading: reading.rows_between(*ALL))) as rows:
            return any(found != key for found, _ in rows)

    def _load_applied(self) -> Applied:
        row = self._environment.get(layout.APPLIED_KEY)
        if row is None and self._has_rows_besides(layout.FORMAT_KEY):
            raise StoreBroken("the store has rows, but no applied position")
        return layout.decode_applied(row)

    def _claim(self, partition: int, replica: int, *, copied: bool) -> None:
        """Check the store's owner and format. Raises StoreUnknown if it is from a newer version."""
        path, row = self._environment.path, self.row(layout.FORMAT_KEY)
        found = None if row is None else read_format(row)
        if copied and (found is None or found.partition != partition):
            raise StoreBroken(f"{path} is no copy of partition {partition}")
        if not copied and found is not None and (found.partition, found.replica) != (partition, replica):
            raise StoreBroken(f"{path} is of another replica")
        if found is None and self._has_rows_besides(b""):
            raise StoreBroken(f"{path} has rows, but no format")
        if found is not None:
            found.check_versions(path)
        self._is_deflated = found is not None and layout.DEFLATED in found.versions
        if self._is_deflated:  # as the copy of another node's store may be
            self._large.mark_folder()
        ours = layout.format_row(partition, replica, deflated=self._is_deflated)
        if row != ours:
            self._environment.write(lambda writing: writing.put(layout.FORMAT_KEY, ours), self._end_walk)


def memory_store() -> LmdbStore:
    """Return an empty store that never gets a file, and so can be neither copied nor pinned."""
    return LmdbStore("", 0, 0)
