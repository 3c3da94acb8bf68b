"""Names and moves the folders in which the generations of a node's stores lie. Calls block, and raise OSError.

A *generation* is a folder with an LMDB environment and the record of its checkpoint. It passes through these places:

    partitions.staged/P-R-SERIAL                  is being built, or serves without a checkpoint; a start deletes it
    partitions.next/P-R-POSITION-EPOCH-SERIAL     is *chosen*; a start adopts it if the log continues that entry
    partitions/P-R                                is *settled*

The first rename follows a durable checkpoint, and alone decides which generation a start uses. Settling only tidies up:
it moves the former generation to `partitions.staged` and the chosen one into its place, and a start repeats it.
Between those two renames `partitions/P-R` does not exist, and the chosen folder is the replica's only store. Until both
are durable, the log must not be released beyond the entry in the name.
"""

import errno
import logging
import re
import threading
from collections.abc import Callable
from contextlib import suppress
from itertools import count
from operator import attrgetter
from typing import NamedTuple

from trizone.cluster.runtime.disk import Disk
from trizone.storagenode.storage.checkpoints.record import fits_record
from trizone.storagenode.storage.store_folder import StoreFolder
from trizone.storagenode.storage.trash import Trash
from trizone.storagenode.storage.write_batch import Applied

type Ids = tuple[int, int]
"""The ids of a partition and of its replica on this node."""
type Judge = Callable[[Choice], bool]

_log = logging.getLogger(__name__)


class Choice(NamedTuple):
    """The name of a chosen generation: the last log entry that its checkpoint has applied, and its turn."""

    partition: int
    replica: int
    position: int
    epoch: int
    serial: int

    @property
    def ids(self) -> Ids:
        """The replica that it belongs to."""
        return self.partition, self.replica


