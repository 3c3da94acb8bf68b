"""Chooses the cut that halves a partition's bytes.

A row key begins with `HASH_SIZE` bytes of its partition key's hash, and the items that share them form an *item
collection*. So a cut at a bare hash keeps collections whole, while one at a full row key may divide one, which is
allowed only with `inside_collections`. A cut's *imbalance* is its distance from the middle, as a share of all bytes.

The leader (`coordinator.py`) calls `step` until it returns True, and then reads `cut`.
"""

from contextlib import closing
from typing import Final

from trizone.cluster.key_range import KeyRange
from trizone.dynamo import codec
from trizone.dynamo.keys import HASH_SIZE, next_key
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.paging.probe import RowProbe

IMBALANCE_MAX: Final = 0.2
"""A cut between item collections is preferred while it misses the middle by at most this share of the bytes."""
STEP_ROWS: Final = 384
STEP_BYTES: Final = 1 << 20


class CutSearch:
    """Scans the items in steps, up to the first collection that starts behind the middle."""

    def __init__(self, store: LmdbStore, keys: KeyRange, *, inside_collections: bool) -> None:
        self._store = store
        self._keys = keys
        self._inside_collections = inside_collections
        self._total = max(store.applied().size, 1)
        self._passed = 0  # the bytes of the items read so far
        self._last = b""  # the key of the last item read; empty before the first
        self._between_items = self._between_collections = (float("inf"), b"")  # the best (imbalance, cut)

    def expect_step(self, probe: RowProbe) -> None:
        """Tell the probe which rows the next step will read."""
        probe.expect_items(self._last, STEP_ROWS, 2 * STEP_BYTES)

    def step(self) -> bool:
        """Read some more items. Returns whether the search is over. Raises CorruptItem, StoreBroken."""
        until = self._passed + STEP_BYTES
        with closing(self._store.scan(next_key(self._last) if self._last else b"", b"")) as items:
            for count, (key, stored) in enumerate(items):
                if count >= STEP_ROWS or self._passed >= until:
                    return False
                if self._last and self._consider(key):
                    break
                codec.verify(key, stored)
                self._last = key
                self._passed += codec.size_of(stored)
        return True

    def _consider(self, key: bytes) -> bool:
        """Rate the cut before this item. Returns whether no later cut can be chosen."""
        offset = self._passed / self._total - 0.5
        self._between_items = min(self._between_items, (abs(offset), key))
        if key[:HASH_SIZE] == self._last[:HASH_SIZE]:
            return self._inside_collections and offset > IMBALANCE_MAX
        self._between_collections = min(self._between_collections, (abs(offset), key[:HASH_SIZE]))
        return offset >= 0

    @property
    def cut(self) -> bytes | None:
        """The result. With fewer than two items it is the middle hash. None if the items cannot be divided."""
        imbalance, cut = self._between_collections
        if not self._between_items[1]:  # no cut was rated, so there are fewer than two items
            first, last = int.from_bytes(self._keys.first_hash, "big"), int.from_bytes(self._keys.last_hash, "big")
            cut = ((first + last + 1) // 2).to_bytes(HASH_SIZE, "big")
        elif self._inside_collections and imbalance > max(IMBALANCE_MAX, self._between_items[0]):
            # The best cut between collections is too uneven, and one between items is better.
            cut = self._between_items[1]
        return cut if self._keys.can_cut(cut) else None
