"""A few clients, then hundreds, send one kind of request without a pause to machines whose work takes time.

Successful work must level off and not fall, another table must stay fast, memory must stay bounded, nobody may stand
for election, and all must be normal soon after the clients have gone. A refused write must have written nothing.
"""

import asyncio
from dataclasses import dataclass
from itertools import count
from random import Random

import orjson

from tests.simulation.checkers.replicas import until_converged
from tests.simulation.harness.shape import Shape
from tests.simulation.harness.socket import SimulatedSocket
from tests.simulation.scenarios.scenario import (
    START_SECONDS,
    Failed,
    Outcome,
    Scenario,
    StormPlan,
    Tally,
    make_table,
    run_scenario,
    started,
)

FEW = 4
LEVEL_MIN = 0.8
OTHER_SECONDS_MAX = 0.5
RECOVERY_SECONDS = 2.0
HELD_BYTES_MAX = 48 << 20
"""Of the bodies of all requests in the router."""
ROWS = 2_500
LARGE = "x" * 390_000


def _key(name):
    return {"id": {"S": str(name)}}


def _put(name, text):
    return {"Item": _key(name) | {"text": {"S": text}}}


KINDS = {
    # The operation, its body by a unique name, and the factor on the cost of work. A scan takes over half a second.
    "scans": ("Scan", lambda _: {"TableName": "flood", "Select": "COUNT"}, 45),
    "large puts": ("PutItem", lambda name: {"TableName": "flood", **_put(name, LARGE)}, 2),
    "large gets": ("GetItem", lambda _: {"TableName": "flood", "Key": _key("large")}, 12),
    "batches": (
        "BatchWriteItem",
        lambda name: {"RequestItems": {"flood": [{"PutRequest": _put(f"{name}{n * '+'}", LARGE)} for n in range(3)]}},
        6,
    ),
    "transactions": (
        "TransactWriteItems",
        lambda name: {
            "TransactItems": [
                {"Put": {"TableName": table, **_put(name, LARGE[:60_000])}} for table in ("flood", "more")
            ]
        },
        20,
    ),
}


@dataclass(frozen=True)
class OverloadPlan(StormPlan):
    """`seconds`: the length of each phase."""

    seconds: float = 3.0
    clients: int = 1
    small_stores: bool = True
    kind: str = "scans"
    many: int = 200
    partitions: int = 1


def draw_overload(seed):
    random, kind = Random(f"{seed}/overload"), list(KINDS)[seed % len(KINDS)]
    # Slow disks answer up to 22 large puts at once, about every second. A rate needs several such bursts.
    seconds = 8.0 if kind in ("scans", "large puts") else 2.0
    partitions = 1 if kind == "scans" else random.choice((1, 3))
    many = random.randint(200, 320)
    return OverloadPlan(seconds, kind=kind, many=many, partitions=partitions, work_cost=KINDS[kind][2])


def run_overload(seed, plan=None):
    plan = plan or draw_overload(seed)
    return run_scenario(lambda: _Overload(seed, plan)).outcome()


