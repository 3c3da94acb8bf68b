"""Verifies all rows of a store in the background.

A *walk* (`RowWalk`) reads the rows in slices, in a worker thread, while the store is still written. It checks and
sums them, and `require_intact` then compares that sum with the store's own. A walk is `whole` once it has seen the last
row, and `void` if it cannot go on, as when the store was replaced. Transfers, repairs and the scrub use it.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Final

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.storagenode.core.store_errors import DAMAGE, ReadInterrupted, is_system_call_error
from trizone.storagenode.storage.integrity.verification import require_intact
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.paging.fetcher import PageFetcher
from trizone.storagenode.storage.row_sums import RowWalk
from trizone.storagenode.storage.store import StoreError

SLICE_ROWS: Final = 256
"""The rows of one slice, which takes under a millisecond."""
ROW_BYTES: Final = 1024
"""The cost of checking one row, in equivalent bytes read."""

COPIED_ROW_BYTES: Final = 512
"""The same where the rows were just written, and need not be read from the disk."""


class RowsDamaged(StoreError):  # noqa: N818
    """A store's rows are corrupt."""


async def steps(
    store: LmdbStore, executor: BlockingExecutor, pages: PageFetcher, begun: RowWalk | None = None
) -> AsyncIterator[RowWalk]:
    """Walk the rows, yielding the walk after each slice until it is complete or void. Raises StoreBroken.

    A yielded walk is current only until the next `await`.
    """
    walk = begun or store.begin_walk()
    while not walk.whole and not walk.void:
        walk.disk_reads += await pages.fetch(store, lambda probe: probe.expect_walk(walk, SLICE_ROWS))
        if not walk.void:
            await executor.run(store.walk_slice(walk, SLICE_ROWS))
        if not walk.void:
            walk.end()  # ends only this slice, by adding its result to the walk
        yield walk


async def require_whole(
    store: LmdbStore,
    executor: BlockingExecutor,
    pages: PageFetcher,
    pause: Callable[[int], Awaitable[None]],
    begun: RowWalk | None = None,
) -> None:
    """Verify all rows of a store. Raises RowsDamaged, or another StoreError if the check could not finish.

    `pause` receives the cost of each slice in bytes. `begun` is the walk to use, if not a new one.
    """
    done = 0
    with as_damaged_rows():
        walk = begun or store.begin_walk()
        async for _ in steps(store, executor, pages, walk):
            if walk.whole:
                require_intact(walk, store)
            work = walk.found.rows * COPIED_ROW_BYTES
            await pause(work - done)
            done = work
        if not walk.whole:
            raise ReadInterrupted("the store was replaced or has grown while it was verified")


@contextmanager
def as_damaged_rows() -> Iterator[None]:
    """Raise RowsDamaged for damage that the block finds. A failed system call proves none."""
    try:
        yield
    except DAMAGE as error:
        if is_system_call_error(error):
            raise
        raise RowsDamaged(str(error)) from error
