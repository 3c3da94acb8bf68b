"""A growing list of ascending keys that takes little more memory than their bytes. Pure."""

from array import array
from bisect import bisect_right
from typing import Final

KEYS_PER_MARK: Final = 32
"""One key in so many is also kept as an object, so that most of a search runs in C."""


class PackedKeys:
    """Keys in one buffer of up to 4 GiB, numbered from 0. As objects in a list, each would take 45 bytes more."""

    def __init__(self, first: bytes) -> None:
        self.last = first
        self._bytes = bytearray(first)
        self._starts = array("I", (0, len(first)))
        self._marks = [first]

    def __len__(self) -> int:
        return len(self._starts) - 1

    def __getitem__(self, number: int) -> bytes:
        return bytes(self._bytes[self._starts[number] : self._starts[number + 1]])

    def append(self, key: bytes) -> None:
        """Add a key that is not below the last one."""
        if len(self) % KEYS_PER_MARK == 0:
            self._marks.append(key)
        self._bytes += key
        self._starts.append(len(self._bytes))
        self.last = key

    def floor(self, key: bytes) -> int:
        """Return the number of the last key that is not above this one, or -1 if all are."""
        end = bisect_right(self._marks, key) * KEYS_PER_MARK
        return bisect_right(self, key, max(0, end - KEYS_PER_MARK), min(end, len(self))) - 1
