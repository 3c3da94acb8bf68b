"""Calendars go wrong in one zone and on the other services, while processes die and another zone may be down.

All checks use the true time. Two regions share a global table, and cannot hear each other during the faults, so only
their stamps decide which write wins.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from itertools import count
from random import Random
from typing import Final
from unittest.mock import patch

from tests.simulation.checkers.honest_status import honest_statuses
from tests.simulation.checkers.restores import WriteHistory, recovery_request, table_request
from tests.simulation.harness.cluster import Member
from tests.simulation.harness.linked_regions import EAST, TABLE, WEST, LinkedRegions
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.scenarios.scenario import Failed, Outcome, Tally
from tests.simulation.workloads import ageing
from tests.simulation.workloads.ageing import PRECISION_S, AgeingWorkload, key_of
from tests.support.simulated.machine import SimulatedClock, true_time
from tests.support.simulated.virtual_loop import run_virtual

HOUR_S: Final = 3600
DAY_S: Final = 24 * HOUR_S
OFFSETS_S: Final = (3, 20, 90, 15 * 60, 2 * HOUR_S, 2 * DAY_S, 40 * DAY_S, 400 * DAY_S, 20 * 365 * DAY_S)
KINDS: Final = ("node", "router", "auto-admin", "replicator")
ARCHIVED: Final = "archived"
ORDERED_AFTER_S: Final = 2.01
"""Of two writes in different regions that are further apart, the later wins."""
RECOVERY_S: Final = 30.0


@dataclass(frozen=True)
class ClocksPlan:
    """Which kinds of process go wrong, by how much, and what else happens."""

    kinds: tuple[str, ...] = ("node",)
    offset_s: float = 2 * HOUR_S
    is_lasting: bool = False
    """Whether the clocks are wrong from the cluster's first start. Otherwise they jump to and fro."""
    kills: bool = False
    zone_down: bool = False
    auto_admins: int = 1
    seconds: float = 8.0
    encrypted: bool = False
    small_stores: bool = True

    def __str__(self) -> str:
        notes = {"lasting": self.is_lasting, "kills": self.kills, "a zone down": self.zone_down}
        return ", ".join([f"{'+'.join(self.kinds)} off by {self.offset_s:+} s", *filter(notes.get, notes)])


def draw_clocks(seed: int) -> ClocksPlan:
    """Return the plan of a seed."""
    random = Random(f"{seed}/clocks")
    return ClocksPlan(
        kinds=random.choice([KINDS, KINDS, ("node",), *((kind,) for kind in KINDS)]),
        offset_s=random.choice(OFFSETS_S) * random.choice((-1, 1)),
        is_lasting=random.random() < 0.4,
        kills=random.random() < 0.6,
        zone_down=random.random() < 0.5,
        auto_admins=random.choice((1, 1, 3)),
    )


def run_clocks(seed: int, plan: ClocksPlan | None = None) -> Outcome:
    """Run one seed."""
    with patch("os.getpid", return_value=1), noticed_errors() as errors:
        outcome = run_virtual(_Clocks(seed, plan or draw_clocks(seed)).run())
    outcome.violations += errors
    return outcome


