"""A partition's record in the catalog: its range, its replicas and its lineage.

A partition is a range of a table's keys, replicated by a Raft-like protocol whose terms are called epochs. Auto-admin
writes into this record what it wants, and storage nodes carry that out. So an *order* to split or to drop a replica is
a field of the record. A *learner* receives the log but does not vote yet.
"""

from dataclasses import dataclass
from enum import IntEnum, StrEnum

from trizone.cluster.key_range import KeyRange, Split


class PartitionState(IntEnum):
    """The stage of a partition's life.

    DROPPED is the order to drop exactly the replicas listed. A SEALED partition has split: its children own its
    keys, and it serves only its past changes, such as stream records. The numbers are those of the wire.
    """

    ACTIVE = 0
    DROPPED = 1
    SEALED = 2


class MembershipChange(IntEnum):
    """Why a partition's membership changes: a replica's node is silent or lost, is draining, shares a zone with another
    voter, or has more data or load than it should (`MoveReason`). The numbers are wire values.
    """

    NONE = 0
    REPLACE = 1
    DRAIN = 2
    ZONE = 3
    BALANCE = 4


class MoveReason(StrEnum):
    """The rule that moves a healthy replica or a leader. The values are stored, and the status shows them."""

    DISK = "disk"
    LOAD = "load"
    BYTES = "bytes"
    COUNT = "count"
    GATHER = "gather"
    EVACUATE = "evacuate"


@dataclass(frozen=True, slots=True)
class ReplicaPlace:
    """One replica of a partition, on its node. `log_only`: it keeps the log and votes, but has no state."""

    replica: int
    node: int
    zone: str
    log_only: bool = False


@dataclass(frozen=True, slots=True)
class DropOrder:
    """The order to drop one replica that is no longer a member, as of that version of the partition's membership."""

    replica: int
    node: int
    membership_version: int


@dataclass(frozen=True, slots=True)
class Partition:
    """A table's row keys from `low`, inclusive, to `high`, exclusive, and their replicas.

    `replicas` lists the replicas that auto-admin wants to exist.
    All but the `leaving` ones (by id) should vote; those are dropped once the others vote.
    `membership_version` is the newest that a leader reported to auto-admin. `preferred_leader` is a replica id, or 0
    for no preference. `founders` are the ids of the initial voters and never change. Every later replica starts as a
    learner. `parent` is 0 unless a split created the partition; `children` are the left and the right one.
    """

    id: int
    table: int
    low: bytes
    high: bytes
    replicas: tuple[ReplicaPlace, ...]
    membership_version: int = 1
    preferred_leader: int = 0
    state: PartitionState = PartitionState.ACTIVE
    version: int = 0
    leaving: tuple[int, ...] = ()
    dropping: tuple[DropOrder, ...] = ()
    change: MembershipChange = MembershipChange.NONE
    founders: tuple[int, ...] = ()
    parent: int = 0
    children: tuple[int, ...] = ()
    split: Split | None = None
    """The order to split. With an empty cut, the leader chooses one that halves the bytes."""
    first_leader: int = 0
    """The founder for which all founders have voted in epoch 1, or 0 if they elect. It never changes."""
    move_reason: str = ""
    """The `MoveReason` of the latest change, if that was BALANCE."""
    leader_reason: str = ""
    """The `MoveReason` for which `preferred_leader` was chosen, if any."""

    def __post_init__(self) -> None:
        if not self.founders:
            object.__setattr__(self, "founders", tuple(place.replica for place in self.replicas))

    @property
    def keys(self) -> KeyRange:
        """The partition's range, which never changes."""
        return KeyRange(self.low, self.high)

    @property
    def wanted_voters(self) -> tuple[ReplicaPlace, ...]:
        """The voters after any pending membership change."""
        if not self.leaving:
            return self.replicas
        return tuple(place for place in self.replicas if place.replica not in self.leaving)

    @property
    def replaced(self) -> ReplicaPlace | None:
        """The full replica that the pending change set out to replace.

        `leaving` may also list replacements that were given up. Ids rise, so the original has the lowest.
        """
        place = self.replica(min(self.leaving)) if self.leaving else None
        return None if place is None or place.log_only else place

    def began_lazy(self) -> bool:
        """Whether it was created *lazy*, with its leader as the only replica. Only a single-process cluster does so."""
        return self.founders == (self.first_leader,)

    def is_lazy(self) -> bool:
        """Whether it has had no followers yet. Its one replica opens at the first request."""
        return len(self.replicas) == 1 and self.state is PartitionState.ACTIVE and self.began_lazy()

    def is_sealed(self) -> bool:
        """Whether it has split."""
        return self.state is PartitionState.SEALED

    def has_split_order(self) -> bool:
        """Whether it is to split."""
        return self.split is not None

    def has_drop_orders(self) -> bool:
        """Whether some or all of its replicas are to be dropped."""
        return bool(self.dropping) or self.state is PartitionState.DROPPED

    def replica_on(self, node: int) -> ReplicaPlace | None:
        """The replica that `node` holds, if any."""
        return next((place for place in self.replicas if place.node == node), None)

    def replica(self, replica: int) -> ReplicaPlace | None:
        """The replica of this id, if it is a member."""
        for place in self.replicas:
            if place.replica == replica:
                return place
        return None
