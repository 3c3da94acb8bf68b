"""The durable store of an auto-admin member: one synced transaction per flush. records.py defines the contents.

It holds the member's Raft log and the catalog. Three things guard it:

- The *sum* of all records' checksums is stored with each write, so that a missing or outdated record shows.
- The *ballast* is a file that reserves disk space, and gives it up when a write finds the disk full.
- `counts` keeps the numbers of flushes outside LMDB, to detect a store that has lost its last writes (attester.py).
"""

import errno
import fcntl
import os
from collections.abc import Callable
from functools import partial
from typing import Protocol

import lmdb

from trizone.autoadmin.consensus.records import (
    FEATURES,
    MEMBER,
    Damaged,
    StateWrite,
    StoredState,
    checksum_of,
    cleared,
    level_in,
    member_value,
    read,
    sum_of,
    writes,
)
from trizone.cluster.flush_counts import FlushCounts
from trizone.cluster.lmdb.lock import allocate_lock_file
from trizone.cluster.lmdb.meta import DATA_FILE
from trizone.cluster.lmdb.structure import structural_damage
from trizone.cluster.runtime.ballast import ADMIN_BALLAST_BYTES, Ballast
from trizone.cluster.runtime.disk import FULL_ERRORS
from trizone.cluster.runtime.local_disk import LocalDisk, UnsyncedDisk

MAP_BYTES = 1 << 30
STATE_FILE = f"state/{DATA_FILE}"


class StateError(Exception):
    """The state cannot be used: in use, damaged, or another cluster's. The text is one plain sentence."""


class StateStore(Protocol):
    """A member's durable store. All calls block."""

    counts: FlushCounts

    def load(self) -> StoredState:
        """Load the whole state. Raises StateError."""
        ...

    def write(self, write: StateWrite) -> None:
        """Make it durable, all or nothing. Raises OSError when it cannot; then nothing has changed."""
        ...

    def close(self) -> None:
        """Close the store."""
        ...


def lock_directory(directory: str) -> int:
    """Create and lock a member's data directory, and return the lock's descriptor. Raises StateError."""
    os.makedirs(directory, exist_ok=True)
    lock = os.open(f"{directory}/lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(lock)
        raise StateError(f"The data directory {directory} is in use by another auto-admin.") from None
    return lock


class LmdbState:
    """The state in an LMDB environment of its own, which one process holds at a time."""

    def __init__(self, directory: str, *, syncs: bool = True, disk: LocalDisk | None = None) -> None:
        """Open or make it, by default on a plain disk. Raises StateError when it is in use or damaged."""
        self._directory = directory
        self._syncs = syncs
        self._disk = (disk or LocalDisk()) if syncs else UnsyncedDisk()
        self._lock = lock_directory(directory)
        self._environment: lmdb.Environment | None = None
        self._ballast = Ballast(self._disk, directory, ADMIN_BALLAST_BYTES)
        self._sum: int | None = None  # None until the records are read, after each opening
        try:
            if damage := structural_damage(f"{directory}/state"):
                raise Damaged(damage)
            self._with_ballast(self._opened)
            self.counts = FlushCounts(self._disk if syncs else None, f"{directory}/state")
        except OSError as error:
            os.close(self._lock)
            raise StateError(f"The state in {directory} cannot be opened: {error.strerror}.") from error
        except (lmdb.Error, Damaged) as error:
            os.close(self._lock)
            raise damaged(directory, error) from error
        self._disk.sync_directory(directory)

    def _opened(self) -> lmdb.Environment:
        if self._environment is not None:
            return self._environment
        path = f"{self._directory}/state"
        os.makedirs(path, exist_ok=True)
        allocate_lock_file(self._disk, path)
        try:
            self._environment = lmdb.open(path, map_size=MAP_BYTES, sync=self._syncs, lib_version=1)
        except lmdb.DiskError as error:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC)) from error
        return self._environment

    def _with_ballast(self, work: Callable[[], object]) -> None:
        """Run `work`, retrying with the ballast's space if the disk is full. Refill the ballast once there is room."""

        def attempt() -> None:
            try:
                work()
            except (OSError, lmdb.Error) as error:
                if _lacks_space(error):
                    self._close_environment()
                raise

        self._ballast.run(attempt, _lacks_space)
        if self._ballast.held < ADMIN_BALLAST_BYTES and self._disk.free(self._directory) > 4 * ADMIN_BALLAST_BYTES:
            self._ballast.fill()

    def saved_level(self) -> int:
        """Return the feature level of the saved catalog, or 0, without loading it. Raises StateError."""
        try:
            with self._opened().begin() as transaction:
                return level_in(transaction.get(FEATURES))
        except (lmdb.Error, Damaged) as error:
            raise damaged(self._directory, error) from error

    def load(self) -> StoredState:
        """Load the whole state. Raises StateError if a record is damaged."""
        try:
            with self._opened().begin() as transaction:
                found = _records(transaction)
            self._sum = sum_of(found)
            return read(found)
        except (lmdb.Error, Damaged) as error:
            raise damaged(self._directory, error) from error

    def write(self, write: StateWrite) -> None:
        """Write it in one transaction, which is on the disk when this returns. Raises OSError."""
        try:
            self._with_ballast(partial(self._commit, write))
        except (lmdb.Error, Damaged) as error:
            # After a failed write of its meta page, LMDB refuses every transaction until it is opened again.
            self._close_environment()
            raise OSError(f"the state in {self._directory} cannot be written: {error}") from error

    def _commit(self, write: StateWrite) -> None:
        with self._opened().begin(write=True) as transaction:
            # LMDB takes the id from its lock file, which must agree with the data file. If it does not, `write` closes
            # the environment, and the next opening renews the lock file.
            if transaction.id() != self._opened().info()["last_txnid"] + 1:
                raise Damaged("LMDB's lock file names another transaction")
            total = _verified_sum(_records(transaction)) if self._sum is None else self._sum
            for first, end in cleared(write):
                total -= _clear(transaction, first, end)
            for key, value in writes(write):
                before = transaction.pop(key) if value is None else transaction.replace(key, value)
                total += checksum_of(value) - checksum_of(before)
            transaction.put(MEMBER, member_value(write.member, total))
        self._sum = total

    def replace_file(self, rewrite: Callable[[str], None]) -> None:
        """Have `rewrite` replace the closed LMDB file by one with the same content. Raises OSError."""
        self._close_environment()
        rewrite(f"{self._directory}/{STATE_FILE}")

    def close(self) -> None:
        """Close the environment and let another process have it."""
        self._close_environment()
        self.counts.close()
        os.close(self._lock)

    def _close_environment(self) -> None:
        environment, self._environment, self._sum = self._environment, None, None
        if environment is not None:
            environment.close()


