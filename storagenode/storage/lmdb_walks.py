"""Runs the slices of the walks over one LMDB store. `row_sums.py` and `integrity/file_walk.py` say what they do."""

import os
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Final

from trizone.cluster.lmdb.meta import FileState, PageFault, newest_state
from trizone.cluster.system.page_cache import stop_readahead, thread_disk_reads
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys
from trizone.storagenode.storage.integrity.checked_reads import CheckedReading, Reading, Row
from trizone.storagenode.storage.integrity.file_walk import FileWalk, WalkStage
from trizone.storagenode.storage.integrity.own_rows import verify_own_rows
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.memory_environment import MemoryEnvironment
from trizone.storagenode.storage.row_form import Rows
from trizone.storagenode.storage.row_sums import ALL, KeyRange, RowCheck, RowWalk
from trizone.storagenode.storage.store_folder import StoreFolder

FILE_ORDER_BYTES_MIN: Final = 64 << 10
"""A smaller store has so few pages that it is walked by key."""


def new_walk(environment: Environment | MemoryEnvironment) -> RowWalk:
    """Return the kind of walk that suits a store which is written meanwhile."""
    if isinstance(environment, Environment) and environment.space().live >= FILE_ORDER_BYTES_MIN:
        return FileWalk(environment.table, environment.pages)
    return RowWalk()


@dataclass(frozen=True, slots=True)
class WalkReader:
    """Reads a store for a walk. Call its methods on the store's writer thread."""

    walk: RowWalk
    environment: Environment | MemoryEnvironment
    keys: ReplicaKeys
    plain_rows: Callable[[Rows], Rows]
    """Decrypts stored rows, and inflates them if the walk `inflates`."""

    def next_slice(self, rows: int, lock: threading.Lock) -> Callable[[], None]:
        """Return a function that checks the next slice of the store as it is now, in any thread and under the lock."""
        with _voiding_on_error(self.walk), ExitStack() as opened:
            work = self._prepare(rows, opened)
            self.walk.begin()
            return partial(_run_slice, self.walk, work, lock, opened.pop_all())

    def _prepare(self, rows: int, opened: ExitStack) -> Callable[[], None]:
        """Open the transaction or file that the slice reads, and return its work."""
        walk, environment = self.walk, self.environment
        if not isinstance(walk, FileWalk) or walk.stage is WalkStage.GAPS:
            gaps = walk.gaps(rows)
            found = opened.enter_context(closing(self._rows(gaps)))
            first = next(found, None)  # opens the read transaction now
            return partial(walk.take, found if first is None else chain((first,), found), rows, gaps[-1][1])
        assert isinstance(environment, Environment)
        file = opened.enter_context(closing(_StoreFile(environment.folder, environment.page_bytes, walk)))
        # The pin keeps a write during the slice from replacing a page while it is being read.
        transaction = next(opened.enter_context(closing(environment.scan(self._pin))))
        if walk.stage is WalkStage.SWEEP:
            return partial(walk.sweep, file.read, self._check, rows)
        return partial(walk.plan, file.state_after(transaction), file.read, rows)

    def _pin(self, reading: CheckedReading) -> Iterator[int]:
        """Yield the id of the transaction's state, which is kept until the generator is closed."""
        if self.walk.is_new:
            verify_own_rows(reading, self.keys)
        yield reading.transaction.id()

    def _rows(self, ranges: list[KeyRange]) -> Rows:
        """Yield the plain rows of some ranges, from one read transaction."""
        is_new, keys, plain_rows = self.walk.is_new, self.keys, self.plain_rows

        def read(reading: Reading) -> Rows:
            if is_new:
                verify_own_rows(reading, keys)
            for low, high in ranges:
                if low < high:
                    yield from plain_rows(_stored_rows(reading, low, high))

        return self.environment.scan(read)

    def _check(self, stored: Iterable[Row]) -> RowCheck:
        checked = RowCheck()
        checked.take(self.plain_rows(row for row in stored))
        return checked


def _run_slice(walk: RowWalk, work: Callable[[], None], lock: threading.Lock, opened: ExitStack) -> None:
    with lock, opened, _voiding_on_error(walk):
        if not walk.void:
            work()


@contextmanager
def _voiding_on_error(walk: RowWalk) -> Iterator[None]:
    try:
        yield
    except BaseException:
        walk.void = True  # it may have counted a part of the slice
        raise


def _stored_rows(reading: Reading, low: bytes, high: bytes) -> Rows:
    if isinstance(reading, CheckedReading) and not reading.is_proved:
        return _reachable_rows(reading, low, high)
    return reading.rows_between(low, high)


def _reachable_rows(reading: CheckedReading, low: bytes, high: bytes) -> Rows:
    """Yield the rows of a range, which must be in order and found by lookups. An unproved table does not show that."""
    find, last = reading.transaction.get, b""
    for row in reading.rows_between(low, ALL[1]):
        if row[0] <= last or find(row[0]) is None:
            raise StoreBroken("a damaged page hides rows, or has them out of order")
        if last >= high:  # that row may have been a leftover at the end of a page whose count is too high
            return
        if (last := row[0]) < high:
            yield row


class _StoreFile:
    """A store's file, open for one slice. What it cannot read is left to LMDB, which reports the cause."""

    def __init__(self, folder: StoreFolder, page_bytes: int, walk: FileWalk) -> None:
        self._page_bytes = page_bytes
        self._walk = walk
        self._descriptor = -1
        with suppress(OSError):
            self._descriptor = folder.open_data(lambda path: os.open(path, os.O_RDONLY | os.O_CLOEXEC))
            stop_readahead(self._descriptor)

    def read(self, pages: range) -> bytes:
        """Return some consecutive pages, or nothing."""
        return self._read_at(pages.start * self._page_bytes, len(pages) * self._page_bytes)

    def _read_at(self, offset: int, size: int) -> bytes:
        reads, data = thread_disk_reads(), b""
        with suppress(OSError):
            data = os.pread(self._descriptor, size, offset)
        self._walk.has_lacked_pages |= thread_disk_reads() != reads
        return data if len(data) == size else b""

    def state_after(self, transaction: int) -> FileState | None:
        """Return the newest state, or None if its meta pages do not describe that transaction.

        Call it on the writer's thread, since each write replaces one of those pages.
        """
        try:
            state = newest_state(self._read_at)
        except PageFault:
            return None
        return state if (state.transaction, state.page_bytes) == (transaction, self._page_bytes) else None

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    __del__ = close  # a cancelled task may never run its slice
