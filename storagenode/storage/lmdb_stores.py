"""The folders of a node's stores: where each replica's LMDB environment lies, and the trash for dropped ones.

A new store *begins* in memory and gets its folder only later; a file lists such stores, so that a restart can check
them against the log. A replacement is a new *generation* (`generations.py`).
"""

import errno
from collections.abc import Callable
from contextlib import closing

from trizone.cluster.lmdb.lock import allocate_lock_file
from trizone.cluster.lmdb.meta import DATA_FILE, PageFault
from trizone.cluster.lmdb.structure import structural_damage
from trizone.cluster.runtime.disk import Disk
from trizone.migration.node_folder import remove_half_restored
from trizone.storagenode.core.store_errors import PagesAltered, StoreBroken, is_out_of_space
from trizone.storagenode.storage.begun_stores import BegunStores
from trizone.storagenode.storage.checkpoints.record import (
    CheckpointKind,
    kind_of,
    last_applied,
    read_record,
    remove_record,
    roll_back,
    uncache_store,
)
from trizone.storagenode.storage.generations import Generations, Judge
from trizone.storagenode.storage.integrity.checked_file import UnreadablePage, matches_saved_table
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.trash import Trash


class LmdbStores:
    """The environments of a node, one folder each under `directory`. Calls that use the disk raise OSError.

    Only `custody.py` may call the methods that destroy or roll back a state.
    """

    def __init__(
        self, disk: Disk, directory: str, trash: str, wall: Callable[[], float], *, syncs: bool = True
    ) -> None:
        """`disk` must be the real one (`LocalDisk`), since LMDB bypasses it. `wall`: the wall clock."""
        self.large = LargeStores()
        """The node sets it before it opens any store."""
        self._disk = disk
        self._directory = directory
        self._syncs = syncs
        self._generations = Generations(disk, directory)
        self._trash = Trash(disk, trash, wall)
        self._forgotten = Trash(disk, f"{trash.rpartition('/')[0]}/forgotten", wall)  # it is never emptied
        self._begun = BegunStores(disk, f"{directory}.begun")

    def open(self, partition: int, replica: int) -> LmdbStore:
        """The store of a replica, empty if there was none. Raises StoreBroken, StoreFull."""
        path = self._path(partition, replica)
        if not self._disk.exists(path):
            # Created with the first replica, after the data folder's owner has been checked.
            self._disk.make_directory(path)
            self._disk.sync_directory(self._directory)
        return self._open(partition, replica)

    def _open(self, partition: int, replica: int, *, ignores_table: bool = False) -> LmdbStore:
        """Open the store in a replica's own folder. One that has applied anything has a checkpoint afterwards."""
        allocate_lock_file(self._disk, path := self._path(partition, replica))
        store = LmdbStore(
            path, partition, replica, syncs=self._syncs, disk=self._disk, large=self.large, ignores_table=ignores_table
        )
        try:
            self._disk.sync_directory(path)
            assert store.checkpoints is not None
            if store.applied().position and not store.checkpoints.base_position:
                store.checkpoints.begin(store.applied())()
        except BaseException:
            store.close()
            raise
        return store

    def begin(self, partition: int, replica: int) -> LmdbStore:
        """An empty store in memory, for a new replica whose first log record is durable. Waits for no sync."""
        self._begun.add(partition, replica)
        path = self._path(partition, replica)
        return LmdbStore(path, partition, replica, later_on=self._disk, syncs=self._syncs, large=self.large)

    def stand_in(self, partition: int, replica: int) -> LmdbStore:
        """An empty store that stays in memory, and leaves the replica's folder alone."""
        store = LmdbStore(self._path(partition, replica), partition, replica, later_on=self._disk, large=self.large)
        store.is_stand_in = True
        return store

    def reopen(
        self, partition: int, replica: int, *, trusts_cache: bool = False, ignores_table: bool = False
    ) -> LmdbStore:
        """Return a closed store to its checkpoint, check its pages, by default as the disk has them, and open it.

        A generation that was not chosen gives way to the former one. Without a page table, or if it `ignores_table`,
        only the pages' structure is checked. Raises PagesAltered if they differ from the table, and other StoreErrors.
        """
        self._generations.fall_back((partition, replica))
        if not self._disk.exists(f"{(path := self._path(partition, replica))}/{DATA_FILE}"):
            raise StoreBroken("its file is missing")
        if not trusts_cache:
            uncache_store(self._disk, path)
        roll_back(self._disk, path)  # without a valid record, the newest state may still prove intact
        is_checked = not ignores_table and self.matches_table(partition, replica)
        if not is_checked and (damage := self.structural_damage(partition, replica)):
            raise StoreBroken(damage)
        return self._open(partition, replica, ignores_table=ignores_table)

    def has_begun(self, partition: int, replica: int) -> bool:
        """Whether the replica's store began in memory, in this run or an earlier one, and was not retired since."""
        return (partition, replica) in self._begun.slots

    def exists(self, partition: int, replica: int) -> bool:
        """Whether the replica has a store on the disk."""
        return self._generations.has_successor((partition, replica)) or self._disk.exists(
            self._path(partition, replica)
        )

    def existing(self) -> list[tuple[int, int]]:
        """(partition, replica) of every store that is there, or has begun."""
        chosen = (choice.ids for choice in self._generations.choices())
        return sorted({*self._begun.slots, *chosen, *self._generations.settled()})

    def stage(self, partition: int, replica: int) -> LmdbGeneration:
        """Begin a new generation, outside the replica's folder, which may be missing, or be dropped meanwhile."""

        def open_store(path: str, copied: bool) -> LmdbStore:
            return LmdbStore(
                path, partition, replica, copied=copied, syncs=self._syncs, disk=self._disk, large=self.large
            )

        return LmdbGeneration(self._disk, self._generations, (partition, replica), open_store)

    def adopt(self, is_continued: Judge, is_needed: Judge = lambda _: True) -> None:
        """Settle the generations that an earlier process has chosen, if the log continues them."""
        self._generations.adopt(is_continued, is_needed, self._trash)

    @property
    def has_unused(self) -> bool:
        """Whether a former generation waits for its deletion; from memory."""
        return self._generations.has_unused

    def delete_unused(self) -> None:
        """Delete the former generations."""
        self._generations.delete_unused()

    def folder_of(self, partition: int, replica: int) -> str:
        """The replica's own folder, which holds its store once that is settled."""
        return self._path(partition, replica)

    def file_bytes(self, partition: int, replica: int) -> int:
        """The size of a store's file, or 0 if that cannot be opened."""
        try:
            with closing(self._disk.open(f"{self._path(partition, replica)}/{DATA_FILE}")) as file:
                return file.size()
        except OSError:
            return 0

    def matches_table(self, partition: int, replica: int) -> bool:
        """Compare a closed store's pages with its page table; False if it has none. Raises StoreBroken."""
        try:
            return matches_saved_table(self._disk, self._path(partition, replica))
        except UnreadablePage as fault:
            raise StoreBroken(str(fault)) from fault
        except PageFault as fault:
            raise PagesAltered(str(fault)) from fault

    def structural_damage(self, partition: int, replica: int) -> str:
        """The first fault in a closed store's pages, which could crash the process; or empty."""
        return structural_damage(self._path(partition, replica))

    def last_applied(self, partition: int, replica: int) -> tuple[int, int]:
        """The epoch and position of the last entry that a rollback of a closed store would undo; (0, 0) if unknown."""
        return last_applied(self._disk, self._path(partition, replica), (partition, replica))

    def roll_back(self, partition: int, replica: int) -> bool:
        """Return a closed store to its checkpoint; False if it has none, or the disk cannot read it."""
        try:
            return roll_back(self._disk, self._path(partition, replica))
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            return False

    def checkpoint_kind(self, partition: int, replica: int) -> CheckpointKind:
        """What the record of a closed store's checkpoint says."""
        try:
            return kind_of(read_record(self._disk, self._generations.current_path((partition, replica))))
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            return CheckpointKind.DAMAGED

    def forget_checkpoint(self, partition: int, replica: int) -> None:
        """Durably remove the checkpoint of a closed store."""
        remove_record(self._disk, self._path(partition, replica))

    def clear_staged(self) -> None:
        """Delete the generations that an earlier process has left unchosen."""
        self._generations.clear_staged()
        remove_half_restored(self._disk, (self._path(*ids) for ids in self.existing()))

    def retire(self, partition: int, replica: int) -> None:
        """Move a closed store, if there is one, to the trash. Delete it if the disk has no space even for that."""
        self._begun.remove(partition, replica)
        self._generations.abandon_successors((partition, replica))
        path = self._path(partition, replica)
        if not self._disk.exists(path):
            return
        try:
            self._trash.put(path)
        except OSError as error:
            if not is_out_of_space(error):
                raise
            self.discard(partition, replica)
        self._disk.sync_directory(self._directory)

    def move_out(self, partition: int, replica: int) -> None:
        """Move a closed store to the folder `forgotten`, for an operator."""
        self._begun.remove(partition, replica)
        self._forgotten.put(self._path(partition, replica))
        self._disk.sync_directory(self._directory)

    @property
    def trash_bytes(self) -> int:
        """The size of the trash; from memory."""
        return self._trash.size

    def empty_trash(self, needed: int = 0, *, by_age: bool = True) -> None:
        """Delete the trash's expired stores if `by_age`, and then the oldest ones until `needed` bytes are freed."""
        self._trash.empty(needed, by_age=by_age)

    def discard(self, partition: int, replica: int) -> None:
        """Throw a closed store away. It stays listed as begun, since the log must still hold its replica."""
        self._generations.abandon_successors((partition, replica))
        path = self._path(partition, replica)
        if self._disk.exists(path):
            self._disk.remove_tree(path)
            self._disk.sync_directory(self._directory)

    def _path(self, partition: int, replica: int) -> str:
        return self._generations.settled_path((partition, replica))
