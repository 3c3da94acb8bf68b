"""A large cluster starts cold, idles, creates tables, and loses auto-admin's leader, a node and a zone.

Auto-admin's three members, the routers and one storage node are real. The other nodes are stand-ins.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from random import Random
from unittest.mock import patch

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import ZONES, Shape
from tests.simulation.scale.metering import Cost, MeteredLoop, MeteredNetwork
from tests.simulation.scale.stand_ins import Groups, StandIn
from tests.simulation.scenarios.scenario import Failed, Outcome, StormPlan, Tally, make_table
from tests.support.simulated.machine import SimulatedExecutor
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, NewTables, Placement, next_change
from trizone.autoadmin.consensus.replicated_log import SAVE_ENTRIES
from trizone.autoadmin.consensus.state import LmdbState
from trizone.cluster.catalog.topology import NodePlace
from trizone.dynamo.keys import split_hashes
from trizone.dynamo.table import KeySchema, Table

TABLE_PARTITIONS, NEW_TABLES = 25, 5
REPLACE_S, SERVES_S, REBUILT_S = 10.0, 60.0, 1_200.0
EVENTS = ("cold start", "idle", "new tables", "lost auto-admin", "lost node", "lost zone")


@dataclass(frozen=True)
class ScalePlan(StormPlan):
    """`seconds`: of idling, and of rebuilding after the zone is lost. `charged`: see `MeteredLoop`."""

    nodes: int = 30
    partitions_per_node: int = 50
    charged: bool = False
    events: tuple[str, ...] = EVENTS


@dataclass(frozen=True)
class Measured:
    """One event. `costs` are those of "auto-admin" (its busiest member), "router" and "node"."""

    event: str
    seconds: float
    changes: int
    costs: dict[str, Cost]


class Scale:
    """One run."""

    def __init__(self, seed: int, plan: ScalePlan, show: Callable[[Measured], object] = id) -> None:
        self.violations: list[str] = []
        self.measured: dict[str, Measured] = {}
        self._plan, self._show = plan, show
        self._costs: defaultdict[str, Cost] = defaultdict(Cost)
        network = MeteredNetwork(Random(seed), self._costs)
        shape = Shape((1, 0, 0), partitions=3, auto_admins=3, replace_after=REPLACE_S, settings={})
        self.cluster = cluster = SimulatedCluster(seed, small_stores=True, shape=shape, network=network)
        self._random, self._groups = cluster.random("scale"), Groups(network)
        self._stand_ins = [StandIn(cluster, self._groups, node, ZONES[node % 3]) for node in range(1, plan.nodes)]

    def run(self) -> Scale:
        """Run all events of the plan."""
        with ExitStack() as stack, noticed_errors() as errors, patch("os.getpid", return_value=1):
            folder = self.cluster.folder
            for member in self.cluster.auto_admins:  # the state in memory is copied whole with each write
                member._state = stack.enter_context(closing(LmdbState(f"{folder}/{member.name}", syncs=False)))
            loop, run = MeteredLoop(self._costs), SimulatedExecutor.run
            with patch.object(SimulatedExecutor, "run", lambda own, work: run(own, lambda: loop.on_thread(work))):
                run_virtual(self._main(), loop)
        self.violations += [*errors, *self.cluster.failures]
        return self

    @property
    def _control(self):
        return self.cluster.auto_admin.service._control

    async def _main(self) -> None:
        try:
            await self._found()
            if self._plan.charged:
                asyncio.get_running_loop().charged.update(member.name for member in self.cluster.members)
            for event in self._plan.events:
                await self._measure(event)
        except Failed as failed:
            self.violations.append(str(failed))
        await self._kill_all()

    async def _measure(self, event: str) -> None:
        loop, cluster = asyncio.get_running_loop(), self.cluster
        began, version, leader = loop.time(), self._groups.topology.version, cluster.auto_admin.service.member.epoch
        self._costs.clear()
        await getattr(self, "_" + event.replace(" ", "_").replace("-", "_"))()
        roles = {"auto-admin": cluster.auto_admins, "router": cluster.routers, "node": cluster.nodes}
        costs = {
            role: replace(max((self._costs[each.name] for each in members), key=lambda cost: cost.messages))
            for role, members in roles.items()
        }
        self.measured[event] = Measured(event, loop.time() - began, self._groups.topology.version - version, costs)
        self._show(self.measured[event])
        if event in ("cold start", "lost auto-admin"):
            await asyncio.sleep(REPLACE_S)  # leaders return to their places
        elif cluster.auto_admin.service.member.epoch != leader:
            self.violations.append(f"{event}: auto-admin has lost its leader")

    async def _expect(self, condition: Callable[[], bool], seconds: float, what: str) -> None:
        if not await until(condition, seconds, step=0.5):
            raise Failed(f"after {seconds:g} s, {what}")

    async def _all_served(self) -> None:
        def is_served() -> bool:
            control, up = self._control, 1 + sum(each.up for each in self._stand_ins)
            if len(control.live()) != up or not all(router.ready for router in self.cluster.routers):
                return False
            return sum(each.serving for each in control.view.leaders().values()) == len(control.topology.partitions)

        await self._expect(is_served, SERVES_S, "auto-admin does not know of a leader for every partition")

    async def _kill_all(self) -> None:
        for member in (*self._stand_ins, *self.cluster.members):
            await member.crash()

    async def _found(self) -> None:
        self.cluster.start()
        await self._expect(lambda: bool(self._control.topology.nodes), SERVES_S, "the real node has not joined")
        (self._groups.real,) = self._control.topology.nodes.values()
        for make in (self._filled, *[next_change] * (SAVE_ENTRIES + 2)):  # until the catalog has left the log
            await self.cluster.auto_admin.process.start(self._control.change(make))
        for member in self._stand_ins:
            member.start()
        await self._all_served()
        await self._kill_all()

    def _filled(self, catalog: Catalog) -> CatalogChange:
        """Replicas lie at random, as after years of moves. That gives each node the most peers."""
        new, leaders = NewTables(catalog), Counter()
        nodes = tuple(replace(each.place, version=new.version) for each in self._stand_ins)
        decks = [self._dealt([each for each in (*nodes, self._groups.real) if each.zone == zone]) for zone in ZONES]
        for number in range(self._plan.nodes * self._plan.partitions_per_node // TABLE_PARTITIONS):
            placements = []
            for hashes, *chosen in zip(split_hashes(TABLE_PARTITIONS), *decks, strict=False):
                leader = min((each.id for each in chosen), key=leaders.__getitem__)
                leaders[leader] += 1
                placements.append(Placement(*hashes, tuple(chosen), leader))
            schema = {"attribute_types": {"pk": "S"}, "keys": KeySchema(("pk",)), "schema_version": 1}
            new.add(Table(id=new.take_id(), name=f"table-{number}", created=1.0, status="ACTIVE", **schema), placements)
        change = new.change()
        return replace(change, update=replace(change.update, nodes=nodes))

    def _dealt(self, nodes: list[NodePlace]) -> Iterator[NodePlace]:
        while True:
            yield from self._random.sample(nodes, len(nodes))

    # --- the events ---

    async def _cold_start(self) -> None:
        for member in (*self.cluster.members, *self._stand_ins):
            member.start()
        await self._all_served()

    async def _idle(self) -> None:
        await asyncio.sleep(self._plan.seconds)

    async def _new_tables(self) -> None:
        client = SimulatedClient(self.cluster, "client")
        definition = {
            "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}],
            "BillingMode": "PAY_PER_REQUEST",
        }
        for number in range(NEW_TABLES):
            await make_table(client, definition | {"TableName": f"new-{number}"})
        await self._all_served()

    async def _lost_auto_admin(self) -> None:
        await (lost := self.cluster.auto_admin).crash()
        lost.start()
        await self._all_served()

    async def _lost_node(self) -> None:
        lost = self._random.choice(self._stand_ins)
        held = [each.id for each in self._control.topology.partitions.values() if each.replica_on(lost.place.id)]
        await lost.crash()

        def is_rebuilt() -> bool:
            records = map(self._control.topology.partition, held)
            return not any(each.leaving or each.replica_on(lost.place.id) for each in records)

        await self._expect(is_rebuilt, REBUILT_S, f"the replicas of {lost.name} are not rebuilt")
        await self._all_served()
        if (summary := self.cluster.auto_admin.service.summary).degraded or summary.sharing_zone:
            self.violations.append(f"after the rebuild: {summary}")

    async def _lost_zone(self) -> None:
        zone, replicas = self._random.choice(ZONES[1:]), self._control.catalog.counters.replica
        for member in self._stand_ins:
            if member.place.zone == zone:
                await member.crash()
        await self._all_served()
        await asyncio.sleep(REPLACE_S + self._plan.seconds)
        await self._expect(lambda: self._control.catalog.counters.replica > replicas, SERVES_S, "nothing is rebuilt")


def draw_scale(seed: int) -> ScalePlan:
    """A cluster that takes seconds to run."""
    random = Random(f"{seed}/plan")
    return ScalePlan(seconds=3.0, nodes=random.randint(9, 45), partitions_per_node=random.randint(3, 8))


def run_scale(seed: int, plan: ScalePlan) -> Outcome:
    """The outcome of one seed."""
    run = Scale(seed, plan).run()
    seconds = sum(each.seconds for each in run.measured.values())
    faults = Counter(event for event in run.measured if event.startswith("lost"))
    tally = Tally(messages=run.cluster.network.messages, virtual_seconds=seconds, faults=faults)
    return Outcome(seed, f"{plan.nodes} nodes", run.violations, tally, run.cluster.trace, "scale")
