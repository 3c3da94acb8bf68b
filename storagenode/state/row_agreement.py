"""Checks that replicas hold the same rows by comparing checksums at common log positions. Pure.

Every replica ends a store write at each multiple of `COMPARED_EVERY` and remembers the checksum there. Busy replicas
that are close together thus always share a position, and idle ones share their last. The leader's background check
(`upkeep/scrub.py`) collects the `known` checksums of all replicas, and passes them to `judge`.
"""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from trizone.replication.messages import Entry

COMPARED_EVERY: Final = 1024
"""The number of log entries between two remembered checksums."""
REMEMBERED: Final = 32


class RowSums:
    """The sums of one replica's rows, where they can be compared."""

    def __init__(self, position: int, value: int) -> None:
        self._last = (position, value)
        self._kept: deque[tuple[int, int]] = deque(maxlen=REMEMBERED)

    def add(self, position: int, value: int) -> None:
        """Record the store's checksum after a write that ends at this position."""
        self._last = (position, value)
        if position % COMPARED_EVERY == 0:
            self._kept.append(self._last)

    def known(self) -> dict[int, int]:
        """Sum by position."""
        return dict((*self._kept, self._last))


def runs(entries: Sequence[Entry]) -> Iterator[Sequence[Entry]]:
    """Split the entries at the positions where checksums are recorded."""
    start = 0
    for end, entry in enumerate(entries, 1):
        if entry.position % COMPARED_EVERY == 0:
            yield entries[start:end]
            start = end
    if start < len(entries):
        yield entries[start:]


class SumComparison(NamedTuple):
    """The result of a comparison.

    `compared`: the number of peers compared. `odd`: the replica that differs from two that agree, or 0.
    `undecided`: replicas differ without a majority.
    """

    compared: int
    odd: int = 0
    undecided: bool = False


def judge(sums: Mapping[int, Mapping[int, int]]) -> SumComparison:
    """Compare the checksums of a partition's replicas, given by replica and position."""
    replicas = list(sums)
    # The latest position for which every replica has a checksum.
    at = max(set.intersection(*(set(sums[replica]) for replica in replicas)), default=None) if replicas else None
    if at is None or len(replicas) < 2:
        return SumComparison(0)
    found = {replica: sums[replica][at] for replica in replicas}
    compared = len(replicas) - 1
    if len(set(found.values())) == 1:
        return SumComparison(compared)
    values = list(found.values())
    common = max(values, key=values.count)
    odd = [replica for replica in replicas if found[replica] != common]
    if len(odd) == 1 and len(replicas) > 2:
        return SumComparison(compared, odd[0])
    return SumComparison(compared, undecided=True)
