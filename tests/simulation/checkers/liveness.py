"""Clients of every router see bounded errors, pauses and staleness, on every partition.

`liveness_violations` takes a cluster in any state, and heals nothing. It adds a counter item to each partition of each
table with string keys. The routers take turns in raising these counters, reading them strongly, and scanning the tables
and their indexes. All routers read them eventually all the time, because one that only reads learns of no new leader.
Partitions that no counter reaches, such as the ledger's, must at least have a leader that serves.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from tests.simulation.checkers.replicas import all_served, describe, topology_of
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import RouterMember, SimulatedCluster
from tests.support.waiting import until
from trizone.cluster.key_range import KeyRange
from trizone.dynamo.keys import row_key
from trizone.dynamo.table import Table

PROBE_INTERVAL_S: Final = 0.5
SCAN_INTERVAL_S: Final = 2.0
KEYS_TRIED: Final = 2000
"""A split can leave a range so narrow that none of so many keys falls into it. Only the scans read that one."""


@dataclass(frozen=True)
class Bounds:
    """What clients must put up with."""

    grace_s: float = 1.5
    """Nothing is asked for so long: an election takes 1 s, and a disk counts as full for 1 s after a failure."""
    recovery_s: float = 14.5
    """Then every partition must serve within so long: a roll call of 4 s, and two tries at a snapshot of 5 s each."""
    error_share: float = 0.02
    """Of one router's requests, which are not retried."""
    pause_s: float = 4.0
    """Without a success of one kind of request, from one router to one partition: 3 s to notice a lost batch."""
    staleness_s: float = 3.0
    """How long before an eventually consistent read a write that it misses may have been acknowledged."""
    turn_s: float = 2 * PROBE_INTERVAL_S
    """How long each router writes. The first does so for `staleness_s` more. Faults with relapses need long turns."""


async def liveness_violations(cluster: SimulatedCluster, bounds: Bounds = Bounds()) -> list[str]:
    """Probe the cluster for some virtual seconds. Return the bounds that it breaks, and then its replicas' states."""

    def serves() -> bool:
        tables = topology_of(cluster).table_names()  # without auto-admin, routers poll the nodes for new ones
        return all_served(cluster) and all(
            member.ready and member.router.catalog.topology.table_names() == tables for member in cluster.routers
        )

    await asyncio.sleep(bounds.grace_s)
    found = []
    if not await until(serves, bounds.recovery_s, step=0.1):
        found.append(f"recovery: not every partition and router serves after {bounds.recovery_s:g} s")
    found += await _Probes(cluster, bounds).run()
    return [*found, describe(cluster)] if found else []


@dataclass
class _CounterItem:
    """`address` names its table and key in a request. `acknowledged` has the time at which each value was."""

    name: str
    address: dict[str, Any]
    acknowledged: dict[int, float] = field(default_factory=dict)

    def staleness_s(self, value: int, asked_at: float) -> float:
        return max((asked_at - at for newer, at in self.acknowledged.items() if newer > value), default=0.0)


