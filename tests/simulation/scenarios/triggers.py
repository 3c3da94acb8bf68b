"""Mappings with drawn options follow a table through a storm, splits, rollovers and updates of the mappings."""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from random import Random
from typing import Any, Final

import msgspec
import orjson

from tests.simulation.checkers.streams import expected_changes
from tests.simulation.checkers.triggers import wrong_deliveries
from tests.simulation.faults.storm import DEFAULT_WEIGHTS
from tests.simulation.harness.shape import Shape, draw_shape
from tests.simulation.scenarios.scenario import (
    Failed,
    Outcome,
    Scenario,
    StormPlan,
    Tally,
    make_table,
    run_scenario,
)
from tests.simulation.workloads.functions import Invocation, SimulatedFunction
from tests.simulation.workloads.items import TABLE, ItemWorkload, table_definition
from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.cluster.consumer.backlog import first_waiting
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.cursor import latest
from trizone.dynamo.triggers.failures import Failure
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.router.service import Router
from trizone.router.streams.identifiers import stream_arn
from trizone.router.triggers.host import listing_of
from trizone.scenario.checkers.history import ItemHistory

WEIGHTS: Final = {**DEFAULT_WEIGHTS, "kill router": 4.0, "stopped process": 4.0}
CAUGHT_UP_SECONDS: Final = 90.0
"""After healing: a takeover, the backlog, and the last tumbling window by the slowest calendar."""
EVENTS: Final = ("INSERT", "MODIFY", "REMOVE")


@dataclass(frozen=True)
class TriggersPlan(StormPlan):
    """`mappings`: the options of each. `update_pause`: seconds between two updates, which hand a mapping over."""

    seconds: float = 20.0
    clients: int = 3
    think: tuple[float, float] = (0.02, 0.3)
    pause: tuple[float, float] = (0.3, 2.0)
    shape: Shape = field(default_factory=Shape)
    mappings: tuple[dict[str, Any], ...] = ({},)
    update_pause: float = 3.0


def draw_triggers(seed: int) -> TriggersPlan:
    """Three mappings on a table that splits. Half of the clusters also roll their shards over."""
    random = Random(f"{seed}/triggers")
    shape = draw_shape(random)
    settings = {**shape.settings, "stream_shard_seconds": random.choice((4.0, 14_400.0))}
    zones = random.choice(((1, 1, 1), (1, 1, 1), (2, 1, 1)))
    shape = replace(shape, zones=zones, partitions=random.choice((1, 2)), split_pause=(1.0, 5.0), settings=settings)
    mappings = tuple(_draw_options(random) for _ in range(3))
    return TriggersPlan(shape=shape, mappings=mappings, weights=WEIGHTS, small_stores=random.random() < 0.7)


def _draw_options(random: Random) -> dict[str, Any]:
    window = random.choice((0, 0, 0, 2))
    return {
        "batch_size": random.choice((1, 3, 10, 100)),
        "batching_window_s": random.choice((0, 0, 1)),
        "parallelization": 1 if window else random.choice((1, 3)),
        "retries_max": random.choice((-1, 0, 2)),
        "bisect": random.random() < 0.5,
        "reports_item_failures": random.random() < 0.5,
        "tumbling_window_s": window,
        "events": random.choice((EVENTS, random.sample(EVENTS, 2))),
    }


def run_triggers(seed: int, plan: TriggersPlan | None = None) -> Outcome:
    """Run one seed from beginning to end."""
    return run_scenario(lambda: _Triggers(seed, plan or draw_triggers(seed))).outcome()


