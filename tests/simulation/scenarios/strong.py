"""A table gets strong consistency across three regions, is written everywhere and dissolved, while everything breaks.

The invariants are numbered as in docs/developing/strong-regions.md.
"""

import asyncio
import math
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any, Final
from unittest.mock import patch

from tests.simulation.checkers import journals as checks
from tests.simulation.checkers.global_indexes import unfinished_indexes, wrong_indexes
from tests.simulation.checkers.honest_status import honest_statuses
from tests.simulation.checkers.replicas import all_served, describe, owners_of, topology_of
from tests.simulation.faults.journals import WEIGHTS, JournalFaults, order_detach, owned_journals
from tests.simulation.faults.splits import Splitter
from tests.simulation.faults.storm import DEFAULT_WEIGHTS, Storm
from tests.simulation.harness.agreed_log import AgreedLog, watching
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.region_cluster import RegionCluster, RegionsNetwork
from tests.simulation.harness.seeds import with_pauses
from tests.simulation.harness.shape import SEGMENT_BYTES, Shape
from tests.simulation.harness.trace import Trace
from tests.simulation.scenarios.regions import REGIONS
from tests.simulation.scenarios.scenario import Failed, Outcome, Tally, make_table, started
from tests.simulation.workloads.items import TABLE, table_definition
from tests.simulation.workloads.streams import StreamReader
from tests.simulation.workloads.strong import KEYS, StrongHistory, StrongWorkload
from tests.support.simulated.process import current_process
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.catalog.witnesses import WITNESSES
from trizone.dynamo.journals import JOURNALS
from trizone.dynamo.table import Table
from trizone.replicator.strong import admission, applier, log, roll_call

DAY: Final = 86_400.0
PAUSE_SECONDS: Final = 10.0
"""Within so long after a region has failed, the others serve."""
SETTLED_SECONDS: Final = 90.0
WITHIN: Final = {kind: weight for kind, weight in DEFAULT_WEIGHTS.items() if kind != "calendar jump"}
"""That fault would set one machine's calendar days apart from the rest of its region."""


@dataclass(frozen=True)
class StrongPlan:
    """`races`: direct writes meet the creation. `dissolvers`: how many regions ask to dissolve during the storm; the
    table is dissolved after it otherwise. `small`: the journal's memory limits are tiny. `readers`: clients per region
    that only read. `one_way`: seconds between regions. `restores`: one region goes back to copies of its disks."""

    seconds: float = 10.0
    clients: int = 2
    readers: int = 0
    think: tuple[float, float] = (0.0, 0.2)
    within: Mapping[str, float] = field(default_factory=lambda: WITHIN)
    pause_within: tuple[float, float] = (1.0, 6.0)
    between: Mapping[str, float] = field(default_factory=lambda: WEIGHTS)
    pause_between: tuple[float, float] = (0.5, 3.0)
    lasts: tuple[float, float] = (0.5, 6.0)
    witness: bool = False
    replicators: int = 2
    indexed: bool = False
    splits: bool = False
    races: bool = False
    calm_start: bool = True
    dissolvers: int = 0
    small: bool = False
    one_way: float = 0.02
    days_apart: float = 3.0
    small_stores: bool = True
    encrypted: bool = False
    restores: bool = False


def draw_strong(seed: int) -> StrongPlan:
    random = Random(f"{seed}/strong")
    plan = StrongPlan(
        within=with_pauses(WITHIN, seed, share=0.3),
        witness=random.random() < 0.5,
        replicators=random.choice((1, 2, 2)),
        indexed=random.random() < 0.3,
        splits=random.random() < 0.5,
        races=random.random() < 0.1,
        calm_start=random.random() < 0.75,
        dissolvers=random.choice((0, 0, 0, 1, 2)),
        small=random.random() < 0.5,
        one_way=random.choice((0.0, 0.02, 0.1)),
    )
    # A survivor that goes back would lose its direct writes, as any plain table does.
    return replace(plan, restores=not plan.dissolvers and random.random() < 0.5)


