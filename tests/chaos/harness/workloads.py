"""Runs the simulation's workloads and checkers against real processes."""

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from random import Random
from typing import Any

from tests.chaos.harness.http_client import HttpClient
from tests.simulation.checkers.counters import wrong_counters
from tests.simulation.checkers.reads import invented_reads
from tests.simulation.workloads.client import Reply
from tests.simulation.workloads.items import ItemWorkload
from trizone.scenario.checkers.history import ItemHistory
from trizone.scenario.checkers.linearizability import check_item

SEED = 20_263
REST_S = 0.03


class WorkloadClient:
    """An HttpClient as the shared workloads want it, with as many connections as it has requests under way."""

    def __init__(self, client: HttpClient) -> None:
        self._client = client
        self._idle = [client]

    @property
    def name(self) -> str:
        """For the history."""
        return self._client.name

    async def call(self, operation: str, body: dict[str, Any]) -> Reply | None:
        """The reply, after retries with one invocation id; None when none of them brought a clear one."""
        client = self._idle.pop() if self._idle else self._client.twin()
        outcome = await client.send(operation, body)
        self._idle.append(client)
        if outcome.error is None:
            return None
        return Reply(outcome.error, outcome.body, outcome.doubtful, outcome.last_sent)


@asynccontextmanager
async def working(workloads: Sequence[ItemWorkload]) -> AsyncIterator[None]:
    """The clients work for as long as the block runs; each ends what it has begun."""
    over = asyncio.Event()

    async def work(workload: ItemWorkload, random: Random) -> None:
        while not over.is_set():
            await workload.step()
            await asyncio.sleep(2 * REST_S * random.random())

    async with asyncio.TaskGroup() as group:
        for number, workload in enumerate(workloads):
            group.create_task(work(workload, Random(f"{SEED} rest {number}")))
        try:
            yield
        finally:
            over.set()


def violations(history: ItemHistory) -> Iterator[str]:
    """Whatever the history shows that must never happen."""
    yield from history.unexpected
    for key, operations in history.strong_by_key():
        if stuck := check_item(operations):
            yield f"{key} is not linearizable:\n{stuck}"
    yield from wrong_counters(history.operations)
    yield from invented_reads(history.operations)