class _Triggers(Scenario):
    def __init__(self, seed: int, plan: TriggersPlan) -> None:
        super().__init__(seed, plan, plan.shape)
        self._plan = plan
        self._history, random = ItemHistory(lambda: asyncio.get_running_loop().time()), self.cluster.random
        self._items = [ItemWorkload(client, self._history, random(f"{client.name}'s work")) for client in self.clients]
        self._random = random("mappings")
        self._mappings: dict[EventSourceMapping, Sequence[str]] = {}
        self._calls: dict[str, list[Invocation]] = defaultdict(list)
        self._failures: dict[str, list[Failure]] = {}
        self._terms: list[object] = []
        self._ended = 0.0
        for member in self.cluster.routers:
            member.on_start = self._deliver_from

    def _deliver_from(self, router: Router) -> None:
        def term_of(uuid: str) -> int:
            if (term := router.triggers.runners[0].consumers[uuid].term) not in self._terms:
                self._terms.append(term)
            return self._terms.index(term)

        router.triggers.deliver(partial(SimulatedFunction, self._calls, term_of, self._random))

    async def _in_router(self, work: Callable[[Router], Awaitable[Any]]) -> Any:
        """The result, or None after an error or the router's death."""

        async def run(router: Router) -> Any:
            with contextlib.suppress(ApiError):
                return await work(router)

        member = self._random.choice(self.cluster.routers)
        if member.process is None or member.router is None or not member.ready:
            return None
        task = member.process.start(run(member.router))
        await asyncio.wait([task])
        return None if task.cancelled() else task.result()

    async def prepare(self) -> None:
        await make_table(self.clients[0], table_definition(streamed=True))
        await self.settled(10.0)
        for number, options in enumerate(self._plan.mappings):
            if not await self._in_router(partial(self._create, str(number), dict(options))):
                raise Failed("a mapping cannot be made")

    async def _create(self, uuid: str, options: dict[str, Any], router: Router) -> bool:
        context, events = router.triggers.context, options.pop("events", EVENTS)
        await context.catalog.refresh()
        table = context.catalog.topology.table_named(TABLE)
        filters = () if events == EVENTS else tuple(orjson.dumps({"eventName": [each]}).decode() for each in events)
        arn = stream_arn(table, table.stream, context.region, context.account_id)
        mapping = EventSourceMapping(uuid, arn, f"{uuid}-", filters=filters, **options)
        await router.triggers.host(uuid).rows.create(latest((await listing_of(table, table.stream, context)).shards))
        await context.catalog.changes.change_record(MAPPINGS, uuid, lambda _: mapping)
        self._mappings[mapping] = events
        return True

    def work(self) -> Sequence[Callable[[], Awaitable[None]]]:
        return [*(workload.step for workload in self._items), self._update]

    async def _update(self) -> None:
        await asyncio.sleep(self._random.uniform(0, 2 * self._plan.update_pause))
        uuid = self._random.choice(list(self._mappings)).uuid

        def touched(mapping: EventSourceMapping) -> EventSourceMapping:
            return msgspec.structs.replace(mapping, function_arn=mapping.function_arn + "f")

        await self._in_router(lambda router: router.catalog.changes.change_record(MAPPINGS, uuid, touched))

    async def look(self) -> None:
        loop = asyncio.get_running_loop()
        until = loop.time() + CAUGHT_UP_SECONDS
        for mapping in self._mappings:
            while not await self._in_router(partial(self._has_caught_up, mapping.uuid)):
                if loop.time() > until:
                    raise Failed(f"{mapping} has not caught up {CAUGHT_UP_SECONDS:g} s after healing")
                await asyncio.sleep(0.5)
        self._ended = loop.time()

    async def _has_caught_up(self, uuid: str, router: Router) -> bool:
        host = router.triggers.host(uuid)
        listing = await host.shards()
        if await first_waiting(host, await host.load(), listing):
            return False
        self._failures[uuid] = await host.rows.failures(10_000)
        return True

    def check(self) -> None:
        changes = list(
            dict.fromkeys(change for each in expected_changes(self.cluster, TABLE).values() for change in each)
        )
        for mapping, events in self._mappings.items():
            expected = [change for change in changes if change.event in events]
            calls, failures = self._calls[mapping.uuid], self._failures[mapping.uuid]
            self.violations += wrong_deliveries(mapping, expected, calls, failures)

    def outcome(self) -> Outcome:
        """What was found."""
        operations, events = self._history.operations, self.cluster.totals.copy()
        events["calls of functions"] = sum(map(len, self._calls.values()))
        events["owners of mappings"] = len(self._terms)
        events["failure records"] = sum(map(len, self._failures.values()))
        answered = sum(operation.done is not None for operation in operations)
        tally = Tally(len(operations), answered, self.cluster.network.messages, self._ended, self.storm.counts, +events)
        return Outcome(
            self.cluster.seed, str(self.cluster.shape), self.violations, tally, self.cluster.trace, "triggers"
        )
