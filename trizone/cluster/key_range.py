"""The range of row keys that a partition owns, and its division by a split. Pure.

A *row key* is the 16-byte hash of an item's partition key, followed by its encoded sort key. The rows with one hash
form an *item collection*. A split divides a parent partition into a left and a right child at a key, the *cut*.
"""

from dataclasses import dataclass
from typing import Final

from trizone.dynamo.keys import AFTER_ALL_KEYS, HASH_SIZE, ROW_KEY_SIZE_MAX

SPLIT_IDS: Final = 32
"""An order to split reserves this many consecutive ids: left child, right child, and their replicas."""

_LAST_HASH: Final = b"\xff" * HASH_SIZE


@dataclass(frozen=True, slots=True)
class KeyRange:
    """The row keys from `low`, inclusive, to `high`, exclusive.

    A bound of 16 bytes lies between two item collections, a longer one inside a collection. The last range of a table
    ends at `AFTER_ALL_KEYS`.
    """

    low: bytes
    high: bytes

    @classmethod
    def of_hashes(cls, first: bytes, last: bytes) -> KeyRange:
        """All rows whose hash is in `first`..`last`, both inclusive."""
        return cls(first, AFTER_ALL_KEYS if last == _LAST_HASH else _plus(last, 1))

    @property
    def first_hash(self) -> bytes:
        """The lowest hash that a row of the range can have."""
        return self.low[:HASH_SIZE]

    @property
    def last_hash(self) -> bytes:
        """The highest hash that a row of the range can have. A cut inside a collection puts its hash in two ranges."""
        return self.high[:HASH_SIZE] if len(self.high) > HASH_SIZE else _plus(self.high, -1)

    def __contains__(self, key: bytes) -> bool:
        return self.low <= key < self.high

    def covers(self, start: bytes, end: bytes) -> bool:
        """Whether all keys from `start`, inclusive, to `end`, exclusive, are in the range."""
        return self.low <= start and end <= self.high

    def can_cut(self, key: bytes) -> bool:
        """Whether `key` is a valid bound that leaves keys on both sides."""
        return HASH_SIZE <= len(key) <= ROW_KEY_SIZE_MAX and self.low < key < self.high

    def cut(self, key: bytes) -> tuple[KeyRange, KeyRange]:
        """The keys below `key`, and the others. Raises ValueError unless `can_cut(key)`."""
        if not self.can_cut(key):
            raise ValueError("the cut is not a row key inside the range")
        return KeyRange(self.low, key), KeyRange(key, self.high)


ALL_KEYS: Final = KeyRange(bytes(HASH_SIZE), AFTER_ALL_KEYS)


@dataclass(frozen=True, slots=True)
class Split:
    """The children of a partition, by id: `left` owns its keys below `cut`, and `right` the others."""

    cut: bytes
    left: int
    right: int

    @property
    def children(self) -> tuple[int, int]:
        """Left and right."""
        return self.left, self.right

    def replica_ids(self, voter: int) -> tuple[int, int]:
        """Return the ids of the left and the right child's replica on the node of the parent's `voter`-th voter.

        They come from the split's reserved ids: after those of the two children, each voting replica gets two.
        """
        assert 2 * voter + 4 <= SPLIT_IDS, "a partition has a handful of voters"
        return self.right + 2 * voter + 1, self.right + 2 * voter + 2


def _plus(hash_: bytes, step: int) -> bytes:
    return (int.from_bytes(hash_, "big") + step).to_bytes(HASH_SIZE, "big")
