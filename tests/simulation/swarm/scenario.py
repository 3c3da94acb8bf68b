"""A short storm, after which one zone keeps a fault and the cluster must be live. Then all is healed and checked."""

import asyncio
from collections import ChainMap
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from tests.simulation.checkers.liveness import Bounds, liveness_violations
from tests.simulation.checkers.replicas import IN_USE, describe, replicas_of, topology_of
from tests.simulation.faults.disks import is_indispensable
from tests.simulation.faults.lasting import LASTING, machines_in
from tests.simulation.faults.sickness import GRACE_S, SICKNESSES
from tests.simulation.harness.shape import ZONES
from tests.simulation.scenarios.scenario import MOVED_SECONDS, SCRUBBED, Failed, Outcome, run_scenario
from tests.simulation.scenarios.storm import ItemScenario
from tests.simulation.swarm import damage
from tests.simulation.swarm.disk_calls import DiskCalls
from tests.simulation.swarm.disk_errors import DiskErrors
from tests.simulation.swarm.plans import SwarmPlan, draw_swarm
from tests.simulation.swarm.thresholds import LOWERED, lowered
from tests.simulation.workloads.items import TABLE, table_definition
from tests.support.waiting import until

LOSING_LOGS: Final = ("wiped disk", "restored disk", "flipped bit in the log")
LOG_REPLICAS_S: Final = 15.0


def run_swarm(seed: int, plan: SwarmPlan | None = None) -> Outcome:
    """Run one seed from beginning to end."""
    plan = plan or draw_swarm(seed)
    with lowered(ChainMap(*map(LOWERED.get, plan.thresholds))):
        outcome = run_scenario(lambda: _Swarm(seed, plan)).outcome()
    return replace(outcome, about=f"{outcome.about}; {plan}", scenario="swarm")


