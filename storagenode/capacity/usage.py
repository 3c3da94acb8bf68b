"""Per-table usage counters of this node, modelled on CloudWatch's metrics for DynamoDB.

A request is counted only on the replica that answers it. A write is counted when the leader evaluates it.
"""

from dataclasses import dataclass, field

from trizone.dynamo.throttling import Cause, Direction


@dataclass(slots=True)
class Units:
    """The capacity units of a table's reads or writes, local indexes included, and their throttle events."""

    consumed: float = 0.0
    throttled: dict[Cause, int] = field(default_factory=dict)


@dataclass(slots=True)
class Usage:
    """The usage of one table or global index."""

    reads: Units = field(default_factory=Units)
    writes: Units = field(default_factory=Units)
    returned_items: int = 0
    """By Query and Scan."""
    conditional_check_failed: int = 0
    transaction_conflicts: int = 0
    items_expired: int = 0
    is_replicated: bool = False
    # The values of `replicated_writes` and `writes.consumed` at the last call of `set_replicated`.
    _replicated_before: float = 0.0
    _consumed_before: float = 0.0

    @property
    def replicated_writes(self) -> float:
        """The write units consumed while the table had a replica in another region."""
        return self._replicated_before + (self.writes.consumed - self._consumed_before) * self.is_replicated

    def set_replicated(self, is_replicated: bool) -> None:
        """Say whether write units count as replicated from now on."""
        self._replicated_before, self._consumed_before = self.replicated_writes, self.writes.consumed
        self.is_replicated = is_replicated

    def of(self, direction: Direction) -> Units:
        """The reads or the writes."""
        return self.reads if direction == "Read" else self.writes
