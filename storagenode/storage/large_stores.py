"""Decides which stores are *large*. Those are worth work that small ones, as in tests, must not pay for. Pure."""

from __future__ import annotations

from typing import NamedTuple

from trizone.cluster.settings import DEFAULT_LARGE_STORE_BYTES
from trizone.storagenode.storage.write_batch import Applied


class LargeStores(NamedTuple):
    """A node's rule for all its stores."""

    threshold_bytes: int = DEFAULT_LARGE_STORE_BYTES

    def includes(self, applied: Applied, live_bytes: int) -> bool:
        """Return whether a store with these items, whose rows of all kinds take `live_bytes` of its file, is large."""
        return max(live_bytes, applied.size + sum(index.size for index in applied.indexes)) >= self.threshold_bytes