class _Swarm(ItemScenario):
    _plan: SwarmPlan

    def __init__(self, seed: int, plan: SwarmPlan) -> None:
        super().__init__(seed, plan)
        self._changes_tables = False
        self._calls = DiskCalls(self.cluster)
        errors = DiskErrors(self.storm, self._calls, plan.focus)
        aimed = {"aimed page damage": damage.damage_page}
        self.storm.add_kinds(damage.KINDS | errors.kinds | {name: errors.aimed(each) for name, each in aimed.items()})

    async def main(self) -> None:
        with self._calls.watch():
            await super().main()

    async def prepare(self) -> None:
        """Write enough for a tree of some pages, and for a log that can be trimmed."""
        await super().prepare()
        for number in range(12):
            item = {"k": {"S": f"first-{number}"}, "s": {"S": "-"}, "n": {"N": "0"}, "padding": {"S": "x" * 1500}}
            await self.clients[0].call("PutItem", {"TableName": TABLE, "Item": item})

    def work(self) -> Sequence[Callable[[], Awaitable[None]]]:
        return [*super().work(), *[self._use_other_table] * self._plan.other_tables]

    async def _use_other_table(self) -> None:
        """Let stores be created, and moved to the trash."""
        call, table = self.clients[0].call, {"TableName": "other"}
        self._changes_tables = True
        await call("CreateTable", table_definition() | table)
        await call("PutItem", {"Item": {"k": {"S": "one"}, "s": {"S": "-"}}} | table)
        if await self.storm.last(0.0, 1.0):
            await call("DeleteTable", table)
        self._changes_tables = False

    async def _break(self) -> None:
        if self._plan.log_replicas:
            await self._bring_in_log_replicas()
        await super()._break()

    async def _bring_in_log_replicas(self) -> None:
        cluster = self.cluster
        zone = ZONES[cluster.shape.zones.index(3)]
        node = next(node for node in cluster.nodes if node.zone == zone and node.hosted_all())

        def stand_in() -> bool:
            return any(hosted.replica.log_only for each in cluster.nodes for hosted in each.hosted_all())

        async def bring_back() -> None:
            await self.storm.last(0.0, self._plan.seconds)
            self.storm.kept_down.discard(node)

        self.storm.kept_down.add(node)
        await node.crash()
        if not await until(stand_in, LOG_REPLICAS_S, step=0.1):
            raise Failed(f"no log replica stands in for {node.name}:\n{describe(cluster)}")
        cluster.totals["storms with log replicas"] += 1
        cluster.start_work(bring_back())

    async def heal(self) -> None:
        """Let one zone keep a fault, as soon as the nodes have read their disks and show that it can be spared."""
        cluster, storm, lasting = self.cluster, self.storm, self._plan.lasting
        await storm.heal()
        if not await until(self._tables_are_usable, MOVED_SECONDS, step=0.05):
            raise Failed("a table stays unfinished, or its key refused")
        if not await until(lambda: any(self._spare_zones()), MOVED_SECONDS, step=0.005):
            raise Failed(f"the cluster never again survives the loss of a zone:\n{describe(cluster)}")
        zone = storm.random.choice(list(self._spare_zones()))
        storm.counts[f"lasting {lasting}"] += 1
        cluster.totals["lasting faults beside the damaged zone"] += zone != storm.unlucky_zone
        cluster.trace.note(f"lasting fault in {zone}: {lasting}")
        bounds = Bounds(grace_s=GRACE_S) if lasting in SICKNESSES else Bounds()
        async with LASTING[lasting](storm, machines_in(cluster, zone)):
            if found := await liveness_violations(cluster, bounds):
                self.violations += [f"with {lasting} in {zone}:", *found]
        await storm.heal()

    def _tables_are_usable(self) -> bool:
        """Only auto-admin finishes a table or accepts a key again, and the lasting fault may end its only member."""
        if not (self._plan.other_tables or self.storm.counts["disabled key"]):
            return True
        topology = topology_of(self.cluster)
        tables = [topology.table_named(name) for name in topology.table_names()]
        is_usable = all(table.status == "ACTIVE" and not table.key_refusal for table in tables)
        return is_usable and self._keys_are_accepted() and not self._changes_tables

    def _spare_zones(self) -> Iterator[str]:
        """Yield the zones without which progress is promised."""
        cluster, storm = self.cluster, self.storm
        keeps_logs = not any(storm.counts[kind] for kind in LOSING_LOGS)
        for zone in ZONES:
            if not all(each.node and each.node.address for each in cluster.nodes if each.zone != zone):
                continue
            if self._is_last_partner(zone):
                continue
            if not is_indispensable(cluster, zone) and (zone == storm.unlucky_zone or (keeps_logs and self._overlap())):
                yield zone

    def _is_last_partner(self, zone: str) -> bool:
        """Whether a restarted replica needs the zone, because the third has not caught up after its own failure."""
        nodes = topology_of(self.cluster).nodes
        restarted = (hosted for node in self.cluster.nodes if node.zone != zone for hosted in node.hosted_all())
        partners = {each.node_of(it) for each in restarted if each.replica.out for it in each.replica.needed_voters}
        return any(nodes[node].zone == zone for node in partners & nodes.keys())

    def _overlap(self) -> bool:
        """Whether any replica's state and any other's log add up to all data, since the unlucky one may be damaged."""
        replicas = replicas_of(self.cluster)
        for partition in topology_of(self.cluster).partitions.values():
            logs = [hosted.replica for hosted in replicas.get(partition.id, ())]
            if partition.state in IN_USE and (
                len(logs) < len(partition.replicas)
                or any(each.log_only for each in logs)
                or min(each.durable for each in logs) < max(each.first_position for each in logs) - 1
            ):
                return False
        return True

    async def settled(self, seconds: float) -> None:
        """A repair that has failed backs off, so equal replicas may take as long as a move."""
        await super().settled(max(seconds, MOVED_SECONDS))

    async def look(self) -> None:
        if any(self.storm.counts[kind] for kind in SCRUBBED):  # a zone that was dead has yet to find its damage
            await asyncio.sleep(self.cluster.shape.settings["scrub_interval"])
            await self._repaired()
        await super().look()