def _records(transaction: lmdb.Transaction) -> list[tuple[bytes, bytes]]:
    return [(bytes(key), bytes(value)) for key, value in transaction.cursor()]


def _verified_sum(records: list[tuple[bytes, bytes]]) -> int:
    """Check the records and return their sum. Without the check, a new sum would hide any damage. Raises Damaged."""
    read(records)
    return sum_of(records)


def _clear(transaction: lmdb.Transaction, first: bytes, end: bytes) -> int:
    """Delete a range of records, and return their sum."""
    cursor, total = transaction.cursor(), 0
    if cursor.set_range(first):
        while cursor.key() and bytes(cursor.key()) < end:  # after the last key of all it is empty
            total += checksum_of(bytes(cursor.value()))
            cursor.delete()
    return total


CONTRADICTED = (
    "The other members have gone on without changes that this one has committed: stop all members, move the folder "
    "state of each away, and start them again; they then take the newest catalog that the storage nodes hold."
)
"""The error with which member.py stops when the group lacks changes that this member has committed.

All members must be reset: the one that lost those changes stops too, and the third alone has no majority.
"""


def damaged(directory: str, reason: object) -> StateError:
    """The error for a state that must not be used, with its remedy."""
    return StateError(
        f"The state in {directory} is damaged ({reason}): move the folder {directory}/state away; this auto-admin then "
        "rejoins the other members or, if there are none, takes the newest catalog that the storage nodes hold."
    )


class MemoryState:
    """An in-memory state store, for clusters without persistence and for tests."""

    def __init__(self) -> None:
        self.counts = FlushCounts()
        self._records: dict[bytes, bytes] = {}

    def load(self) -> StoredState:
        """Load the whole state."""
        return read(sorted(self._records.items()))

    def write(self, write: StateWrite) -> None:
        """Apply the write in memory."""
        records = dict(self._records)
        for first, end in cleared(write):
            for key in [key for key in records if first <= key < end]:
                del records[key]
        for key, value in writes(write):
            if value is None:
                records.pop(key, None)
            else:
                records[key] = value
        records[MEMBER] = member_value(write.member, None)
        self._records = records

    def close(self) -> None:
        """There is nothing to close."""


def _lacks_space(error: Exception) -> bool:
    code = error.errno if isinstance(error, OSError) else getattr(error, "code", 0)
    return code in FULL_ERRORS or "SHORT_WRITE" in str(error)
