"""Verifies a whole store in short steps on its writer's thread, for copies that must not omit a row.

A damaged page can hide rows from a scan without any error. So backfills, exports and backups verify the store that they
read. A *walk* (`row_sums.py`) checks each row's checksum and adds up the rows' hashes, which must equal the *row sum*
that the store maintains. A walk is `whole` once it has reached the end, and `void` if it must start over.
"""

from typing import Final

from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.row_sums import RowWalk

STEP_ROWS: Final = 768
"""About three milliseconds."""


class Verification:
    """One check of a store. Call `step` until it returns True.

    Damage does not heal by itself, so a store that passes has hidden nothing from reads before the first step.
    Deflated items are verified by the checksum of their stored bytes. Reads and the scrub also inflate them.
    """

    def __init__(self, store: LmdbStore) -> None:
        self._store = store
        self._begin()

    def _begin(self) -> None:
        self.walk = self._store.begin_walk()
        self.walk.inflates = False

    def step(self, rows: int = STEP_ROWS) -> bool:
        """Check so many more rows, and return whether all have passed. Raises CorruptItem, StoreBroken."""
        if self.walk.void:  # the file has grown, or a verified compact copy has replaced it
            self._begin()
        walk = self.walk
        if not walk.whole:
            self._store.walk_slice(walk, rows)()  # it returns the work as a function, which runs here at once
            walk.end()  # ends the slice, not the walk
        if walk.whole:
            require_intact(walk, self._store)
        return walk.whole


def expect_step(verification: Verification | None, rows: int, probe: RowProbe) -> None:
    """Tell the probe which rows the next step will check. None stands for a verification that is about to begin."""
    probe.expect_walk(None if verification is None or verification.walk.void else verification.walk, rows)


def require_intact(walk: RowWalk, store: LmdbStore) -> None:
    """Judge a complete walk. Raises StoreBroken if any row may be wrong, and CorruptItem if only known ones are."""
    found = walk.found
    damaged = f"{found.damaged_rows} rows are damaged ({found.damaged[0]})" if found.damaged else ""
    if found.sum != store.row_sum():
        raise StoreBroken(f"{found.rows} rows are not those that were written" + (damaged and f", and {damaged}"))
    if damaged:
        raise CorruptItem(damaged)
