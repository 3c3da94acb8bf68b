"""The partition map that requests are planned and routed by: the catalog, plus the splits that it does not show yet.

A split takes effect in the parent's log, and auto-admin records it later. A sealed parent names its children when it
refuses a request, so requests reach them even while auto-admin is down. *Sealed* is the state of a partition that has
split: it then serves only reads of its past changes. A call's `partition` is an id, or 0 if it is routed by its key.
"""

from typing import Protocol

from trizone.cluster.catalog.recoveries import AHEAD
from trizone.cluster.catalog.topology import Partition, PartitionState, Topology
from trizone.cluster.key_range import Split
from trizone.cluster.requests.call import Call, reads_changes


class RoutingView(Protocol):
    """The request executor's partition map."""

    @property
    def topology(self) -> Topology:
        """The catalog with the splits that refusals have reported."""
        ...


class PartitionMap:
    """Remembers each split until the catalog has it."""

    def __init__(self) -> None:
        self.splits: dict[int, Split] = {}
        """By parent, ancestors first."""
        self._versions: dict[int, int] = {}  # by parent: its membership's version when the split was learned
        self._catalog: Topology | None = None
        self._merged = Topology()

    def learn(self, parent: int, split: Split) -> None:
        """Record a committed split."""
        if parent not in self.splits:
            self.splits[parent] = split
            self._catalog = None  # makes `over` merge again

    def over(self, catalog: Topology) -> Topology:
        """`catalog` with the learned splits."""
        if catalog is not self._catalog:
            self._catalog = self._merged = catalog
            for parent, split in list(self.splits.items()):
                merged = self._merged.with_split(parent, split)
                # The first holds once the parent is no longer active: the catalog has caught up.
                if merged is self._merged or self._was_forced(merged.partitions[parent]):
                    del self.splits[parent]
                    self._versions.pop(parent, None)
                else:
                    self._merged = merged
        return self._merged

    def _was_forced(self, parent: Partition) -> bool:
        """Return whether the parent has since continued from a survivor, which may have missed the split."""
        version = parent.membership_version
        return version > self._versions.setdefault(parent.id, version) + AHEAD // 2


def named_by(topology: Topology, call: Call) -> Partition:
    """Return the partition that the call names. Raises LookupError if it is unknown or can no longer serve the call."""
    partition = topology.partitions[call.partition]
    state = partition.state
    if state is PartitionState.ACTIVE or (state is PartitionState.SEALED and reads_changes(call.operation)):
        return partition
    raise LookupError(f"partition {partition.id} is {state.name}")


def is_superseded(topology: Topology, call: Call) -> bool:
    """Return whether another partition has taken the call's key from the one that the call names.

    That is a child, whose id is higher, or the parent, after a forced recovery has undone its split.
    """
    try:
        owner = topology.partition_for(call.table.id, call.key)
    except LookupError:
        return False
    was_forced = owner.membership_version >= AHEAD
    return bool(call.partition) and (call.partition < owner.id or (was_forced and call.partition != owner.id))