class _Overload(Scenario):
    def __init__(self, seed, plan):
        super().__init__(seed, plan, Shape(partitions=plan.partitions, settings={"log_segment_bytes": 4 << 20}))
        self._random, self._names = self.cluster.random("flood"), count()
        self._sockets, self._written, self._refused = {}, [], []
        self._answered = self._held_bytes_max = 0
        self._ended = 0.0
        self._rates = []

    def outcome(self):
        cluster, plan = self.cluster, self._plan
        tally = Tally(next(self._names), self._answered, cluster.network.messages, self._ended, events=+cluster.totals)
        about = f"{plan.many} clients with {plan.kind}, {' then '.join(f'{rate:.1f}' for rate in self._rates)} a second"
        return Outcome(cluster.seed, about, self.violations, tally, cluster.trace, "overload")

    async def main(self):
        try:
            await started(self.cluster)
            await self.prepare()
            await self.look()
            await self.settled(START_SECONDS)
            await self._check_writes()
            self.check()
        except Failed as failed:
            self.violations.append(str(failed))
        self._ended = asyncio.get_running_loop().time()
        await self.cluster.close()
        self.violations += self.cluster.failures

    async def prepare(self):
        (client,) = self.clients
        for name in ("flood", "more", "other"):
            keys = {"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "BillingMode": "PAY_PER_REQUEST"}
            types = {"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
            await make_table(client, {"TableName": name, **keys, **types})
        await client.call("PutItem", {"TableName": "flood", **_put("large", LARGE)})
        await client.call("TransactWriteItems", KINDS["transactions"][1]("makes the ledger"))
        for first in range(0, ROWS if self._plan.kind == "scans" else 0, 25):
            puts = [{"PutRequest": _put(f"row {number}", "")} for number in range(first, first + 25)]
            await client.call("BatchWriteItem", {"RequestItems": {"flood": puts}})
        if not await until_converged(START_SECONDS, self.cluster):
            raise Failed("the new tables are not led everywhere")
        await asyncio.sleep(8)  # leaders move to their preferred nodes
        for member in self.cluster.nodes if self._plan.kind == "large puts" else ():
            log = member.executors[0]  # the disks are the bottleneck, so that requests pile up behind the router
            log.fastest, log.slowest = 0.08, 0.12

    def work(self):
        return ()

    async def look(self):
        elections, alone = self._elections(), await self._seconds_of(self._flood_once())
        self._rates = [await self._phase(FEW, watched=False), await self._phase(self._plan.many, watched=True)]
        if not self._rates[1] >= LEVEL_MIN * self._rates[0] > 0:
            self.violations.append(f"successful requests a second went from {self._rates[0]} to {self._rates[1]}")
        if (after := await self._seconds_of(self._flood_once())) > 2 * alone + 0.1:
            self.violations.append(f"a request took {alone:.2f} s before the load, and {after:.2f} s after it")
        if self._elections() != elections:
            self.violations.append(f"{self._elections() - elections} elections happened")

    def check(self):
        if self._held_bytes_max > HELD_BYTES_MAX:
            self.violations.append(f"the router held {self._held_bytes_max >> 20} MB of requests at once")

    def _elections(self):
        return sum(member.node.elections_won for member in self.cluster.nodes)

    async def _phase(self, clients, *, watched):
        """Successful requests a second. The other client stays away at first: its replies are signs of life."""

        async def flood():
            while True:
                if not await self._flood_once():
                    await asyncio.sleep(self._random.uniform(0.5, 1.5))

        tasks = [asyncio.ensure_future(flood()) for _ in range(clients)]
        await asyncio.sleep(self._plan.seconds / 2)
        tasks += [asyncio.ensure_future(self._watch())] if watched else []
        before = self._answered
        await asyncio.sleep(self._plan.seconds)
        rate = (self._answered - before) / self._plan.seconds
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        await asyncio.sleep(RECOVERY_SECONDS)
        return rate

    async def _watch(self):
        slowest = 0.0
        while slowest <= OTHER_SECONDS_MAX:
            self._held_bytes_max = max(self._held_bytes_max, sum(socket.held_bytes for socket in self._sockets))
            get = self._send("GetItem", {"TableName": "other", "Key": _key(1), "ConsistentRead": True})
            try:
                slowest = await asyncio.wait_for(self._seconds_of(get), 1.01 * OTHER_SECONDS_MAX)
            except TimeoutError:
                break
            await asyncio.sleep(0.05)
        self.violations.append(f"a GetItem on another table took more than {OTHER_SECONDS_MAX} s")

    async def _seconds_of(self, request):
        began = asyncio.get_running_loop().time()
        await request
        return asyncio.get_running_loop().time() - began

    async def _flood_once(self):
        (operation, body_of, _), name = KINDS[self._plan.kind], f"item {next(self._names)}"
        status, body = await self._send(operation, body_of(name))
        self._answered += status == 200
        if "Item" in operation and operation != "GetItem":
            if status == 200:
                self._written.append(name)
            elif b"changed nothing" in body:
                self._refused.append(name)
        if status != 200 and b"overloaded" not in body:
            self.violations.append(f"{operation} failed with {body.decode()}")
        return status == 200

    async def _send(self, operation, body):
        socket = SimulatedSocket(self.cluster.routers[0], operation, orjson.dumps(body))
        self._sockets[socket] = None
        try:
            return await socket.answer
        finally:
            del self._sockets[socket]
            socket.leave()

    async def _check_writes(self):
        self.cluster.totals["refusals"] = len(self._refused)
        for names, exists in ((self._written, True), (self._refused, False)):
            for name in self._random.sample(names, min(len(names), 20)):
                get = {"TableName": "flood", "Key": _key(name), "ConsistentRead": True, "ProjectionExpression": "id"}
                if ("Item" in (await self.clients[0].call("GetItem", get)).body) != exists:
                    self.violations.append(f"{name} was {'written but is missing' if exists else 'refused but exists'}")
