"""Keeps the blocks that searches have loaded, within one limit for all replicas of a node.

A *block* holds the vectors of the row keys from `low` up to `high` as a matrix. `search.py` looks blocks up in their
replica's `ReplicaBlocks`, adds the missing ones, and reports each use to `VectorCache.keep`.

A write only marks its key as stale; the next search reads the row. Nothing here is ever stored.
"""

from bisect import bisect_right, insort
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final

from trizone.storagenode.storage.store import StoreRows, WriteBatch
from trizone.storagenode.vectors.blocks import VectorBlock

IDLE_SECONDS: Final = 2.0
"""A block that was used so shortly before a search began stays. An index that exceeds the limit would otherwise evict
each of its blocks just before the next search needs it."""

_low: Final = attrgetter("low")


@dataclass(slots=True)
class _Kept:
    owner: ReplicaBlocks
    size: int
    used: float


class VectorCache:
    """Counts the blocks of a node, and evicts the least recently used. Times are boottimes."""

    def __init__(self, bytes_max: int, boottime: Callable[[], float]) -> None:
        self.size = 0
        self.boottime = boottime
        self._bytes_max = bytes_max
        self._kept: OrderedDict[VectorBlock, _Kept] = OrderedDict()

    def keep(self, block: VectorBlock, owner: ReplicaBlocks, began: float) -> bool:
        """Count a use of the block by a search that `began` then, and return whether it stays cached.

        Idle blocks are evicted to make room. If that is not enough, this block is evicted instead.
        """
        before = self._kept.pop(block, None)
        self._kept[block] = _Kept(owner, block.size, self.boottime())
        self.size += block.size - (before.size if before else 0)
        while self.size > self._bytes_max:
            oldest, kept = next(iter(self._kept.items()))
            if kept.used > began - IDLE_SECONDS:
                owner.remove(block)
                return False
            kept.owner.remove(oldest)
        return True

    def forget(self, block: VectorBlock) -> None:
        """Stop counting a block that its owner has removed."""
        if (kept := self._kept.pop(block, None)) is not None:
            self.size -= kept.size


@dataclass(slots=True, eq=False)
class RowsBefore:
    """The old values of the rows with `low` <= key < `high` that were written since it was made; None for a new row.

    A search keeps one in `ReplicaBlocks.watching` while threads score its blocks, to return the rows as scored.
    """

    low: bytes
    high: bytes
    rows: dict[bytes, bytes | None] = field(default_factory=dict)


class ReplicaBlocks:
    """The blocks of one store. They do not overlap."""

    def __init__(self, cache: VectorCache, store: StoreRows) -> None:
        self.cache = cache
        self.store = store
        self.watching: list[RowsBefore] = []
        self._blocks: list[VectorBlock] = []

    def at(self, key: bytes) -> VectorBlock | None:
        """The block that covers the key."""
        place = bisect_right(self._blocks, key, key=_low) - 1
        return self._blocks[place] if place >= 0 and key < self._blocks[place].high else None

    def free_until(self, block: VectorBlock, end: bytes) -> bytes:
        """Return the key up to which the block may be extended: `end`, or the start of the next block."""
        place = bisect_right(self._blocks, block.low, key=_low)
        return min(end, self._blocks[place].low) if place < len(self._blocks) else end

    def add(self, block: VectorBlock) -> None:
        """Insert a new block. The caller must then pass it to `VectorCache.keep`, which counts its memory."""
        insort(self._blocks, block, key=_low)

    def remove(self, block: VectorBlock) -> None:
        """Evict one of its blocks."""
        del self._blocks[bisect_right(self._blocks, block.low, key=_low) - 1]
        self.cache.forget(block)

    def clear(self) -> None:
        """Evict all."""
        while self._blocks:
            self.cache.forget(self._blocks.pop())

    def before_write(self, batch: WriteBatch) -> None:
        """Mark the batch's keys as stale, and save their old rows for running searches. Call it before each write."""
        for key in batch.items:
            if (block := self.at(key)) is not None:
                block.stale[key] = None
                if block.is_outdated:
                    self.remove(block)
            for before in self.watching:
                if before.low <= key < before.high and key not in before.rows:
                    before.rows[key] = self.store.get(key)
