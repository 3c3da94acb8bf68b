"""Measures what clients see while one of three nodes keeps a fault from `ROWS`.

Puts go to one table and strong reads to an idle one, at a fixed rate, through both routers in turn. Nothing is retried.
"""

import asyncio
import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final
from unittest.mock import patch

from tests.simulation.checkers.replicas import converged, describe
from tests.simulation.faults.sickness import GRACE_S, ROWS, busiest
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import RouterMember, SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import START_SECONDS, Failed, make_table, started
from tests.support.scratch import scratch_space
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until

WRITTEN, IDLE = "written", "idle"
KEYS: Final = 61
"""Odd, so that each of two routers gets every key."""
TIMEOUT_S: Final = 5.0
WARM_UP_S: Final = 3.0
RECOVERY_S: Final = 30.0


@dataclass(frozen=True)
class Load:
    """The fault lasts `seconds`. Requests count if they begin at least `grace_s` after it has."""

    seconds: float = 60.0
    grace_s: float = GRACE_S
    rate: float = 20.0
    """Of puts a second, and also of reads."""
    partitions: int = 3


@dataclass(frozen=True)
class Latencies:
    """The seconds that each request took, in rising order. Infinity stands for no success within `TIMEOUT_S`."""

    seconds: list[float]

    @property
    def errors(self) -> int:
        return self.seconds.count(math.inf)

    @property
    def p99_s(self) -> float:
        return self.seconds[math.ceil(0.99 * len(self.seconds)) - 1]


@dataclass(frozen=True)
class Measurement:
    """What clients saw with one fault."""

    row: str
    puts: Latencies
    reads: Latencies

    @property
    def errors(self) -> int:
        return self.puts.errors + self.reads.errors


def measure(row: str, seed: int = 1, load: Load = Load()) -> Measurement:
    """Give the fault of this row to the node that leads most partitions, measure, and end the fault.

    Raises Failed if a process meets an unexpected error, or the replicas do not become equal afterwards.
    """
    with scratch_space(), patch("os.getpid", return_value=1), noticed_errors() as errors:
        measurement = run_virtual(_Run(seed, load).measure(row))
    if errors:
        raise Failed("\n".join(errors))
    return measurement


class _Run:
    def __init__(self, seed: int, load: Load) -> None:
        self._load = load
        self._cluster = SimulatedCluster(seed, shape=Shape(partitions=load.partitions))
        self._clients = [self._client_of(router) for router in self._cluster.routers]

    def _client_of(self, router: RouterMember) -> SimulatedClient:
        client = SimulatedClient(self._cluster, f"client-of-{router.name}")
        client.routers = [router]
        return client

    async def measure(self, row: str) -> Measurement:
        cluster, load = self._cluster, self._load
        try:
            await self._prepare()
            async with ROWS[row](cluster, busiest(cluster.nodes)):
                puts, reads = await self._work(load.seconds)
            await self._settle(RECOVERY_S)
        finally:
            await cluster.close()
        if cluster.failures:
            raise Failed("\n".join(cluster.failures))
        skipped = round(load.grace_s * load.rate)
        return Measurement(row, Latencies(sorted(puts[skipped:])), Latencies(sorted(reads[skipped:])))

    async def _prepare(self) -> None:
        await started(self._cluster)
        for name in (WRITTEN, IDLE):
            await make_table(self._clients[0], _definition(name))
        await self._settle(START_SECONDS)
        await self._work(WARM_UP_S)

    async def _settle(self, seconds: float) -> None:
        if not await until(lambda: converged(self._cluster), seconds, step=0.1):
            raise Failed(f"the replicas are not equal after {seconds:g} s without a fault:\n{describe(self._cluster)}")

    async def _work(self, seconds: float) -> tuple[list[float], list[float]]:
        """Return the latencies of the puts and of the reads, in the order of their starts."""
        return await asyncio.gather(self._send("PutItem", _put, seconds), self._send("GetItem", _read, seconds))

    async def _send(self, operation: str, body_of: Callable[[int], dict[str, Any]], seconds: float) -> list[float]:
        """Start one request in each interval, at a random moment, so that none keeps step with a periodic fault."""
        now, random = asyncio.get_running_loop().time, self._cluster.random(operation)
        began, requests = now(), []
        for number in range(round(seconds * self._load.rate)):
            await asyncio.sleep(began + (number + random.random()) / self._load.rate - now())
            client = self._clients[number % len(self._clients)]
            requests.append(asyncio.create_task(timed(client, operation, body_of(number))))
        return await asyncio.gather(*requests)


async def timed(client: SimulatedClient, operation: str, body: dict[str, Any]) -> float:
    now = asyncio.get_running_loop().time
    began = now()
    try:
        reply = await asyncio.wait_for(client.call_once(operation, body), TIMEOUT_S)
    except TimeoutError:
        return math.inf
    return math.inf if reply is None or reply.error else now() - began


def _definition(name: str) -> dict[str, Any]:
    return {
        "TableName": name,
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    }


def _key(number: int) -> dict[str, Any]:
    return {"id": {"S": f"key-{number % KEYS}"}}


def _put(number: int) -> dict[str, Any]:
    return {"TableName": WRITTEN, "Item": {**_key(number), "n": {"N": str(number)}}}


def _read(number: int) -> dict[str, Any]:
    return {"TableName": IDLE, "Key": _key(number), "ConsistentRead": True}
