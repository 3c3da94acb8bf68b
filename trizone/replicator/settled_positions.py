"""Finds the log positions up to which a table's partitions have only changes from before the horizon. Pure.

The tombstone of an expired item has that item's stamp, which may be years old. It must stay until every region has it,
like any other. So tombstones are also aged by their position: each change up to a position was made by the time that
the partition's clock showed there.
"""

from collections.abc import Mapping
from typing import NamedTuple


class LogPoint(NamedTuple):
    """A partition's applied position, and the stamp of its clock there."""

    position: int
    clock: int


class SettledPositions:
    """Remembers one point of each partition until the horizon has passed it, however long that takes."""

    def __init__(self) -> None:
        self._waiting: dict[int, LogPoint] = {}
        self._settled: dict[int, int] = {}

    def advance(self, present: Mapping[int, LogPoint], horizon: int) -> dict[int, int]:
        """Return the settled positions by partition, given the points from before `horizon` was computed."""
        waiting, settled = {}, {}
        for partition, point in present.items():
            earlier = self._waiting.get(partition, point)
            if point.clock <= horizon:
                settled[partition] = point.position
            elif earlier.clock <= horizon:
                settled[partition], waiting[partition] = earlier.position, point
            else:
                # The present clock is the lower one if a wrong clock was set back.
                waiting[partition] = LogPoint(earlier.position, min(earlier.clock, point.clock))
                if partition in self._settled:
                    settled[partition] = self._settled[partition]
        self._waiting, self._settled = waiting, settled
        return settled
