"""A cache that is bounded by the total size of its entries. Pure.

A hit is a plain dictionary lookup, which runs no Python code. It therefore leaves no trace, and entries go in the order
in which they came: one that is still in use is computed again once for each turnover of the cache.
"""

from collections import deque
from collections.abc import Callable, Hashable
from typing import Final

ENTRIES_MIN: Final = 16
"""An entry is kept only if this many of its size would fit, so that no single one displaces most of the others."""


class SizedCache[Key: Hashable, Value](dict[Key, Value]):
    """Values by key. Read it as a dictionary, and change it only with `put` and `clear`."""

    def __init__(self, size_max: int) -> None:
        super().__init__()
        self.size, self._size_max = 0, size_max
        self._sizes: deque[tuple[Key, int]] = deque()  # the oldest comes first

    def put(self, key: Key, value: Value, size: int) -> None:
        """Add an entry unless its key is present or it is too large, and drop the oldest ones to make room.

        `size` estimates the memory that the key and the value take.
        """
        if size * ENTRIES_MIN > self._size_max or key in self:
            return
        self[key] = value
        self._sizes.append((key, size))
        self.size += size
        while self.size > self._size_max:
            oldest, freed = self._sizes.popleft()
            self.pop(oldest, None)  # the clusters in two threads of a test run may both have added it
            self.size -= freed

    def clear(self) -> None:
        """Drop all entries."""
        super().clear()
        self._sizes.clear()
        self.size = 0


def cached_by_size[Key: Hashable, Value](
    function: Callable[[Key], Value], size_of: Callable[[Key], int], size_max: int
) -> Callable[[Key], Value]:
    """Return the function with a `SizedCache` of its results. `size_of` estimates an entry's size from its argument."""

    class Results(SizedCache[Key, Value]):
        def __missing__(self, key: Key) -> Value:
            value = function(key)
            self.put(key, value, size_of(key))
            return value

    return Results(size_max).__getitem__
