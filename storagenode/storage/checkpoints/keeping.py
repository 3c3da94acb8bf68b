"""Takes the checkpoints of one open LMDB environment.

Stores commit without syncing, so a power cut can leave their files inconsistent. A *checkpoint* is a synced state whose
pages are kept from being overwritten. Its *record* is a small file with that state's LMDB meta page, by which the store
can return to it. `upkeep/checkpointing.py` calls `begin`.

A checkpoint is taken in this order: begin a read transaction, the *pin*, which keeps LMDB from reusing the pages of
this state and of all later ones; sync the file; save its page table (`table_files.py`); durably record the state's meta
page; end the previous pin.

The log is trimmed behind the checkpoint, so it only advances. The first one of a new generation ends with the renames
that make it the replica's own (`storage/generations.py`).
"""

import errno
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Protocol

from trizone.cluster.lmdb.free_list import freed_pages
from trizone.cluster.lmdb.meta import PageFault, decode_meta, read_meta
from trizone.cluster.runtime.disk import Disk, File
from trizone.storagenode.core.store_errors import StoreBroken, StoreFull, is_out_of_space
from trizone.storagenode.storage.checkpoints.record import (
    describe,
    read_record,
    recorded_state,
    remove_record,
    write_record,
)
from trizone.storagenode.storage.checkpoints.table_files import TableFiles
from trizone.storagenode.storage.store_folder import StoreFolder
from trizone.storagenode.storage.write_batch import EMPTY, Applied


class PinnedState(Protocol):
    """A read transaction."""

    def id(self) -> int:
        """The id of the write transaction whose state it sees."""
        ...

    def abort(self) -> None:
        """End it."""
        ...