class _Probes:
    def __init__(self, cluster: SimulatedCluster, bounds: Bounds) -> None:
        self._cluster, self._bounds = cluster, bounds
        self._now = asyncio.get_running_loop().time
        self._clients = {router.name: self._client_of(router) for router in cluster.routers}
        topology = topology_of(cluster)
        self._tables = [topology.table_named(name) for name in topology.table_names()]
        self._counters = [
            _CounterItem(f"partition {partition.id}", {"TableName": table.name, "Key": key})
            for table in self._tables
            for partition in topology.partitions_of(table.id)
            if (key := _key_in(table, partition.keys))
        ]
        self._requests: Counter[str] = Counter()
        self._errors: defaultdict[str, list[str]] = defaultdict(list)
        self._found: dict[str, str] = {}

    def _client_of(self, router: RouterMember) -> SimulatedClient:
        client = SimulatedClient(self._cluster, f"probe-{router.name}-{self._now():.3f}")
        client.routers = [router]
        return client

    async def run(self) -> list[str]:
        if not self._counters:
            return ["no running node knows a table with string keys, so nothing can be probed"]
        turn_s = self._bounds.turn_s + self._bounds.staleness_s
        for writer in self._cluster.random("probes").sample(list(self._clients), len(self._clients)):
            await asyncio.gather(*self._turn(writer, self._now() + turn_s))
            turn_s = self._bounds.turn_s
        for router, errors in self._errors.items():
            if len(errors) > self._bounds.error_share * self._requests[router]:
                self._found[f"errors: {router}"] = f"fails {len(errors)} of {self._requests[router]}: {errors[0]}"
        return [f"{subject} {finding}" for subject, finding in self._found.items()]

    def _turn(self, writer: str, end: float) -> Iterator[Awaitable[None]]:
        repeat = partial(self._repeat, end)
        yield repeat("some partition's leader", self._is_led)
        for counter in self._counters:
            yield repeat(f"{writer} writing {counter.name}", partial(self._write, writer, counter))
            yield repeat(f"{writer} strongly reading {counter.name}", partial(self._read, writer, counter, strong=True))
            for router in self._clients:
                yield repeat(f"{router} reading {counter.name}", partial(self._read, router, counter, strong=False))
        for table in self._tables:
            indexes = [{"IndexName": index.name} for index in table.global_indexes if index.status == "ACTIVE"]
            for source in ({"ConsistentRead": True}, *indexes):
                scan = partial(self._scan, writer, {"TableName": table.name, "Select": "COUNT", **source})
                yield repeat(f"{writer} scanning {source.get('IndexName', table.name)}", scan, SCAN_INTERVAL_S)

    async def _repeat(
        self, end: float, name: str, probe: Callable[[], Awaitable[bool]], interval_s: float = PROBE_INTERVAL_S
    ) -> None:
        while self._now() < end:
            try:
                async with asyncio.timeout(self._bounds.pause_s):
                    while not await probe():  # noqa: ASYNC110
                        await asyncio.sleep(PROBE_INTERVAL_S)
            except TimeoutError:
                self._found[f"pause: {name}"] = f"has no success in the {self._bounds.pause_s:g} s to {self._now():.1f}"
            await asyncio.sleep(min(interval_s, end - self._now()))

    async def _is_led(self) -> bool:
        return all_served(self._cluster)

    async def _write(self, router: str, counter: _CounterItem) -> bool:
        update = {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
        body = await self._call(router, "UpdateItem", {**counter.address, **update, "ReturnValues": "UPDATED_NEW"})
        if body is not None:
            counter.acknowledged[int(body["Attributes"]["n"]["N"])] = self._now()
        return body is not None

    async def _read(self, router: str, counter: _CounterItem, *, strong: bool) -> bool:
        asked_at = self._now()
        body = await self._call(router, "GetItem", {**counter.address, "ConsistentRead": strong})
        if body is None:
            return False
        age_s = counter.staleness_s(int(body["Item"]["n"]["N"]) if "Item" in body else 0, asked_at)
        if age_s > (0 if strong else self._bounds.staleness_s):
            subject = f"staleness: {router} {'strongly ' * strong}reading {counter.name}"
            self._found[subject] = f"misses a write that is {age_s:.1f} s old at {asked_at:.1f}"
        return True

    async def _scan(self, router: str, request: dict[str, Any]) -> bool:
        while (body := await self._call(router, "Scan", request)) and "LastEvaluatedKey" in body:
            request = {**request, "ExclusiveStartKey": body["LastEvaluatedKey"]}
        return body is not None

    async def _call(self, router: str, operation: str, request: dict[str, Any]) -> dict[str, Any] | None:
        self._requests[router] += 1
        reply = await self._clients[router].call_once(operation, request)
        if reply is None or reply.error:
            self._errors[router].append(f"{operation} at {self._now():.1f}: {reply}")
            return None
        return reply.body


def _key_in(table: Table, keys: KeyRange) -> dict[str, Any] | None:
    names = table.keys.attributes
    if any(table.attribute_types[name] != "S" for name in names):
        return None
    tried = ({name: {"S": f"probe-{number}"} for name in names} for number in range(KEYS_TRIED))
    return next((key for key in tried if row_key(table.keys, table.attribute_types, key) in keys), None)
