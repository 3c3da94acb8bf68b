"""The faults that one zone keeps after a storm. Each is a context that holds its fault, and then ends it."""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from typing import Final

from tests.simulation.faults.sickness import SICKNESSES, Sickness, busiest
from tests.simulation.faults.storm import Storm
from tests.simulation.harness.cluster import Member, NodeMember, SimulatedCluster
from tests.simulation.harness.shape import ZONES

OFFSETS_S: Final = (90, 2 * 3600, 2 * 86_400, 400 * 86_400)


def machines_in(cluster: SimulatedCluster, zone: str) -> list[Member]:
    """Return a zone's nodes and its member of auto-admin. A single auto-admin is in the first zone."""
    admins = [member for member, its_zone in zip(cluster.auto_admins, ZONES, strict=False) if its_zone == zone]
    return [*(node for node in cluster.nodes if node.zone == zone), *admins]


@asynccontextmanager
async def dead_nodes(storm: Storm, machines: list[Member]) -> AsyncIterator[None]:
    """They are killed or lose power, and nobody starts them."""
    storm.kept_down.update(machines)
    for machine in machines:
        await machine.crash(power_lost=storm.random.random() < 0.5)
    yield
    storm.kept_down.difference_update(machines)


@asynccontextmanager
async def wrong_clocks(storm: Storm, machines: list[Member]) -> AsyncIterator[None]:
    """Their calendars follow the same wrong time server."""
    offset_s = storm.random.choice(OFFSETS_S) * storm.random.choice((-1, 1))
    for machine in machines:
        machine.clock.skew += offset_s
    yield
    for machine in machines:
        machine.clock.skew -= offset_s


def sick_node(sickness: Sickness, storm: Storm, machines: list[Member]) -> AbstractAsyncContextManager[None]:
    """The node that leads most partitions falls sick."""
    return sickness(storm.cluster, busiest([machine for machine in machines if isinstance(machine, NodeMember)]))


LASTING: Final[dict[str, Callable[[Storm, list[Member]], AbstractAsyncContextManager[None]]]] = {
    "dead nodes": dead_nodes,
    "wrong clocks": wrong_clocks,
    **{name: partial(sick_node, sickness) for name, sickness in SICKNESSES.items()},
}