class Checkpoints:
    """The checkpoints of one store. Call its methods on the store's writer thread, unless they say otherwise.

    They raise StoreFull for a lack of space or descriptors, which harms nothing, and StoreBroken otherwise.
    """

    def __init__(
        self,
        disk: Disk,
        folder: StoreFolder,
        page_bytes: int,
        newest: int,
        pin: Callable[[], PinnedState],
        tables: TableFiles,
    ) -> None:
        """`pin` begins a read transaction on the newest state."""
        self.newest = newest
        """The id of the last transaction. The environment keeps it current."""
        self.recorded = 0
        """The id of the transaction whose record is durable, or 0."""
        self.taken = 0
        self.base_position = 0
        """The log position of the checkpoint to which a start would return at least, or 0.

        For a live copy that is the former generation's until this one is settled, although it is chosen just before.
        """
        self.is_settled = True
        """False while a former generation is still in the replica's folder."""
        self.is_wanted = False
        """Set if the log waits for a newer checkpoint, until one begins."""
        self.has_loaded = False
        """Set by the store when it writes a block of a bulk load, until the next `write_back_load`."""
        self.delays_resize = False
        """Set by the environment while it puts off growing its memory map, which ends the pin and so needs a sync."""
        self._disk, self._folder, self._page_bytes = disk, folder, page_bytes
        self._begin_pin, self._tables = pin, tables
        self._settle: Callable[[Applied], None] | None = None
        self._applied = EMPTY  # by the last checkpoint that has begun
        # Protects every record that the disk may hold, so it is never newer than one. None if the disk can hold none.
        self._pin: PinnedState | None = None
        self._next: PinnedState | None = None  # of the checkpoint that is being taken
        self._has_lost_pin = False  # the disk may hold a record that no pin protects, so nothing may be written
        self._lock = threading.RLock()  # for both pins and the record; a long sync runs without it
        self._naming = threading.RLock()  # keeps a second sync of the names from overlapping a rename
        # The kernel reports a failed write to one descriptor only, so no sync may overtake a write-back.
        self._sending_turn = threading.Lock()
        self._freed: dict[int, int] = {}  # by pinned transaction: the pages that were freed since
        self._counted_to = 0  # the last transaction that `_freed` includes
        self._synced_bytes = 0  # the file's size at its last sync
        self._suspensions = 0
        self._names_are_durable = self._write_has_failed = False
        self._failure: StoreBroken | None = None

    @property
    def is_current(self) -> bool:
        """Whether a power cut would lose nothing."""
        return self.recorded >= self.newest

    @property
    def is_pinning(self) -> bool:
        """Whether writes keep old pages from being reused, or must wait for a repair."""
        return self._pin is not None or self._next is not None or self._has_lost_pin

    @property
    def is_unsaved(self) -> bool:
        """Whether another checkpoint would save more, or settle a new generation."""
        return not (self.is_current and self.is_settled)

    @property
    def pins_old_state(self) -> bool:
        """Whether another checkpoint would free pages, and is needed before the map can grow."""
        return self.is_pinning and not self.is_current

    @property
    def has_failed(self) -> bool:
        """Whether a sync has failed, so that no later checkpoint of this file can succeed."""
        return self._failure is not None

    @property
    def may_begin(self) -> bool:
        """Whether checkpoints are not `suspended`."""
        return not self._suspensions

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Have the node begin no other checkpoint during the block. One would cancel a running sync."""
        self._suspensions += 1
        try:
            yield
        finally:
            self._suspensions -= 1

    def resume(self) -> None:
        """Protect or replace the record of an earlier process, whose pin is gone. Call it before the first write."""
        with _errors():
            if not (found := read_record(self._disk, self._folder.path)):
                return
            if not self.newest:  # the record's file was deleted, and this one is new
                remove_record(self._disk, self._folder.path)
                return
        self._pin = self._begin_pin()
        if found != self._describe(self._pin):  # it is not of the newest state, and no other can be pinned
            self.begin()()
            return
        with _errors():
            # That process may have been killed before it synced the record, or its sync may have failed. After that,
            # only a new write reaches the disk.
            write_record(self._disk, self._folder.path, found)
        self.recorded = self._pin.id()

    def opened_at(self, position: int) -> None:
        """Note the log position of the state that `resume` has found."""
        self.base_position = position if self.recorded else 0

    def succeed(self, settle: Callable[[Applied], None], former: Checkpoints | None = None) -> None:
        """Ask for a new generation's next checkpoint, which counts only once `settle` has returned for it.

        Until then the base is that of the `former` generation, unless this one has been chosen already.
        """
        self.is_wanted, self.is_settled, self._settle = True, False, settle
        if former is not None and not self.recorded:
            self.base_position = former.base_position

    def begin(self, applied: Applied = EMPTY) -> Callable[[], None]:
        """Start a checkpoint of the newest state, which has `applied` at least so much of the log.

        Returns the rest of the work, which blocks, for any thread.
        """
        with self._lock:
            self._cancel_next()
            self.is_wanted, self._applied = False, applied
            self.pinned_bytes()  # updates the count, so that pages freed earlier are not charged to the new pin
            self._next = pin = self._begin_pin()
            try:
                record = self._describe(pin)
                self._tables.note(recorded_state(record))
            except BaseException:
                self._cancel_next()
                raise
            return partial(self._finish, pin, record, max(applied.position, self.base_position))

    def _finish(self, pin: PinnedState, record: bytes, base_position: int) -> None:
        """Sync the file, write the record and make `pin` the current one, unless the checkpoint was cancelled."""
        if self._next is not pin:
            return
        self._sync_file()
        self.sync_names()
        with self._lock:
            if self._next is not pin:  # closed or overtaken meanwhile
                return
            self._tables.save()
            self._next, self.recorded = None, 0
            # If the write fails, the disk may hold either record. The older pin protects both, so then it stays and the
            # new one ends. On success the older one ends. Without an older pin, the new one stays in both cases.
            previous = self._pin = self._pin or pin
            try:
                with self._remembering_failure():
                    is_retry, self._write_has_failed = self._write_has_failed, True
                    write_record(self._disk, self._folder.path, record)
                    if is_retry:  # the last attempt may have created the file, and not synced its name
                        self._disk.sync_directory(self._folder.path)
                    self._write_has_failed, self._pin = False, pin
                    self._tables.drop_former()
                    if self._settle is not None:
                        self._settle(self._applied)
                self.recorded, self.base_position, self.is_settled, self._settle = pin.id(), base_position, True, None
                self.taken += 1
            finally:
                if previous is not pin:
                    (previous if self._pin is pin else pin).abort()

    def write_back_load(self) -> None:
        """Send the file's unsynced pages to the disk gradually. It blocks, in any thread."""
        self.has_loaded = False
        with self._sending() as data:
            data.write_back(0, data.size())

    def write_back_commits(self) -> None:
        """Send the few unsynced pages of the last commits to the disk. It blocks, in any thread."""
        with self._sending() as data:
            data.write_back(0, data.size(), at_once=True)

    def _sync_file(self) -> None:
        with self._sending() as data:
            start, self._synced_bytes = self._synced_bytes, data.size()
            data.write_back(start, self._synced_bytes)
            data.sync()

    @contextmanager
    def _sending(self) -> Iterator[File]:
        """Open the file for a sync. Through its own descriptor, py-lmdb would hold up resizes and the closing."""
        with self._sending_turn, _errors(), closing(self._folder.open_data(self._disk.open)) as data:
            try:
                yield data
            except OSError as error:  # even for lack of space: the kernel may have dropped the pages, and says so once
                self.sync_failed(failure := StoreBroken(str(error)))
                raise failure from error

    def sync_failed(self, error: Exception) -> None:
        """Note that a sync of the file has failed, from any thread. No later one counts."""
        self._failure = StoreBroken(str(error))

    def sync_names(self) -> None:
        """Make the names of the synced file and its folder durable, from any thread. Fails if any sync has failed."""
        if self._failure is not None:
            raise self._failure
        with self._naming:
            if not self._names_are_durable:
                with self._remembering_failure():
                    self._disk.sync_directory(self._folder.path)
                    self._disk.sync_directory(self._folder.path.rpartition("/")[0])
                self._names_are_durable = True

    def require_pin(self, pinned_ids: Callable[[], set[int]]) -> None:
        """Raise StoreBroken if a write could reuse the checkpoint's pages.

        `pinned_ids` returns the transactions that LMDB knows to be read. It keeps them in its lock file, which may be
        damaged.
        """
        if self.is_pinning and self._lock.acquire(blocking=False):  # else the pins are changing
            try:
                pins = {pin.id() for pin in (self._pin, self._next) if pin is not None}
                self._has_lost_pin |= not pins <= pinned_ids()
            finally:
                self._lock.release()
        if self._has_lost_pin:
            raise StoreBroken("LMDB's lock file no longer protects the store's checkpoint")

    @contextmanager
    def unpinned(self) -> Iterator[None]:
        """Release the pin around a block that ends all read transactions, as a resize does. It must write nothing.

        Only the newest state can be pinned again, so an older checkpoint is first replaced by a current one.
        """
        with self._lock:
            self.delays_resize = False
            if self._pin is not None and not self.is_current:
                self.begin(self._applied)()
            self._cancel_next()
            if self._pin is None:
                yield
                return
            self._release()
            self._has_lost_pin = True
            yield
            self._pin = self._begin_pin()
            self._has_lost_pin = False

    def pinned_bytes(self) -> int:
        """Return the size of the pages that writes have freed, and that only checkpoints keep from being reused."""
        if self._lock.acquire(blocking=False):  # else the record is just being written, and the last count serves
            try:
                self._count_freed([pin.id() for pin in (self._pin, self._next) if pin is not None])
            finally:
                self._lock.release()
        return max(self._freed.values(), default=0) * self._page_bytes

    def _count_freed(self, pinned: list[int]) -> None:
        freed = 0
        if pinned and (after := max(self._counted_to, min(pinned))) < self.newest:
            with _errors(), closing(self._folder.open_data(self._disk.open)) as data:
                freed = freed_pages(data.read_at, decode_meta(read_meta(data, self._page_bytes, self.newest)), after)
        self._counted_to = self.newest
        self._freed = {each: self._freed.get(each, 0) + freed for each in pinned}

    def close(self) -> None:
        """End the pins. The record stays valid, since nothing is written any more."""
        with self._lock:
            self._begin_pin, self._settle = _refuse_pin, None  # or cycles would keep the environment in memory
            self._cancel_next()
            self._release()

    def _describe(self, pin: PinnedState) -> bytes:
        with _errors(), closing(self._folder.open_data(self._disk.open)) as data:
            return describe(data, read_meta(data, self._page_bytes, pin.id()))

    def _cancel_next(self) -> None:
        pin, self._next = self._next, None
        if pin is not None:
            pin.abort()

    def _release(self) -> None:
        pin, self._pin = self._pin, None
        if pin is not None:
            pin.abort()

    @contextmanager
    def _remembering_failure(self) -> Iterator[None]:
        """Translate the block's errors, and keep a StoreBroken so that all later syncs fail too.

        A record whose sync has failed may differ on the disk from what the next process reads.
        """
        try:
            with _errors():
                yield
        except StoreBroken as error:
            self._failure = error
            raise


@contextmanager
def _errors() -> Iterator[None]:
    try:
        yield
    except PageFault as fault:
        raise StoreBroken(str(fault)) from fault
    except OSError as error:
        may_pass = is_out_of_space(error) or error.errno in (errno.EMFILE, errno.ENFILE)
        raise (StoreFull if may_pass else StoreBroken)(str(error)) from error


def _refuse_pin() -> PinnedState:
    raise StoreBroken("the store was closed")
