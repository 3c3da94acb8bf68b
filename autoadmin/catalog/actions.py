"""The steps of a plan. Each is safe to repeat, and void once the catalog has moved since it was planned."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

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
    change: MembershipChange
    log_only: bool = False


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


Step: TypeAlias = AddReplica | ChangeLeaving | ReleaseReplicas | TakeVersion | AdoptMembers | PreferLeader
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


Action: TypeAlias = ActivateTables | ForgetReplicas | ActivateIndexes | ChangePartitions | RemoveNodes