class _Clocks:
    def __init__(self, seed: int, plan: ClocksPlan) -> None:
        self._plan = plan
        settings = {"stream_retention": ageing.RETENTION_S}
        self._regions = LinkedRegions(EAST, WEST, seed=seed, auto_admins=plan.auto_admins, settings=settings)
        self._east = self._regions.clusters[EAST]
        self._random = self._east.random("wrong clocks")
        for cluster in self._regions.clusters.values():
            cluster.keys.configured = plan.encrypted
            for member in cluster.members:
                member.clock = SimulatedClock(boot_offset=self._random.uniform(0, 1e6))
        self._wrong_node, self._right_node, self._third_node = self._random.sample(self._east.nodes, 3)
        self._history = WriteHistory()
        self._winners: dict[str, str] = {}
        self._numbers = count()
        self._violations: list[str] = []
        self._tally = Tally()
        self._faults_end = 0.0
        self._workload: AgeingWorkload

    async def run(self) -> Outcome:
        try:
            await self._prepare()
            async with honest_statuses(self._regions.clusters.values(), self._violations):
                await self._storm()
            await self._check()
        except Failed as failed:
            self._violations.append(str(failed))
        finally:
            for cluster in self._regions.clusters.values():
                await cluster.close()
                self._violations += cluster.failures
        self._tally.messages = self._regions.network.messages
        self._tally.virtual_seconds = asyncio.get_running_loop().time()
        return Outcome(self._east.seed, str(self._plan), self._violations, self._tally, self._east.trace, "clocks")

    async def _prepare(self) -> None:
        if self._plan.is_lasting:
            self._set_offset(self._plan.offset_s)
        await self._regions.start()
        await self._regions.create(EAST)
        await self._must("CreateTable", table_request(ARCHIVED))
        created = await self._must("CreateTable", table_request(ageing.TABLE) | ageing.STREAM)
        await self._regions.replicate()
        expiry = {"Enabled": True, "AttributeName": ageing.ATTRIBUTE}
        await self._must("UpdateTimeToLive", {"TableName": ageing.TABLE, "TimeToLiveSpecification": expiry})
        await self._must("UpdateContinuousBackups", recovery_request(ARCHIVED), lambda body: "Latest" in str(body))
        description = created["TableDescription"]
        if not true_time() - 2 * RECOVERY_S < description["CreationDateTime"] <= true_time():
            self._violations.append("a table's creation is misdated")
        self._workload = AgeingWorkload(
            self._regions.clients[EAST], self._random, description["LatestStreamArn"], TABLE
        )

    # --- faults ---

    async def _storm(self) -> None:
        plan, workload = self._plan, self._workload
        self._faults_end = true_time() + plan.seconds
        self._regions.network.cut(self._east.replicators[0].name, self._regions.clusters[WEST].replicators[0].name)
        if plan.zone_down:
            self._tally.faults["zone down"] += 1
            await self._third_node.crash(power_lost=self._random.random() < 0.5)
        steps = [workload.put, workload.check_items, workload.check_stream, workload.transact, self._write_archived]
        steps += [self._write_in_both_regions, self._write_in_both_regions, self._let_wrong_node_lead]
        if plan.kills:
            steps.append(self._kill)
        if not plan.is_lasting:
            steps.append(self._jump)
        await asyncio.gather(*map(self._repeat, steps))
        self._violations += workload.violations
        self._tally.operations = workload.operations
        self._tally.answered = workload.operations - len(workload.unanswered)
        if not plan.kills:
            self._violations += [f"{operation} fails in every attempt" for operation in workload.unanswered]
        self._regions.network.mend()
        self._east.start()

    async def _repeat(self, step: Callable[[], Awaitable[None]]) -> None:
        while true_time() < self._faults_end:
            await step()
            await asyncio.sleep(self._random.uniform(0.05, 0.6))

    def _wrong_members(self) -> list[Member]:
        east = self._east
        by_kind = dict(zip(KINDS, ([self._wrong_node], east.routers, east.auto_admins, east.replicators), strict=True))
        return [member for kind in self._plan.kinds for member in by_kind[kind]]

    def _set_offset(self, offset_s: float) -> None:
        self._east.trace.note(f"the wrong clocks are off by {offset_s} s")
        for member in self._wrong_members():
            member.clock.skew = offset_s
        if offset_s:
            self._tally.faults.update(f"{kind} {'ahead' if offset_s > 0 else 'behind'}" for kind in self._plan.kinds)

    async def _jump(self) -> None:
        await asyncio.sleep(self._random.uniform(0, 1.5))
        self._set_offset(self._plan.offset_s)
        await asyncio.sleep(self._random.choice((0.1, 1.0, 3.0, 3.0)))
        self._set_offset(0)

    async def _let_wrong_node_lead(self) -> None:
        self._right_node.hand_over_all()
        self._third_node.hand_over_all()
        await asyncio.sleep(1)

    async def _kill(self) -> None:
        """Restart some processes. With a zone down, one survives: two clocks alone cannot tell which is right."""
        groups = [
            self._wrong_members(),
            [self._right_node],
            [self._wrong_node, self._right_node],
            self._east.auto_admins,
        ]
        if not self._plan.zone_down:
            groups.append(self._east.members)
        await asyncio.sleep(self._random.uniform(0.5, 2))
        victims = self._random.choice(groups)
        self._tally.faults["kill"] += len(victims)
        for member in victims:
            await member.crash()
        for member in self._random.sample(victims, len(victims)):
            await asyncio.sleep(self._random.uniform(0, 0.2))
            member.start()
        await asyncio.sleep(3)

    # --- writes ---

    async def _write_archived(self) -> None:
        key = f"k{self._random.randrange(8)}"
        write, operation, body = self._history.begin(ARCHIVED, key, true_time(), deletes=self._random.random() < 0.2)
        if (reply := await self._regions.clients[EAST].call(operation, body)) is not None and not reply.error:
            write.acknowledged = true_time()

    async def _write_in_both_regions(self) -> None:
        name = f"contested-{next(self._numbers)}"
        earlier, later = self._random.sample((EAST, WEST), 2)
        if await self._put(earlier, name):
            await asyncio.sleep(ORDERED_AFTER_S)
            if await self._put(later, name):
                self._winners[name] = later

    async def _put(self, region: str, name: str) -> bool:
        body = {"TableName": TABLE, "Item": key_of(name) | {"by": {"S": region}}}
        reply = await self._regions.clients[region].call("PutItem", body)
        return reply is not None and not reply.error

    # --- checks ---

    async def _check(self) -> None:
        """Lasting offsets stay during the checks: the cluster needs no correction to work."""
        for check in (self._check_restores, self._check_winners, self._check_deletions):
            try:
                await check()
            except Failed as failed:
                self._violations.append(str(failed))

    async def _check_deletions(self) -> None:
        deadline = true_time() + RECOVERY_S
        while overdue := await self._workload.overdue(self._faults_end):
            if true_time() > deadline:
                raise Failed(f"deletions do not resume: {overdue[:3]}")
            await asyncio.sleep(0.5)

    async def _check_restores(self) -> None:
        for number in range(2):
            name = f"restored-{number}"
            moment = self._faults_end - self._random.uniform(0, self._plan.seconds)
            request = {"SourceTableName": ARCHIVED, "TargetTableName": name, "RestoreDateTime": moment}
            await self._must("RestoreTableToPointInTime", request)
            items = (await self._must("Scan", {"TableName": name, "ConsistentRead": True}))["Items"]
            self._violations += self._history.differences(items, moment - PRECISION_S, moment + PRECISION_S)
            self._tally.events["restores compared"] += 1

    async def _check_winners(self) -> None:
        def has_later_writes(page: dict) -> bool:
            found = {item["id"]["S"]: item["by"]["S"] for item in page["Items"] if "by" in item}
            return self._winners.items() <= found.items()

        try:
            for region in (EAST, WEST):
                await self._must("Scan", {"TableName": TABLE, "ConsistentRead": True}, has_later_writes, region)
        except Failed as failed:
            raise Failed(f"the later writes do not win, which are {self._winners}: {failed}") from None
        self._tally.events["conflicts compared"] += len(self._winners)

    async def _must(self, operation: str, body: dict, until: Callable[[dict], bool] = bool, region: str = EAST) -> dict:
        """Repeat a request until its response fulfils `until`. Raises Failed."""
        deadline = true_time() + RECOVERY_S
        while True:
            reply = await self._regions.clients[region].call_once(operation, body)
            if reply is not None and not reply.error and until(reply.body):
                return reply.body
            if true_time() > deadline:
                raise Failed(f"{operation} {body} in {region} does not succeed: {reply}")
            await asyncio.sleep(0.3)
