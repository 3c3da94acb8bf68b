"""A partition replica's store: its applied state, in an LMDB environment of its own.

The store is one sorted map of rows, whose kinds `layout` defines. Commits are not synced. Each start returns it to its
checkpoint (`storage.checkpoints`), from which the log is applied again. `storage.custody` judges one that has none.

LMDB has no checksums, so three checks guard against rows that damage hides. A read verifies the rows beside its key or
range (`integrity.verified_reads`). *Tallies*, sums over small groups of rows other than items, prove that a group is
complete (`integrity.tallies`). The *row sum* covers the replicated rows, and a *walk* recomputes it in slices
(`row_sums`). Every write updates the tallies and the sum in the same transaction.
"""

import copy
import threading
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import islice
from typing import Final

import lmdb

from trizone.cluster.runtime.disk import Disk
from trizone.dynamo import codec
from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.deflated_rows import inflate_item, is_intact_deflated, plain_header
from trizone.storagenode.storage.encrypted_rows import ItemPage, ReplicaKeys
from trizone.storagenode.storage.formats import read_format
from trizone.storagenode.storage.integrity import tallies
from trizone.storagenode.storage.integrity.verified_reads import (
    Row,
    Transaction,
    Verify,
    rows_between,
    rows_from,
)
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
    is_summed,
    item_moved,
    load_sum,
    row_hash,
    verify_row,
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
    ) -> None:
        """Open the store at `path`, or create it in an existing folder. Without a path, it stays in memory.

        - `map_bytes`: the first size of its memory map.
        - `copied`: its file is the copy of some replica's store of the same partition; it becomes this replica's.
        - `later_on`: the store begins empty and in memory, and creates its folder on this disk when it has to.
        - `syncs`: if False, `sync` does nothing.
        - `disk`: the store has checkpoints on this disk.
        - `large`: the rule by which it is large.

        Raises StoreBroken if it is damaged or another replica's, and StoreUnknown if a newer version of Trizone wrote
        it.
        """
        self._environment: Environment | MemoryEnvironment = (
            Environment(path, map_bytes) if path and later_on is None else MemoryEnvironment(later_on, path)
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
            self.encrypted = self._raw_meta_row(layout.ENCRYPTION_KEY) is not None
            self._claim(partition, replica, copied=copied)
            self._applied = self._load_applied()
            self._sum = load_sum(self, self._applied.position)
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
            return form.plain(key, self._environment.get(key, form.verify))
        if self._is_deflated:
            stored = self._environment.get(layout.ITEM + key, self._verify)
            return stored and inflate_item(stored)
        return self._environment.get(layout.ITEM + key, verify_row)

    def item_size(self, key: bytes) -> int:
        """Return the size of a verified item by its row key, or 0. A deflated one is not inflated for that."""
        if self._is_deflated and not self.encrypted:
            stored = self._environment.get(whole_key := layout.ITEM + key, self._verify)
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

        def read(reading: Transaction) -> Rows:
            if not (self.encrypted or self._is_deflated):
                return rows_between(reading, low, high, verify_row, skipped=len(prefix), reverse=reverse)
            form = self._form()
            rows = rows_between(reading, low, high, form.verify, skipped=len(prefix), reverse=reverse)
            return form.plain_items(rows, prefix)

        if self.encrypted:
            self.keys.require()
        return self._environment.scan(read)

    def read_page(self, low: bytes, high: bytes, rows_max: int, size_max: int, *, reverse: bool) -> ItemPage:
        """Return a page of items or index entries, faster than `scan` would."""
        form = self._form() if self.encrypted or self._is_deflated else None

        def read(reading: Transaction) -> ItemPage:
            rows = rows_between(reading, low, high, verify_row if form is None else form.verify, reverse=reverse)
            try:
                if form is None:
                    return codec.open_page(islice(rows, rows_max), size_max)
                return form.read_page(rows, low, high, rows_max, size_max)
            finally:
                rows.close()

        return self._environment.read(read)

    def row(self, key: bytes) -> bytes | None:
        """Return the value of a row of any kind by its full store key, or None."""
        if tallies.is_tallied(key) and isinstance(self._environment, Environment):  # only a disk hides rows
            self._read(partial(tallies.require_group, key=key))
        value = self._environment.get(key, self._verifier_for(key))
        return self._form().plain(key, value) if self.encrypted or self._is_deflated else value

    def rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        """Yield the rows of any kind with low <= full store key < high."""
        return self._checked_rows(low, high, self._plain_rows)

    def uninflated_rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        """As `rows`, but deflated values stay so. They may be written to any store that `deflates`."""
        return self._checked_rows(low, high, self._decrypted)

    def meta(self, name: bytes) -> bytes | None:
        """Return the value of a named metadata row, or None."""
        return self.row(layout.meta_key(name))

    def _checked_rows(self, low: bytes, high: bytes, decode: Callable[[Rows], Rows]) -> Generator[Row]:
        """Yield the decoded rows of a range, checked for completeness against their tallies."""

        def checked(reading: Transaction) -> Rows:
            rows = rows_between(reading, low, high, self._verifier_for(low))
            if isinstance(self._environment, MemoryEnvironment):
                return decode(rows)
            return decode(tallies.complete_rows(reading, rows, low, high))

        return self._environment.scan(checked)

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

    def _read[T](self, read: Callable[[Transaction], T]) -> T:
        """Run `read` in a read transaction, and return its result."""
        (result,) = self._environment.scan(lambda reading: (read(reading),))
        return result

    def _raw_meta_row(self, key: bytes) -> bytes | None:
        """Return one of the store's own metadata rows, without tallies or decryption, which are not set up yet."""
        return self._environment.get(key, _verify_meta)

    def _verifier_for(self, key: bytes) -> Verify:
        """Return the check for the neighbours of a key.

        A tally already proves its rows complete. So a read of those need not fail because an adjacent item is damaged.
        """
        return _verify_meta if key[0] in tallies.GROUPS else self._verify

    def _verify(self, key: bytes, stored: bytes) -> None:
        """Check a stored row's checksum."""
        if self.encrypted or self._is_deflated:
            self._form().verify(key, stored)
        else:
            verify_row(key, stored)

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
        moved: Moved = []
        is_encrypted, form = self.encrypted or batch.encrypts, None
        if is_encrypted or deflates or self._is_deflated:
            form = RowForm(self.keys if is_encrypted else None, deflates or self._is_deflated, deflates)
            if deflates and not self._is_deflated:
                writing.put(layout.FORMAT_KEY, layout.format_row(*self._owner, deflated=True))
        put, replace, pop = writing.put, writing.replace, writing.pop
        tally_changes = tallies.FollowedTallyChanges(moved) if self._sum.is_followed else tallies.TallyChanges()
        if batch.has_blocks and self._may_append(batch, writing):  # a bulk load in key order
            moved += self._append(batch, writing, form)
        else:
            for item, value in sorted(batch.items.items()):  # neighbours share pages in the CPU's cache
                key = layout.ITEM + item
                if form is None:
                    before = pop(key) if value is None else replace(key, value)
                else:
                    before = form.summed(key, pop(key) if value is None else replace(key, form.stored(key, value)))
                moved.append((key, item_moved(key, before, value)))
        for key, value in layout.other_rows(batch):
            stored = value if form is None or value is None else form.stored(key, value)
            before = pop(key) if stored is None else replace(key, stored)
            if tallies.is_tallied(key):
                tally_changes.move(key, before, stored)
            if is_summed(key):
                before = before if form is None else form.summed(key, before)
                moved.append((key, row_hash(key, value and plain_header(key, value)) - row_hash(key, before)))
        if batch.appended:
            moved += _append_rows(batch.appended, writing, form, tally_changes)
        if is_encrypted:
            row_sum, row = self._sum.encrypted_after(moved, self.keys)
            if row is not None:  # None without the encryption keys, when the sum is unchanged
                put(layout.ENCRYPTION_KEY, row)
        else:
            row_sum = self._sum.after(moved)
            put(layout.SUM_KEY, layout.encode_sum(batch.applied.position, row_sum))
        if batch.forget_operation_ids_before:
            _delete_old_ids(writing, batch.forget_operation_ids_before, tally_changes)
        if batch.forget_changes_to:
            rows_max = layout.changes_to_forget(batch)
            batch.leaves_changes = _delete_old_changes(writing, batch.forget_changes_to, rows_max, tally_changes)
        tally_changes.write(writing, batch.applied.position)
        return row_sum, moved

    def _may_append(self, batch: WriteBatch, writing: lmdb.Transaction[bytes]) -> bool:
        """Return whether the store is in LMDB, and all the batch's items sort behind its last row."""
        if not batch.items or isinstance(self._environment, MemoryEnvironment):
            return False
        with writing.cursor() as cursor:
            return cursor.last() and cursor.key() < layout.ITEM + min(batch.items)

    def _append(self, batch: WriteBatch, writing: lmdb.Transaction[bytes], form: RowForm | None) -> Moved:
        """Write the items behind the last row. That takes half the time of inserting them, and fills each page."""
        rows = [(layout.ITEM + item, value) for item, value in sorted(batch.items.items()) if value is not None]
        stored = rows if form is None else [(key, form.stored(key, value)) for key, value in rows]
        with writing.cursor() as cursor:
            _, added = cursor.putmulti(stored, append=True)
        if added != len(rows):
            raise StoreBroken("a damaged page has rows out of order")
        return [(key, item_moved(key, None, value)) for key, value in rows]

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
        return self._read(lambda reading: any(found != key for found, _ in rows_from(reading, ALL[0])))

    def _load_applied(self) -> Applied:
        """Read the applied state, and tally a store that an older release has written."""
        row = self._raw_meta_row(layout.APPLIED_KEY)
        applied = layout.decode_applied(row)
        if row is None:
            if self._has_rows_besides(layout.FORMAT_KEY):
                raise StoreBroken("the store has rows, but no applied position")
        elif not self._read(partial(tallies.are_current, position=applied.position)):
            self._environment.write(partial(tallies.tally_again, position=applied.position), self._end_walk)
        return applied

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


def _verify_meta(key: bytes, value: bytes) -> None:
    """Check a row only if it sorts before the items, as metadata rows do."""
    if key < layout.ITEM:
        verify_row(key, value)


def _append_rows(
    rows: Sequence[Row], writing: lmdb.Transaction[bytes], form: RowForm | None, tally_changes: tallies.TallyChanges
) -> Moved:
    """Write sorted rows of any kinds behind the last one, which fills each page."""
    stored = rows if form is None else [(key, form.stored(key, value)) for key, value in rows]
    with writing.cursor() as cursor:
        if cursor.putmulti(stored, append=True)[1] != len(rows):
            raise StoreBroken("a damaged page has rows out of order")
    for key, value in stored:
        if tallies.is_tallied(key):
            tally_changes.move(key, None, value)
    return [(key, row_hash(key, plain_header(key, value))) for key, value in rows if is_summed(key)]


def _delete_old_ids(writing: lmdb.Transaction[bytes], position: int, tally_changes: tallies.TallyChanges) -> None:
    """Delete the oldest operation id rows that end before `position`, at most `FORGOTTEN_ROWS_MAX` of them."""
    with writing.cursor() as cursor:
        found = cursor.set_range(layout.OPERATION_IDS)
        for _ in range(layout.FORGOTTEN_ROWS_MAX):
            key, value = cursor.item()
            if not found or not key.startswith(layout.OPERATION_IDS):
                return
            if layout.last_position_of(key, value) >= position:
                return
            tally_changes.move(key, value, None)
            cursor.delete()
            found = bool(cursor.key())


def _delete_old_changes(
    writing: lmdb.Transaction[bytes], position: int, rows_max: int, tally_changes: tallies.TallyChanges
) -> bool:
    """Delete the oldest change rows up to `position`, `rows_max` at the most. Return whether more may be left."""
    end = layout.change_key(position + 1)
    with writing.cursor() as cursor:
        found = cursor.set_range(layout.CHANGE)
        for _ in range(rows_max):
            if not found or not layout.CHANGE <= (key := cursor.key()) < end:
                return False
            tally_changes.move(key, cursor.value(), None)
            cursor.delete()
            found = bool(cursor.key())
    return True
