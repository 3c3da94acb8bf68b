"""The faults of a node that runs, but badly. Each is a context that holds its fault, and then ends it.

They belong to the machine, so they outlast a restart of the node.
"""

import asyncio
import math
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager
from functools import partial
from typing import Final

from tests.simulation.harness.cluster import Member, NodeMember, SimulatedCluster

type Sickness = Callable[[SimulatedCluster, NodeMember], AbstractAsyncContextManager[None]]
type _Link = tuple[str, str]

GRACE_S: Final = 10.0
"""How long a cluster may take to get around a sick node."""


def busiest(nodes: Sequence[NodeMember]) -> NodeMember:
    """Return the node that leads most partitions, and among equals the one with most replicas."""
    return max(nodes, key=lambda node: (sum(each.serving for each in node.hosted_all()), len(node.hosted_all())))


@asynccontextmanager
async def healthy(_cluster: SimulatedCluster, _node: NodeMember) -> AsyncIterator[None]:
    """Nothing happens."""
    yield


@asynccontextmanager
async def killed(_cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """The node is killed, and started again at the end."""
    await node.crash()
    yield
    if node.down:
        node.start()


@asynccontextmanager
async def slow_log(seconds: float, _cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """Each flush of the log takes so much longer."""
    with node.log_slowness.of(seconds):
        yield


@asynccontextmanager
async def slow_disk(seconds: float, _cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """So does the work on stores."""
    with node.log_slowness.of(seconds), node.store_slowness.of(seconds):
        yield


@asynccontextmanager
async def starved(runs_s: float, period_s: float, _cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """The process runs for `runs_s` of each `period_s`."""

    async def starve() -> None:
        while True:
            await asyncio.sleep(runs_s)
            if (process := node.process) is not None:
                process.stop()
                try:
                    await asyncio.sleep(period_s - runs_s)
                finally:
                    process.resume()

    starving = asyncio.create_task(starve())
    try:
        yield
    finally:
        starving.cancel()
        await asyncio.wait([starving])


@asynccontextmanager
async def slow_links(seconds: float, cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """Each message from or to the node takes so much longer."""
    cluster.network.slow_down(node.name, seconds)
    try:
        yield
    finally:
        cluster.network.slow_down(node.name, 0.0)


@asynccontextmanager
async def unheard_by_a_peer(cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """What the node sends to one peer vanishes."""
    with added(cluster.network.weather.cut, [(node.name, _a_peer(cluster, node).name)]):
        yield


@asynccontextmanager
async def cut_from_peers(cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """Only routers and auto-admin still reach the node."""
    with added(cluster.network.weather.cut, _between(node, *(each for each in cluster.nodes if each is not node))):
        yield


@asynccontextmanager
async def cut_from_a_router(cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """The messages between the node and the first router vanish."""
    with added(cluster.network.weather.cut, _between(node, cluster.routers[0])):
        yield


@asynccontextmanager
async def refused_to_a_router(cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """The connections between the node and the first router are reset."""
    with added(cluster.network.weather.refused, _between(node, cluster.routers[0])):
        yield


@asynccontextmanager
async def different_cuts(cluster: SimulatedCluster, node: NodeMember) -> AsyncIterator[None]:
    """The first router cannot reach the node, and the second cannot reach one of its peers."""
    first, second = cluster.routers[:2]
    with added(cluster.network.weather.cut, _between(node, first) + _between(_a_peer(cluster, node), second)):
        yield


def _a_peer(cluster: SimulatedCluster, node: NodeMember) -> NodeMember:
    return busiest([other for other in cluster.nodes if other.zone != node.zone])


def _between(one: Member, *others: Member) -> list[_Link]:
    return [link for other in others for link in ((one.name, other.name), (other.name, one.name))]


@contextmanager
def added(links: set[_Link], more: Iterable[_Link]) -> Iterator[None]:
    """Add links for the time of the block. Those that another fault has added are left to it."""
    new = set(more) - links
    links |= new
    try:
        yield
    finally:
        links -= new


SICKNESSES: Final[dict[str, Sickness]] = {
    "log syncs take 200 ms": partial(slow_log, 0.2),
    "log syncs take 900 ms": partial(slow_log, 0.9),
    "log syncs take 5 s": partial(slow_log, 5.0),
    "all syncs take 200 ms": partial(slow_disk, 0.2),
    "all syncs take 900 ms": partial(slow_disk, 0.9),
    "all syncs take 5 s": partial(slow_disk, 5.0),
    "disk hangs": partial(slow_disk, math.inf),
    "runs 50 ms of each 500": partial(starved, 0.05, 0.5),
    "runs 0.2 s of each 2": partial(starved, 0.2, 2.0),
    "links take 100 ms longer": partial(slow_links, 0.1),
    "cut from one peer, one way": unheard_by_a_peer,
    "cut from both peers": cut_from_peers,
    "cut from one router": cut_from_a_router,
    "refused to one router": refused_to_a_router,
    "two routers with different cuts": different_cuts,
}
ROWS: Final[dict[str, Sickness]] = {"none": healthy, "killed": killed, **SICKNESSES}
"""The sicknesses, and the two cases that they are compared with."""
