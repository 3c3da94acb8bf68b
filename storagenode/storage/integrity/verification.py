"""Judges a store by a complete *walk* (`row_sums.py`), which checks each row's checksum and adds up the rows' hashes.

Their sum must equal the *row sum* that the store maintains.
"""

from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.row_sums import RowWalk


def require_intact(walk: RowWalk, store: LmdbStore) -> None:
    """Judge a complete walk. Raises StoreBroken if any row may be wrong, and CorruptItem if only known ones are."""
    found = walk.found
    damaged = f"{found.damaged_rows} rows are damaged ({found.damaged[0]})" if found.damaged else ""
    if found.sum != store.row_sum():
        raise StoreBroken(f"{found.rows} rows are not those that were written" + (damaged and f", and {damaged}"))
    if damaged:
        raise CorruptItem(damaged)
