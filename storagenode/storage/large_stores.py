"""Decides which stores are *large*. Those are worth work that small ones, as in tests, must not pay for. Pure."""

from collections.abc import Callable
from typing import Final, NamedTuple

from trizone.cluster.settings import DEFAULT_LARGE_STORE_BYTES
from trizone.storagenode.storage.write_batch import Applied

DEFLATED_WEIGHT: Final = 8
"""A store with deflated rows counts so many times its size, or else deflating would make it small again."""


class LargeStores(NamedTuple):
    """A node's rule for all its stores."""

    threshold_bytes: int = DEFAULT_LARGE_STORE_BYTES
    may_deflate: Callable[[], bool] = lambda: False
    """Whether large stores deflate the rows that they write now."""
    mark_folder: Callable[[], bool] = lambda: True
    """Keeps older releases out of the node's folder before it has deflated rows. Returns whether that has worked."""

    def includes(self, applied: Applied, live_bytes: int, *, is_deflated: bool) -> bool:
        """Return whether a store with these items, whose rows of all kinds take `live_bytes` of its file, is large."""
        size = max(live_bytes, applied.size + sum(index.size for index in applied.indexes))
        return size * (DEFLATED_WEIGHT if is_deflated else 1) >= self.threshold_bytes
