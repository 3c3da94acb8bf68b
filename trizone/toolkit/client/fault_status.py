"""Describes the injected faults for the status, and finds those that explain a missing node. No I/O."""

from collections.abc import Iterable, Sequence
from math import ceil
from typing import Final

import msgspec

from trizone.cluster.wire import admin_pb2

_NODE_KINDS: Final = ("kill", "freeze", "restart")
_ZONE_KIND: Final = "cut-zone"


class InjectedFault(msgspec.Struct, frozen=True):
    """An active fault. `target` is its node, zone, process or table, if any. Without `seconds_left` it has no end."""

    id: int
    kind: str
    target: str
    seconds_left: int | None

    @property
    def label(self) -> str:
        """The id, kind and target, as in "1 (kill us-east-1a-1)"."""
        return f"{self.id} ({f'{self.kind} {self.target}'.rstrip()})"

    @property
    def ending(self) -> str:
        """When it ends, as the predicate of a sentence."""
        return "has no time limit" if self.seconds_left is None else f"ends in {self.seconds_left:,} s"

    @property
    def remedy(self) -> str:
        """How to end it."""
        return f"To end fault {self.id} now, run trizone fault clear {self.id}."

    @property
    def removes_nodes(self) -> bool:
        """Whether it takes storage nodes out of their partitions."""
        return self.kind in (*_NODE_KINDS, _ZONE_KIND)


def injected_faults(members: Iterable[admin_pb2.StatusReply]) -> tuple[InjectedFault, ...]:
    """Return the faults that the members of auto-admin report, oldest first. In a `Cluster`, all report the same."""
    reported = {each.id: each for member in members for each in member.faults}
    return tuple(
        InjectedFault(each.id, each.kind, each.target, ceil(each.left_s) if each.HasField("left_s") else None)
        for each in reported.values()
    )


def fault_of_node(faults: Sequence[InjectedFault], name: str, zone: str) -> InjectedFault | None:
    """Return the fault that keeps this node away the longest, if any does."""
    places = {(kind, name) for kind in _NODE_KINDS} | {(_ZONE_KIND, zone)}
    own = (each for each in faults if (each.kind, each.target) in places)
    return max(own, key=lambda each: (each.seconds_left is None, each.seconds_left or 0), default=None)