def run_strong(seed: int, plan: StrongPlan | None = None) -> Outcome:
    """Run one seed from beginning to end."""
    plan = plan or draw_strong(seed)
    limits = ((admission, "KEY_BYTES_MAX", 300), (applier, "CACHE_BYTES", 600), (log, "FLUSH_ENTRIES", 2))
    with ExitStack() as stack:
        for module, name, value in limits if plan.small else ():
            stack.enter_context(patch.object(module, name, value))
        if plan.restores:  # the storm may take a copy just as another region leaves, which nothing shows later
            stack.enter_context(patch.object(roll_call, "WAIT_SECONDS", math.inf))
        run = _Strong(seed, plan)
        with patch("os.getpid", return_value=1), noticed_errors() as errors, watching(run.log_of_current):
            stack.enter_context(run.journal.watch())
            stack.enter_context(run.between.installed())
            run_virtual(run.main())
    return run.outcome(errors)


class _Strong:
    """One run of one seed."""

    def __init__(self, seed: int, plan: StrongPlan) -> None:
        self._seed, self._plan, self._random = seed, plan, Random(f"{seed}/story")
        self._violations: list[str] = []
        self._events: Counter[str] = Counter()
        self._written: set[Any] = set()
        self._agreed_to_dissolve: set[str] = set()
        self._ended, self._stayed_strong = 0.0, False
        self.journal = checks.AgreedJournal()
        self._network = RegionsNetwork(Random(f"{seed}/network"), Trace())
        self._network.between_regions = plan.one_way
        self._of = {name: self._cluster(name) for name in REGIONS}
        self._replicas = REGIONS[:2] if plan.witness else REGIONS
        self._history = StrongHistory(lambda: asyncio.get_running_loop().time())
        self._clients = {
            name: [SimulatedClient(cluster, f"{name}.client-{number}") for number in range(plan.clients + plan.readers)]
            for name, cluster in self._of.items()
        }
        self._work = {
            name: [
                StrongWorkload(each, self._history, self._of[name].random(each.name)) for each in self._clients[name]
            ]
            for name in self._replicas
        }
        self._storms = [
            Storm(cluster, self._clients[name], weights=plan.within, pause=plan.pause_within)
            for name, cluster in self._of.items()
        ]
        self.between = JournalFaults(
            list(self._of.values()),
            self._network,
            Random(f"{seed}/between"),
            weights={**plan.between, "region restored": sum(plan.between.values())} if plan.restores else plan.between,
            pause=plan.pause_between,
            lasts=plan.lasts,
        )

    def _cluster(self, name: str) -> RegionCluster:
        plan, random = self._plan, self._random
        settings = {"log_segment_bytes": SEGMENT_BYTES}
        shape = Shape(
            partitions=random.choice((1, 2)), settings=settings, split_pause=(1.0, 7.0) if plan.splits else None
        )
        cluster = RegionCluster(
            self._seed,
            name,
            REGIONS,
            self._network,
            shape=shape,
            silence=0.5,
            replicators=plan.replicators,
            settings={},
        )
        cluster.keys.configured = plan.encrypted
        off = random.uniform(-plan.days_apart, plan.days_apart) * DAY
        for member in cluster.members:
            member.clock.skew += off
        return cluster

    def log_of_current(self) -> AgreedLog:
        """The agreed log of the region whose code is running."""
        process = current_process()
        assert process is not None
        return self._of[process.name.partition(".")[0]].agreed

    def outcome(self, errors: list[str]) -> Outcome:
        history, plan = self._history, self._plan
        self._events += Counter({"conflicts": len(history.conflicts), "journal epochs": len(self.journal.leaders)})
        self._events["journal writes"] = 0 if self._violations else len(list(self.journal.rows()))
        tally = Tally(
            operations=len(history.operations) + len(history.refused),
            answered=sum(each.done is not None for each in history.operations),
            messages=self._network.messages,
            virtual_seconds=self._ended,
            faults=sum((storm.counts for storm in self._storms), self.between.counts),
            events=sum((cluster.totals for cluster in self._of.values()), self._events),
        )
        about = f"{len(self._replicas)} replicas, {plan.replicators} replicators each, {plan.dissolvers} dissolve early"
        assert self._network.trace is not None
        violations = [*self.journal.wrong[:3], *errors, *self._violations]
        return Outcome(self._seed, about, violations, tally, self._network.trace, "strong")

    # --- the run ---

    async def main(self) -> None:
        try:
            await asyncio.gather(*map(started, self._of.values()))
            async with honest_statuses(self._of.values(), self._violations):
                await self._storm()
            if self.between.lost and await self._has_lost_its_survivor():
                await self._detach()
            else:
                await self._finish()
        except Failed as failed:
            self._violations.append(str(failed))
        self._written.update(*self.journal.values().values())
        self._violations += [*self._history.unexpected, *checks.unlinearizable(self._history, self._written)]  # 1
        self._violations += [*self.journal.lost_updates(), *checks.needless_conflicts(self._history)]  # 3, 6
        self._ended = asyncio.get_running_loop().time()
        for cluster in self._of.values():
            await cluster.close()
            self._violations += cluster.failures + cluster.agreed.wrong

    async def _finish(self) -> None:
        await self._expect("the table has no settled mode", self._is_settled)
        self._stayed_strong = self._states() != [None]
        if self._stayed_strong and not self.between.lost:
            await self._lose_a_region()
        await self._compare([name for name in self._holders() if name != self.between.lost or not self._stayed_strong])
        await self._dissolve_for_good()

    async def _has_lost_its_survivor(self) -> bool:
        """Whether the table was dissolved in favour of the region that then lost its copy."""
        await asyncio.sleep(PAUSE_SECONDS if self._plan.dissolvers else 0.0)
        table = self._table(self.between.lost)
        return self.journal.survivor == self.between.lost and table is not None and table.journal is not None

    async def _detach(self) -> None:
        """The operator's remedy, after which another replica has every acknowledged write."""
        region = next(name for name in self._replicas if name != self.between.lost)
        await order_detach(self._of[region], TABLE)
        await self._expect("the table is not detached", lambda: (table := self._table(region)) and not table.journal)
        await self._compare([region])
        self._events["detached"] += 1

    def _give_up_lost_copy(self) -> None:
        """As an operator would: no region waits for one that has lost its copy. The other two have all writes."""
        for cluster in self._of.values():
            for journal in owned_journals(cluster) if self.between.lost else ():
                if journal.awaited_region == self.between.lost:
                    journal.accept_loss()
                    self._events["losses accepted"] += 1

    async def _storm(self) -> None:
        plan, random, over = self._plan, self._random, asyncio.Event()
        await make_table(self._clients[REGIONS[0]][0], table_definition(indexed=plan.indexed, streamed=True))
        await self._expect("the table is not made", lambda: self._status(REGIONS[0]) == "ACTIVE")

        async def race() -> None:
            await asyncio.sleep(random.uniform(0.0, 0.02))
            await self._work[REGIONS[0]][0].put(KEYS[0])

        async def work(workload: StrongWorkload, number: int) -> None:
            while not over.is_set():
                await workload.step(reads_only=number >= plan.clients)
                await asyncio.sleep(random.uniform(*plan.think))

        async def dissolve(region: str, after: float) -> None:
            await asyncio.sleep(after)
            await self._update(region, "Delete")

        await asyncio.gather(self._update(REGIONS[0], "Create"), *([race()] if plan.races else []))
        if plan.calm_start:
            await self._expect("the table has no settled mode", self._is_settled)
        end = random.uniform(0.3, 1.0) * plan.seconds
        working: list[Awaitable[None]] = [
            *(work(each, number) for region in self._work.values() for number, each in enumerate(region)),
            *(dissolve(name, end + random.uniform(0, 0.2)) for name in random.sample(self._replicas, plan.dissolvers)),
        ]
        all_work = asyncio.gather(*working)
        for storm in self._storms:
            storm.cluster.start_work(Splitter(storm).run())
        await asyncio.gather(self.between.run(plan.seconds), *(storm.run(plan.seconds) for storm in self._storms))
        over.set()
        for storm in self._storms:
            await storm.heal()
        await all_work
        for storm in self._storms:
            for name in sorted(storm.drained):
                await storm.stop_draining(name)

    async def _update(self, region: str, action: str) -> None:
        """Ask a region to create or delete the other two."""
        body: dict[str, Any] = {"TableName": TABLE}
        body["ReplicaUpdates"] = [{action: {"RegionName": each}} for each in self._replicas if each != region]
        body |= {"GlobalTableWitnessUpdates": [{action: {"RegionName": REGIONS[2]}}]} if self._plan.witness else {}
        body |= {"MultiRegionConsistency": "STRONG"} if action == "Create" else {}
        reply = await self._clients[region][0].call("UpdateTable", body)
        if action == "Delete" and reply is not None and not reply.error:
            self._agreed_to_dissolve.add(region)

    async def _lose_a_region(self) -> None:
        """7: requests succeed with one region and one node of each other region down."""
        await self._expect("the regions do not recover", self._are_whole)
        await self._read_all(self._replicas)
        lost = self._random.choice(REGIONS)
        for storm in self._storms:
            storm.keeps_down = True
        for name, cluster in self._of.items():
            for member in cluster.members if name == lost else [self._random.choice(cluster.nodes)]:
                await member.crash(power_lost=self._random.random() < 0.5)
        began, left = self._history.now(), [name for name in self._replicas if name != lost]
        await asyncio.gather(
            *(self._succeeds(name, self._work[name][0].put, key) for name, key in zip(left, KEYS, strict=False))
        )
        await self._read_all(left)
        if (pause := self._history.now() - began) > PAUSE_SECONDS:
            raise Failed(f"without {lost}, the other regions served only after {pause:.1f} s")
        for storm in self._storms:
            storm.keeps_down = False
            storm.cluster.start()
        await self._expect("the regions do not recover", self._are_whole)
        self._events["regions lost under load"] += 1

    async def _compare(self, regions: list[str]) -> None:
        """4 and 5: what each region's stream has of the writes, and its index."""
        await self._expect("not every partition is served", lambda: all(all_served(self._of[name]) for name in regions))
        if self._stayed_strong:
            await self._read_all(regions)  # after a barrier in each region, no write of a dead process can follow
            await self._expect("a region does not catch up", lambda: self._has_applied(regions))
        await self._read_all(regions)
        for name in regions:
            cluster = self._of[name]
            reader = StreamReader(SimulatedClient(cluster, f"{name}.reader"), TABLE, cluster.random("reader"))
            await reader.drain(20)
            is_direct = self._plan.races or not self._stayed_strong
            if name != self.between.restored:  # a refill leaves out the values in between
                self._violations += checks.out_of_order(name, reader.read, self.journal, has_direct_writes=is_direct)
                self._violations += checks.miscounted(self._history, [change.new for change in reader.read])
            self._violations += reader.wrong
            self._written.update(change.new for change in reader.read)
            await self._expect(
                f"the index of {name} stays wrong", lambda cluster=cluster: not any(_index_faults(cluster))
            )

    async def _dissolve_for_good(self) -> None:
        """One plain table is left, with the same items, and nothing of the journal."""
        self._events["strong after the storm" if self._stayed_strong else "plain after the storm"] += 1
        if self._stayed_strong:
            if not self.between.lost:
                await self._expect("the journal is not trimmed", self._is_trimmed)
            await self._update(
                self._random.choice([each for each in self._replicas if each != self.between.lost]), "Delete"
            )
        await self._expect("something is left of the journal", lambda: len(self._holders()) == 1 and self._is_clean())
        (survivor,) = self._holders()
        await self._read_all([survivor])
        await self._succeeds(survivor, self._work[survivor][0].put, KEYS[0])

    async def _read_all(self, regions: Any) -> None:
        await asyncio.gather(*(self._succeeds(name, self._work[name][0].get, key) for name in regions for key in KEYS))

    async def _succeeds(self, region: str, request: Callable[[str], Awaitable[bool]], key: str) -> None:
        deadline = self._history.now() + SETTLED_SECONDS
        while not await request(key):
            if self._history.now() > deadline:
                raise Failed(f"{region} does not serve:\n{self._describe()}")
            self._give_up_lost_copy()
            await asyncio.sleep(0.2)

    async def _expect(self, otherwise: str, condition: Callable[[], bool]) -> None:
        def holds() -> bool:
            self._give_up_lost_copy()
            return condition()

        if not await until(holds, SETTLED_SECONDS, step=0.1):
            raise Failed(f"{otherwise}:\n{self._describe()}")

    # --- what the catalogs and replicators show ---

    def _table(self, region: str) -> Table | None:
        return topology_of(self._of[region]).table_named(TABLE)

    def _status(self, region: str) -> str:
        return table.status if (table := self._table(region)) else ""

    def _holders(self) -> list[str]:
        return [name for name in REGIONS if self._table(name)]

    def _states(self) -> list[str | None]:
        return [table.journal and table.journal.state for name in REGIONS if (table := self._table(name))]

    def _is_settled(self) -> bool:
        states = [
            state for name, state in zip(self._holders(), self._states(), strict=True) if name != self.between.lost
        ]
        healthy = [cluster for name, cluster in self._of.items() if name != self.between.lost]
        is_asked = any(each.journal.state == "ENDING" for cluster in healthy for each in owned_journals(cluster))
        is_asked |= bool(self._agreed_to_dissolve - {self.between.lost})  # the reply can precede the nodes' catalogs
        return self._states() == [None] or (
            len(self._holders()) == len(self._replicas) and set(states) == {"ACTIVE"} and not is_asked
        )

    def _are_whole(self) -> bool:
        """Whether every replica of every partition votes, so that any one node may fail."""
        return all(
            sum(
                hosted.replica.in_sync(member.clock.boottime())
                for member in cluster.nodes
                for hosted in member.hosted_all()
                if hosted.partition_id == partition
            )
            >= len(cluster.nodes)
            for cluster in self._of.values()
            for partition in owners_of(cluster)
        ) and all(map(_votes, self._of.values()))

    def _has_applied(self, regions: list[str]) -> bool:
        last = len(self.journal.entries)
        return all(
            any(each.open and each.open.log.applied == last for each in owned_journals(self._of[name]))
            for name in regions
        )

    def _is_trimmed(self) -> bool:
        return all(
            [each.open and each.status().kept for each in owned_journals(cluster)] == [0]
            for cluster in self._of.values()
        )

    def _is_clean(self) -> bool:
        """Of the journals' table only the owner's row may stay."""
        for cluster in self._of.values():
            topology = topology_of(cluster)
            table = topology.internal_table(JOURNALS)
            copies = [
                each
                for members in owners_of(cluster).values()
                for each in members
                if table and each.table_id == table.id
            ]
            if WITNESSES.all(topology.records) or any(
                each.partition.applied.items > 1 for each in copies if each.serving
            ):
                return False
        return self._states() == [None]

    def _describe(self) -> str:
        return "\n".join(
            f"{name}: {(table := self._table(name)) and (table.journal, table.replicas)}\n"
            f"{[each.status() for each in owned_journals(cluster)]}\n{describe(cluster)}"
            for name, cluster in self._of.items()
        )


def _votes(cluster: RegionCluster) -> bool:
    """Whether the region runs its journal once, has passed the roll call, and has recovered from any restore."""
    opened = [each.open for each in owned_journals(cluster)]
    return len(opened) == 1 and all(each and each.roll_call.is_admitted and not each.refusal for each in opened)


def _index_faults(cluster: RegionCluster) -> Iterator[str]:
    yield from unfinished_indexes(cluster)
    yield from wrong_indexes(cluster)
