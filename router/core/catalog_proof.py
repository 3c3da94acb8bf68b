"""Proves that a router's catalog is no older than a request, so that a name which it lacks does not exist.

The catalog is *proven* for a request if, after the request arrived, auto-admin or every storage node of two zones was
asked for a newer copy and has answered. Every partition has replicas in both of those zones, and any write needs one of
them, so no table can have taken a write without one of those nodes knowing it.

Requests share the *rounds* of questions, and only one round runs at a time. Times are those of the boot clock.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection
from functools import partial
from math import inf
from typing import Final, Protocol

from trizone.cluster.catalog.topology import NodePlace, Topology
from trizone.cluster.clients.catalog import COPY_TIMEOUT
from trizone.cluster.runtime.tasks import start, unwrap

ZONES_NEEDED: Final = 2
NODE_CALLS_PER_SECOND: Final = 100
"""Rounds pause so that a flood of wrong names causes no more calls than this, whatever the number of nodes."""


class CatalogSources(Protocol):
    """The catalog's copy, and the calls that update it. Each returns whether the other process has answered."""

    @property
    def topology(self) -> Topology: ...

    async def confirm(self) -> bool: ...

    async def ask_leader(self, seconds: float) -> bool: ...

    async def ask_node(self, address: str, seconds: float, node: int = 0) -> bool: ...


class CatalogProof:
    """Knows up to which time the catalog is proven, and extends that on demand."""

    def __init__(self, catalog: CatalogSources, boottime: Callable[[], float]) -> None:
        self._catalog = catalog
        self._boottime = boottime
        self._proven_at = -inf
        self._leader_asked_at = -inf
        self._all_asked_at = -inf  # when the last finished round began
        self._next_round_at = -inf
        self._round: asyncio.Task[Exception | None] | None = None

    def covers(self, arrived_at: float) -> bool:
        """Return whether the catalog is proven for a request that arrived then."""
        return self._proven_at >= arrived_at

    def note_leader(self, asked_at: float, *, has_answered: bool) -> None:
        """Note the outcome of a question to auto-admin."""
        self._leader_asked_at = max(self._leader_asked_at, asked_at)
        if has_answered:
            self._proven_at = max(self._proven_at, asked_at)

    async def attempt(self, arrived_at: float) -> None:
        """Try to prove the catalog for a request. Nobody who was asked since it arrived is asked again."""
        if self._leader_asked_at < arrived_at:
            await self._catalog.confirm()
        while not self.covers(arrived_at) and self._all_asked_at < arrived_at:
            if self._round is None:
                self._round = start(self._run_round)
            unwrap(await asyncio.shield(self._round))

    def close(self) -> None:
        """Cancel the round that is under way."""
        if self._round is not None:
            self._round.cancel()

    async def _run_round(self) -> None:
        try:
            await asyncio.sleep(max(0.0, self._next_round_at - self._boottime()))
            began = self._boottime()
            self._next_round_at = began + len(self._catalog.topology.nodes) / NODE_CALLS_PER_SECOND
            await self._ask_all(began)
            self._all_asked_at = began
        finally:
            self._round = None

    async def _ask_all(self, began: float) -> None:
        """Ask all zones until two have answered, and auto-admin once more, because it may only be slow."""
        answered: set[int] = set()
        questions: list[asyncio.Task[object]] = [start(partial(self._catalog.ask_leader, COPY_TIMEOUT))]
        questions += (start(partial(self._ask_zone, zone, answered)) for zone in _zones(self._catalog.topology))
        try:
            for question in asyncio.as_completed(questions):
                unwrap(await question)
                if _whole_zones(self._catalog.topology, answered) >= ZONES_NEEDED:
                    self._proven_at = max(self._proven_at, began)
                if self.covers(began):
                    return
        finally:
            for each in questions:
                each.cancel()

    async def _ask_zone(self, zone: str, answered: set[int]) -> None:
        """Add the nodes that answer. One is asked ahead of the others, so that only it has a whole catalog to send."""

        async def ask(node: NodePlace) -> None:
            if await self._catalog.ask_node(node.address, COPY_TIMEOUT, node.id):
                answered.add(node.id)

        first = _zones(self._catalog.topology)[zone][:1]
        await asyncio.gather(*map(ask, first))
        await asyncio.gather(*(ask(node) for node in _zones(self._catalog.topology)[zone] if node not in first))


def _zones(topology: Topology) -> dict[str, list[NodePlace]]:
    """Return the nodes of each zone, without the removed ones."""
    zones = defaultdict(list)
    for node in topology.nodes.values():
        if not node.removed:
            zones[node.zone].append(node)
    return zones


def _whole_zones(topology: Topology, answered: Collection[int]) -> int:
    """Return the number of zones in which every node has answered."""
    return sum(all(node.id in answered for node in nodes) for nodes in _zones(topology).values())
