"""What an eventually consistent read does after a replica has refused it as stale. Pure: the time is an argument.

It asks each other replica once. If none is current, it returns to the one that has applied most, the *last resort*, and
accepts a stale answer. That choice is remembered, so that few reads wait for nodes that are down.

routing.py makes these decisions, and this module holds their state. A *full* replica has items, unlike a `log_only`
one. Nodes are given by id, and 0 means unknown.
"""

from dataclasses import dataclass
from typing import Final

import msgspec

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2

SEARCH_INTERVAL_S: Final = 1.0
"""While a partition has a last resort, one read looks for a current replica this often."""
REMEMBERED_S: Final = 2.5
"""A last resort outlasts the next search, also if two silent nodes delay that. Only a failed search renews it."""


@dataclass(slots=True)
class ReplicaSearch:
    """The nodes that one read has yet to ask, and the least stale one so far, with its log position."""

    untried: list[int]
    best_node: int
    best_position: int = -1

    @classmethod
    def after(cls, partition: Partition, node: int, leader: int = 0) -> ReplicaSearch:
        """Begin a search among the full replicas other than the one on `node`, the leader first if it is known."""
        others = [place.node for place in partition.replicas if place.node != node and not place.log_only]
        return cls(sorted(others, key=lambda other: other != leader), node)

    def found_stale(self, node: int, position: int) -> None:
        """Record that the replica on `node` could answer from this position."""
        if position > self.best_position:
            self.best_node, self.best_position = node, position


@dataclass(slots=True)
class LastResort:
    """The node that answers a partition's reads `until` then. From `search_at` on, the next read searches again."""

    node: int
    search_at: float
    until: float

    @classmethod
    def chosen(cls, node: int, now: float) -> LastResort:
        """Return the record of a search that has just failed."""
        return cls(node, now + SEARCH_INTERVAL_S, now + REMEMBERED_S)


def with_staleness(call: Call, *, may_be_stale: bool) -> Call:
    """Return the read with this flag. That may take a copy, as the caller may use the original for other partitions."""
    if (
        not isinstance(call.operation, storage_pb2.Get | storage_pb2.Query)
        or call.operation.may_be_stale == may_be_stale
    ):
        return call
    operation = type(call.operation).FromString(call.operation.SerializeToString())
    operation.may_be_stale = may_be_stale
    return msgspec.structs.replace(call, operation=operation)
