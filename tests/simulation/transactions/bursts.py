"""A workload that sends transactions in bursts."""

import asyncio
from collections import defaultdict
from functools import partial
from random import Random

from tests.simulation.checkers.bank import all_items, marks_left
from tests.simulation.harness.shape import draw_shape
from tests.simulation.scenarios.bank import FREE_SECONDS, make_tables
from tests.simulation.scenarios.scenario import SERVES_AGAIN_SECONDS, Failed, Scenario, StormPlan
from tests.simulation.workloads.bank import ACCOUNTS, RECEIPTS
from tests.support.waiting import until

BURST, ITEMS = 16, 150
PLAN = StormPlan(seconds=12, clients=2, think=(0.0, 0.5))


class Bursts(Scenario):
    """Each transaction adds its name to three items, and counts itself in them."""

    def __init__(self, seed):
        super().__init__(seed, PLAN, draw_shape(Random(f"{seed}/shape")))
        self._random = self.cluster.random("bursts")
        self._items = {}
        self._acknowledged = set()

    async def prepare(self):
        await make_tables(self.clients[0])

    def work(self):
        return [partial(self._burst, client) for client in self.clients]

    async def _burst(self, client):
        await asyncio.gather(*[self._transact(client) for _ in range(BURST)])

    async def _transact(self, client):
        name, numbers = f"t{len(self._items)}", self._random.sample(range(ITEMS), 3)
        self._items[name] = set(map(str, numbers))
        update = {
            "UpdateExpression": "ADD n :one, writers :name",
            "ExpressionAttributeValues": {":one": {"N": "1"}, ":name": {"SS": [name]}},
        }
        actions = [
            {"Update": {"TableName": (ACCOUNTS, RECEIPTS)[number % 2], "Key": {"id": {"S": str(number)}}, **update}}
            for number in numbers
        ]
        reply = await client.call("TransactWriteItems", {"TransactItems": actions, "ClientRequestToken": name})
        if reply is not None and not reply.error:
            self._acknowledged.add(name)

    async def look(self):
        if not await until(lambda: not marks_left(self.cluster), FREE_SECONDS):
            raise Failed(f"items stay marked: {marks_left(self.cluster)}")
        await self.settled(SERVES_AGAIN_SECONDS)

    def check(self):
        written = defaultdict(set)
        for item in all_items(self.cluster):
            if "B" in item["id"]:
                continue  # a row of the ledger
            if int(item["n"]["N"]) != len(item["writers"]["SS"]):
                self.violations.append(f"a transaction ran twice: {item}")
            for name in item["writers"]["SS"]:
                written[name].add(item["id"]["S"])
        for name in sorted(self._acknowledged | written.keys()):
            if written[name] != self._items[name]:
                self.violations.append(f"{name} wrote {written[name]} instead of {self._items[name]}")
