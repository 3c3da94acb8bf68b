"""Defines the actions that auto-admin's planner returns. autoadmin/plans/performing.py turns them into catalog changes.

An action's `planned_on` is the (epoch, version) of the catalog that it was computed from. It is void once the catalog
has changed, so it is safe to repeat. Tables, partitions, replicas and nodes are given by their ids.

A partition's *record* in the catalog has its wanted replicas, while its Raft log decides the actual *membership*, which
has a version. A replica is removed in three stages: it is marked as *leaving*; once it is no member, it gets a *drop
order*, which tells its node to delete it; and once that is done, it is forgotten. A `log_only` replica votes and keeps
the log, but stores no items.
"""

from dataclasses import dataclass

from trizone.cluster.catalog.topology import MembershipChange


@dataclass(frozen=True)
class ActivateTables:
    """All partitions of these tables are served: they become ACTIVE."""

    planned_on: tuple[int, int]
    tables: frozenset[int]


@dataclass(frozen=True)
class ForgetReplicas:
    """These replicas have been dropped by order: their orders end."""

    planned_on: tuple[int, int]
    replicas: frozenset[int]


@dataclass(frozen=True)
class ActivateIndexes:
    """These global indexes, identified by their table ids, are fully backfilled and become ACTIVE."""

    planned_on: tuple[int, int]
    indexes: frozenset[int]


@dataclass(frozen=True)
class AddReplica:
    """Adds a replica to the partition on this node. It replaces the replicas whose ids are in `leaving`."""

    partition: int
    node: int
    leaving: tuple[int, ...]
    change: MembershipChange  # the reason, such as a lost or draining node
    log_only: bool = False
    reason: str = ""  # the `MoveReason` of a BALANCE
    leads: bool = False  # whether the new replica becomes the preferred leader


@dataclass(frozen=True)
class ChangeLeaving:
    """Replaces the set of leaving replicas, to cancel or redirect a membership change."""

    partition: int
    leaving: tuple[int, ...]


@dataclass(frozen=True)
class ReleaseReplicas:
    """These replicas have left the membership as of the given version and get drop orders."""

    partition: int
    replicas: tuple[int, ...]
    membership_version: int


@dataclass(frozen=True)
class TakeVersion:
    """Updates the membership version in the partition's record and in its drop orders."""

    partition: int
    membership_version: int


@dataclass(frozen=True)
class AdoptMembers:
    """Corrects the record to match the voters in the log, each given as (replica, node, log only)."""

    partition: int
    voters: tuple[tuple[int, int, bool], ...]
    membership_version: int


@dataclass(frozen=True)
class PreferLeader:
    """This replica should lead."""

    partition: int
    replica: int
    reason: str = ""  # a `MoveReason`, unless the replica leads already


type Step = AddReplica | ChangeLeaving | ReleaseReplicas | TakeVersion | AdoptMembers | PreferLeader
"""One change to a partition's record."""


@dataclass(frozen=True)
class ChangePartitions:
    """All these steps, in one change of the catalog."""

    planned_on: tuple[int, int]
    steps: tuple[Step, ...]


@dataclass(frozen=True)
class RemoveNodes:
    """Removes nodes that were replaced and hold no replicas."""

    planned_on: tuple[int, int]
    nodes: tuple[int, ...]


type Action = ActivateTables | ForgetReplicas | ActivateIndexes | ChangePartitions | RemoveNodes
