"""A priority queue with at most one deadline per partition, so that one timer can serve all replicas of a node.

The storage node's election scheduler (storagenode/replicas/campaigns.py) uses it. Times are seconds on its clock.
"""

from heapq import heappop, heappush
from math import inf


class Deadlines:
    """A heap of deadlines with lazy deletion, so that no operation looks at all partitions."""

    def __init__(self) -> None:
        self._at: dict[int, float] = {}  # the current deadline, by partition
        self._heap: list[tuple[float, int]] = []  # (deadline, partition); stale where it differs from `_at`

    def set(self, partition: int, at: float | None) -> None:
        """Replace the partition's deadline; None removes it."""
        if at is None:
            self._at.pop(partition, None)
        elif self._at.get(partition) != at:
            self._at[partition] = at
            heappush(self._heap, (at, partition))

    def earliest(self) -> float:
        """Return the earliest deadline, or infinity. Discards stale entries from the top of the heap."""
        heap = self._heap
        while heap and self._at.get(heap[0][1]) != heap[0][0]:
            heappop(heap)
        return heap[0][0] if heap else inf

    def pop_due(self, now: float, limit: int) -> list[int]:
        """Remove and return up to `limit` partitions whose deadline has come, earliest first.

        The limit bounds the caller's work in one turn of the event loop, so that heartbeats get through in between.
        """
        due: list[int] = []
        while len(due) < limit and self.earliest() <= now:
            due.append(heappop(self._heap)[1])
            del self._at[due[-1]]
        return due
