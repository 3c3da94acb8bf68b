"""The faults of one node's links: every kind, towards every kind of process, in either direction or both."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import product
from typing import Final, NamedTuple

from tests.simulation.faults.sickness import Sickness, added
from tests.simulation.harness.cluster import NodeMember, SimulatedCluster

KINDS: Final = {"large lost": "small_only", "200 kbit/s": "narrow", "tenth lost": "lossy", "no contact": "cut"}
"""The member of `Weather` that holds the links with each kind of fault."""
ENDS: Final = ("peers", "routers", "auto-admin", "all")
DIRECTIONS: Final = ("out", "in", "both")


class LinkFaultCase(NamedTuple):
    """A fault of `kind` on the links between a node and its `ends`. `direction` is seen from the node."""

    kind: str
    ends: str
    direction: str

    def __str__(self) -> str:
        return ", ".join(self)

    @asynccontextmanager
    async def __call__(self, cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
        groups = {"peers": cluster.nodes, "routers": cluster.routers, "auto-admin": cluster.auto_admins}
        others = [each.name for each in groups.get(self.ends, cluster.members) if each is not node]
        links = [(node.name, other) for other in others if self.direction != "in"]
        links += [(other, node.name) for other in others if self.direction != "out"]
        with added(getattr(cluster.network.weather, KINDS[self.kind]), links):
            yield


LINK_FAULTS: Final[dict[str, Sickness]] = {
    str(case): case for case in map(LinkFaultCase._make, product(KINDS, ENDS, DIRECTIONS))
}
