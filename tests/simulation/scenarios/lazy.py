"""Runs of the storm and the bank whose tables begin lazy, and get their followers while the clients work.

As in a single process, only requests fail at first. Followers join when an operator asks, or a partition grows or is to
split. The others join before the first fault of a node. See docs/developing/decisions/0034-lazy-partitions.md.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from random import Random
from typing import Final

from tests.simulation.checkers.replicas import all_served, describe, topology_of
from tests.simulation.faults.splits import SUDDEN
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import NodeMember
from tests.simulation.harness.followers import Followers
from tests.simulation.harness.shape import SCRUB_SECONDS, Shape
from tests.simulation.scenarios.bank import BankScenario
from tests.simulation.scenarios.scenario import (
    SERVES_AGAIN_SECONDS,
    Failed,
    Outcome,
    Scenario,
    make_table,
    run_scenario,
)
from tests.simulation.scenarios.storm import ItemScenario, Plan, draw_features
from tests.simulation.workloads.bank import table_definition
from tests.simulation.workloads.short_lived_tables import ShortLivedTables
from tests.support.waiting import until
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.errors import ApiError

LARGE_ITEM_BYTES: Final = 270 << 10
"""One such item is more than a lazy partition may hold."""
GROWN_SECONDS: Final = 3.0
"""Within so long auto-admin hears of a partition's size, and orders its followers."""


@dataclass(frozen=True)
class LazyPlan(Plan):
    """`calm_seconds` pass before a storm of `seconds`. Without a storm, the checkers meet lazy partitions."""

    seconds: float = 2.0
    clients: int = 4
    think: tuple[float, float] = (0.005, 0.1)
    shape: Shape = field(default_factory=Shape)
    calm_seconds: float = 2.0
    transactions: bool = False
    demands: int = 0
    """How often an operator's request adds all followers."""
    grows: bool = False
    """Whether one table outgrows its laziness."""
    fails_over: bool = True
    """Whether the first fault kills a node until all is served without it. Otherwise it is any sudden one."""


def draw_lazy(seed: int) -> LazyPlan:
    """Draw a plan. A third of the seeds run transactions, and a fifth have no storm."""
    random = Random(f"{seed}/lazy")
    settings = {**Shape().settings, "scrub_interval": SCRUB_SECONDS}
    if random.random() < 0.5:
        settings |= {"log_keep_seconds": 0.5}
    split_pause = random.choice((None, (0.1, 1.5)))
    return LazyPlan(
        shape=Shape(partitions=random.choice((1, 2, 3)), settings=settings, split_pause=split_pause),
        features=replace(draw_features(random), indexed=random.random() < 0.6),
        seconds=0.0 if random.random() < 0.2 else 2.0,
        calm_seconds=random.uniform(0.05, 3.0),
        transactions=random.random() < 1 / 3,
        demands=random.choice((0, 0, 1, 4)),
        grows=random.random() < 0.4,
        fails_over=random.random() < 0.5,
    )


def run_lazy(seed: int, plan: LazyPlan | None = None) -> Outcome:
    """Run one seed from beginning to end."""
    # Encrypted tables are never lazy, and only the real stores record which replicas have been opened.
    plan = replace(plan or draw_lazy(seed), encrypted=False, small_stores=False)
    scenario = _LazyBank if plan.transactions else _LazyItems
    found = run_scenario(lambda: scenario(seed, plan)).outcome()
    about = f"{plan.shape}; transactions" if plan.transactions else found.about
    return Outcome(seed, about, found.violations, found.tally, found.trace, "lazy")


class _Lazy(Scenario):
    """Gives the scenario that follows it among a class's bases a lazy beginning."""

    _plan: LazyPlan

    def __init__(self, seed: int, plan: LazyPlan) -> None:
        super().__init__(seed, plan)
        self.cluster.is_lazy = True
        self.storm.is_held_back = True
        self._random = self.cluster.random("lazy")
        self._followers = Followers(self.cluster)
        client = SimulatedClient(self.cluster, "tables")
        client.routers = self.cluster.routers[:1]
        self._tables = ShortLivedTables(client, self.cluster.random("tables' work"), lambda: self.cluster.is_lazy)

    async def prepare(self) -> None:
        await super().prepare()
        if _replica_counts(self.cluster.auto_admin.service.topology) != {1}:  # the nodes may not know them yet
            raise Failed("the new tables did not begin lazy")
        self.cluster.start_work(self._followers.watch())

    def work(self) -> Sequence[Callable[[], Awaitable[None]]]:
        return [*super().work(), self._tables.step]

    async def disturb(self) -> None:
        await self._stay_calm()
        if self._plan.seconds:
            await self._add_followers(for_good=True)
        self.violations += self.cluster.server_errors[:3]
        if self._plan.seconds:
            await self._first_fault()
        await super().disturb()

    def check(self) -> None:
        super().check()
        self.violations += self._tables.wrong
        if self._plan.seconds and 1 in _replica_counts(topology_of(self.cluster)):
            self.violations.append("a partition has no followers after the storm")

    async def _stay_calm(self) -> None:
        for client in self.clients:
            client.loss = self._random.choice((0.0, 0.1))
        if self._plan.grows:
            await self._outgrow()
        pause_s = self._plan.calm_seconds / (self._plan.demands + 1)
        await asyncio.sleep(pause_s)
        for _ in range(self._plan.demands):
            await self._add_followers(for_good=False)
            await asyncio.sleep(pause_s)

    async def _outgrow(self) -> None:
        """Fill one partition of a new table, and write to it until the other nodes hold it too."""
        client = SimulatedClient(self.cluster, "grower")
        await make_table(client, table_definition("large"))
        item = {"id": {"S": "large"}, "padding": {"S": "x" * LARGE_ITEM_BYTES}}
        await client.call("PutItem", {"TableName": "large", "Item": item})
        loop = asyncio.get_running_loop()
        deadline = loop.time() + GROWN_SECONDS
        while not all(map(_holds_large_item, self.cluster.nodes)):
            if loop.time() > deadline:
                raise Failed("a large partition gets no followers")
            await client.call("PutItem", {"TableName": "large", "Item": {"id": {"S": str(loop.time())}}})
            await asyncio.sleep(self._random.uniform(*self._plan.think))

    async def _add_followers(self, *, for_good: bool) -> None:
        try:
            await self._followers.add(for_good=for_good)
        except ApiError as error:
            raise Failed(f"{error.message}:\n{describe(self.cluster)}") from None

    async def _first_fault(self) -> None:
        """Strike at the moment at which the followers are said to be ready."""
        if self._plan.fails_over:
            await self._fail_over()
        self.storm.is_held_back = False
        self.storm.inject(self._random.choice([kind for kind in SUDDEN if kind in self.storm.weights]))

    async def _fail_over(self) -> None:
        victim = self.storm.leader()
        self.storm.counts["kill node"] += 1
        await victim.crash()
        if not await until(lambda: all_served(self.cluster), SERVES_AGAIN_SECONDS):
            raise Failed(f"not every partition survives the loss of {victim.name}:\n{describe(self.cluster)}")
        victim.start()


def _replica_counts(topology: Topology) -> set[int]:
    return {len(partition.replicas) for table in topology.tables for partition in topology.partitions_of(table)}


def _holds_large_item(node: NodeMember) -> bool:
    return any(hosted.partition.applied.size > LARGE_ITEM_BYTES for hosted in node.hosted_all())


class _LazyItems(_Lazy, ItemScenario):
    """Items, indexes and streams."""


class _LazyBank(_Lazy, BankScenario):
    """Transactions, whose ledger is lazy too."""
