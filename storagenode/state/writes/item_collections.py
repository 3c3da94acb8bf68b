"""Tracks item collection sizes on the leader, including writes in flight.

An *item collection* is all items with one partition key, whose hash is the start of each of their row keys. A write is
*in flight* while its log entry is proposed and not yet applied to the store.
"""

from trizone.dynamo.keys import HASH_SIZE
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.storage.store import StoreRows

ITEM_COLLECTION_BYTES_MAX = 10 << 30
"""DynamoDB's limit for the items of one partition key and their entries in local indexes."""


class ItemCollections:
    """The overlay of sizes over the store's. Only tables with local indexes have item collections."""

    def __init__(self, store: StoreRows, in_flight: InFlightMaps, bytes_max: int) -> None:
        self._store = store
        self._bytes_max = bytes_max
        self._in_flight: InFlight[bytes, int] = in_flight.new_map()

    def size(self, key: bytes) -> int:
        """DynamoDB's bytes of the collection that the row key belongs to, after all writes that are in flight."""
        return self._current(key[:HASH_SIZE])[1]

    def may_grow(self, key: bytes, by: int) -> bool:
        """Whether the limit allows this change in bytes. An oversized collection may still shrink."""
        return by <= 0 or self.size(key) + by <= self._bytes_max

    def rests_on(self, key: bytes) -> int:
        """The position of the last write in flight to the collection, 0 if there is none."""
        return self._current(key[:HASH_SIZE])[0]

    def change(self, key: bytes, by: int, position: int) -> int:
        """Record the size change of the write at this position, and return the new size."""
        size = self.size(key) + by
        self._in_flight.put(key[:HASH_SIZE], position, size)
        return size

    def _current(self, hash_: bytes) -> tuple[int, int]:
        """The position of the last change, 0 if it is applied, and the size."""
        return self._in_flight.get(hash_) or (0, self._store.collection_size(hash_))