class Generations:
    """The folders under `directory` and beside it. Any thread may call its methods."""

    def __init__(self, disk: Disk, directory: str) -> None:
        self._disk = disk
        self._directory, self._next, self._staging = directory, f"{directory}.next", f"{directory}.staged"
        self._serials = count(1)
        self._successors: list[tuple[Ids, StoreFolder]] = []  # not settled yet, in the order in which they took over
        self._unused: list[StoreFolder] = []
        self._undeletable: set[str] = set()  # the paths that have been logged
        self._lock = threading.RLock()  # held across syncs, so the event loop must not take it
        self._places_are_durable = False

    def settled_path(self, ids: Ids) -> str:
        """Return the replica's own folder."""
        return f"{self._directory}/{_name(*ids)}"

    def current_path(self, ids: Ids) -> str:
        """Return the folder that a start would use."""
        return folder.path if (folder := self._last_chosen(ids)) else self.settled_path(ids)

    def has_successor(self, ids: Ids) -> bool:
        """Return whether a generation has taken over that is not settled yet. It does not block."""
        return bool(self._successors_of(ids))

    def choices(self) -> list[Choice]:
        """Return the chosen generations on the disk, the latest first."""
        choices = map(Choice._make, self._numbered(self._next, len(Choice._fields)))
        return sorted(choices, key=attrgetter("serial"), reverse=True)

    def settled(self) -> list[Ids]:
        """Return the replicas that have a folder of their own."""
        return [(partition, replica) for partition, replica in self._numbered(self._directory, 2)]

    def _numbered(self, place: str, numbers: int) -> list[list[int]]:
        """Parse the names in a folder that consist of so many numbers. Others, such as `.DS_Store`, are left alone."""
        names = self._disk.list(place) if self._disk.exists(place) else []
        ours = filter(re.compile("-".join(["[0-9a-f]{16}"] * numbers)).fullmatch, names)
        return [[int(part, 16) for part in name.split("-")] for name in ours]

    # --- the steps of one generation ---

    def stage(self, ids: Ids) -> str:
        """Create an empty folder for a new generation, and return its path."""
        for place in (self._directory, self._next):  # now, so that a full disk does not hold up the choice
            self._disk.make_directory(place)
        self._disk.make_directory(path := self._staged_path(ids))
        return path

    def succeed(self, ids: Ids, folder: StoreFolder) -> None:
        """Note that this generation takes over from the replica's earlier ones. It does not block."""
        if (ids, folder) not in self._successors:
            self._successors.append((ids, folder))

    def choose(self, ids: Ids, folder: StoreFolder, applied: Applied) -> None:
        """Have every later start prefer this generation, whose durable checkpoint has `applied` so much."""
        with self._lock:
            if not self._places_are_durable:
                self._disk.sync_directory(self._directory.rpartition("/")[0])
                self._places_are_durable = True
            if self._is_staged(folder) and folder not in self._unused:
                name = _name(*ids, applied.position, applied.epoch, next(self._serials))
                folder.rename(self._disk, f"{self._next}/{name}")
            self._disk.sync_directory(self._next)

    def settle(self, ids: Ids, folder: StoreFolder) -> None:
        """Durably move a successor whose choice is durable into the replica's own folder. It may be repeated.

        The generations before it must be closed, and become unused.
        """
        with self._lock:
            successors, path = self._successors_of(ids), self.settled_path(ids)
            if folder not in successors:  # its replica was dropped
                return
            for earlier in successors[: successors.index(folder)]:
                if earlier.path != path:
                    self._put_aside(ids, earlier)
                self._successors.remove((ids, earlier))
            if folder.path != path:
                if self._disk.exists(path):
                    self._put_aside(ids, StoreFolder(path))
                folder.rename(self._disk, path)
            self._disk.sync_directory(self._directory)
            self._disk.sync_directory(self._next)
            self._successors.remove((ids, folder))

    def abandon(self, folder: StoreFolder) -> None:
        """Delete a closed generation that has not taken over, and undo its choice. After an error it becomes unused."""
        try:
            if not self._is_staged(folder):
                self._withdraw(folder)
            self._disk.remove_tree(folder.path)
        except OSError:
            self._unused.append(folder)

    # --- closed stores ---

    def fall_back(self, ids: Ids) -> None:
        """Leave a replica with only the generation that a start would use, in its own folder."""
        with self._lock:
            if (folder := self._last_chosen(ids)) is not None:
                self._disk.sync_directory(self._next)
                self.settle(ids, folder)
            self.abandon_successors(ids)

    def abandon_successors(self, ids: Ids) -> None:
        """Let all generations outside the replica's own folder become unused. Without any, it does not block."""
        if self.has_successor(ids):
            with self._lock:
                for folder in self._successors_of(ids):
                    if folder.path != self.settled_path(ids):
                        self._unused.append(folder)
                    self._successors.remove((ids, folder))

    def clear_staged(self) -> None:
        """Delete the generations that an earlier process has left unchosen, or put aside."""
        self._successors, self._unused = [], []
        if self._disk.exists(self._staging):
            if self._disk.list(self._staging):  # that process may have been killed before it synced its renames
                for place in filter(self._disk.exists, (self._directory, self._next)):
                    self._disk.sync_directory(place)
            try:
                self._disk.remove_tree(self._staging)
            except PermissionError:  # `delete_unused` reports it
                names = self._numbered(self._staging, 3)
                self._unused = [StoreFolder(f"{self._staging}/{_name(*numbers)}") for numbers in names]

    def adopt(self, is_continued: Judge, is_needed: Judge, trash: Trash) -> None:
        """Settle the last generation of each replica that an earlier process has chosen, and that its log continues.

        The others are deleted. They go to the trash if their replica has no other store.

        The former generation is deleted only if the new one fits the record of its checkpoint. Otherwise one of the two
        goes to the trash: the new one, unless it `is_needed` because the log may no longer continue the former one.
        """
        adopted: set[Ids] = set()
        for choice in self.choices():
            ids, folder = choice.ids, StoreFolder(f"{self._next}/{_name(*choice)}")
            self._disk.make_directory(self._staging)
            has_former = self._disk.exists(self.settled_path(ids))
            if ids in adopted or not is_continued(choice):
                _log.info("partition %d does not use the new store in %s, which was not in force", ids[0], folder.path)
                if has_former:
                    self._unused.append(folder)
                else:
                    trash.put(folder.path)
                continue
            if has_former and not self._is_intact(folder):
                if not is_needed(choice):
                    _log.warning("partition %d keeps its former store, since %s is damaged", ids[0], folder.path)
                    trash.put(folder.path)
                    continue
                _log.warning("the former store of partition %d goes to the trash: its new one is damaged", ids[0])
                trash.put(self.settled_path(ids))
            _log.info("partition %d goes on with its new store, from position %d", ids[0], choice.position)
            adopted.add(ids)
            self.succeed(ids, folder)
            self.fall_back(ids)
        self.delete_unused()

    def _is_intact(self, folder: StoreFolder) -> bool:
        try:
            return fits_record(self._disk, folder.path)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            return False

    # --- unused generations ---

    @property
    def has_unused(self) -> bool:
        """Whether a generation waits for `delete_unused`. It does not block."""
        return bool(self._unused)

    def delete_unused(self) -> None:
        """Delete the generations that nothing needs any more. One thread at a time may call it."""
        for folder in self._unused.copy():
            self._withdraw(folder)
            try:
                with suppress(FileNotFoundError):
                    self._disk.remove_tree(folder.path)
                self._unused.remove(folder)
            except PermissionError as error:  # it holds an operator's files
                if folder.path not in self._undeletable:
                    self._undeletable.add(folder.path)
                    _log.warning("the former store %s must be deleted by hand (%s)", folder.path, error)

    def _withdraw(self, folder: StoreFolder) -> None:
        """Make a folder durably staged, so that no power cut leaves half of it where a start would use it."""
        with self._lock:
            if not self._is_staged(folder):
                folder.rename(self._disk, self._staged_path((0, 0)))
            self._disk.sync_directory(self._next)
            self._disk.sync_directory(self._directory)

    def _put_aside(self, ids: Ids, folder: StoreFolder) -> None:
        if not self._is_staged(folder):
            folder.rename(self._disk, self._staged_path(ids))
        self._unused.append(folder)

    def _successors_of(self, ids: Ids) -> list[StoreFolder]:
        return [folder for owner, folder in self._successors.copy() if owner == ids]

    def _last_chosen(self, ids: Ids) -> StoreFolder | None:
        return next((each for each in reversed(self._successors_of(ids)) if not self._is_staged(each)), None)

    def _is_staged(self, folder: StoreFolder) -> bool:
        return folder.path.startswith(f"{self._staging}/")

    def _staged_path(self, ids: Ids) -> str:
        paths = (f"{self._staging}/{_name(*ids, serial)}" for serial in self._serials)
        return next(path for path in paths if not self._disk.exists(path))


def _name(*numbers: int) -> str:
    return "-".join(f"{number:016x}" for number in numbers)
