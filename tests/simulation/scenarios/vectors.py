"""Searches of vector indexes beside writes, deletes and expiry, in a storm with splits.

In the storm, each result must be a version that was written, with its right score, and no item that never changes may
be missing. Afterwards the table, and a restored copy of it, must answer as a brute-force search of their items does.
"""

import asyncio
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from unittest.mock import patch

from tests.simulation.checkers.global_indexes import repeated_index_rows, wrong_indexes
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.shape import Shape, draw_shape
from tests.simulation.scenarios.scenario import Failed, Outcome, Scenario, StormPlan, Tally, make_table, run_scenario
from tests.support.samples.vectors import distance, numbers, single
from tests.support.simulated.machine import START_OF_TIME
from tests.support.waiting import until

TABLE, DIMENSIONS, KEYS, LASTING = "points", 3, 40, 20
TIMEOUT_S = 60
INDEXES = {
    "all": ("EUCLIDEAN", {"colour": "INLINE_FILTER"}),
    "by-tenant": ("COSINE", {"colour": "INLINE_FILTER", "tenant": "HASH"}),
    "added": ("DOT_PRODUCT", {}),
}
"""The last one is added and deleted during the storm."""
VALUES = {"tenant": ("a", "b"), "colour": ("red", "blue")}
SMALL = {"blocks.BLOCK_ROWS": 8, "blocks.STALE_ROWS_MIN": 4, "search.STEP_BYTES": 10_000, "results.HELD_BYTES_MAX": 900}


@dataclass(frozen=True)
class VectorsPlan(StormPlan):
    seconds: float = 8.0
    clients: int = 4
    think: tuple[float, float] = (0.001, 0.08)
    shape: Shape | None = None


def draw_vectors(seed):
    random = Random(f"{seed}/vectors")
    shape = draw_shape(random)
    settings = {**shape.settings, "vector_cache_bytes": random.choice((0, 40_000, 1 << 30, 1 << 30))}
    return VectorsPlan(
        shape=replace(shape, settings=settings, split_pause=(0.2, 2.0)), small_stores=random.random() < 0.5
    )


def run_vectors(seed, plan):
    with ExitStack() as stack:
        for name, value in SMALL.items():
            stack.enter_context(patch(f"trizone.storagenode.vectors.{name}", value))
        return run_scenario(lambda: _Vectors(seed, plan, plan.shape)).outcome()


def _definition(name):
    function, schema = INDEXES[name]
    elements = [{"AttributeName": each, "SearchSchemaElementType": kind} for each, kind in schema.items()]
    return {
        "IndexName": name,
        "VectorAttribute": {"AttributeName": "v"},
        "Dimensions": DIMENSIONS,
        "DistanceFunction": function,
        "Projection": {"ProjectionType": "ALL"},
    } | ({"SearchSchema": elements} if elements else {})


@dataclass(frozen=True)
class _Question:
    index: str
    vector: list[float]
    top: int
    wanted: dict[str, str]

    def request(self, table):
        body = {"TableName": table, "IndexName": self.index, "SearchVector": numbers(self.vector), "TopK": self.top}
        if self.wanted:
            body["SearchConditionExpression"] = " AND ".join(f"{name} = :{name}" for name in self.wanted)
            body["ExpressionAttributeValues"] = {f":{name}": {"S": value} for name, value in self.wanted.items()}
        return body

    def distances(self, items):
        """Of the items that match, by their tokens."""
        return {
            item["token"]["S"]: distance(INDEXES[self.index][0], [float(n["N"]) for n in item["v"]["L"]], self.vector)
            for item in items
            if "v" in item and all(item.get(name) == {"S": value} for name, value in self.wanted.items())
        }

    def fault(self, results, possible, certain):
        """What is wrong with the results, if the index has some of the `possible` items and all `certain` ones."""
        known, sign = self.distances(possible), -1 if INDEXES[self.index][0] == "DOT_PRODUCT" else 1
        found = {each["Item"]["token"]["S"]: sign * each["Score"] for each in results}
        if len({each["Item"]["id"]["S"] for each in results}) < len(results) or len(results) > self.top:
            return f"{self} has too many results: {results}"
        if any(token not in known or abs(score - single(known[token])) > 1e-6 for token, score in found.items()):
            return f"{self} has a wrong result: {results}"
        if list(found.values()) != sorted(found.values()):
            return f"{self} has results out of order: {results}"
        worst = max(found.values()) - 1e-5 if len(results) == self.top else float("inf")
        missing = [token for token, each in self.distances(certain).items() if each < worst and token not in found]
        return f"{self} misses {missing}: {results}" if missing else ""


class _Vectors(Scenario):
    def __init__(self, *given):
        super().__init__(*given)
        self._random, self._operator = self.cluster.random("vectors"), SimulatedClient(self.cluster, "operator")
        self._written, self._lasting = [], []
        self._sent = self._answered = self._ended = 0

    def outcome(self):
        cluster = self.cluster
        tally = Tally(self._sent, self._answered, cluster.network.messages, self._ended, self.storm.counts)
        tally.events = +cluster.totals
        return Outcome(cluster.seed, str(cluster.shape), self.violations, tally, cluster.trace, "vectors")

    async def prepare(self):
        definition = {
            "TableName": TABLE,
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ("id", *VALUES)],
            "BillingMode": "PAY_PER_REQUEST",
            "VectorIndexes": [_definition("all"), _definition("by-tenant")],
        }
        await make_table(self._operator, definition)
        expiry = {"Enabled": True, "AttributeName": "expires"}
        await self._insist("UpdateTimeToLive", {"TableName": TABLE, "TimeToLiveSpecification": expiry})
        for number in range(LASTING):
            self._lasting.append(self._item(f"lasting-{number}"))
            await self._insist("PutItem", {"TableName": TABLE, "Item": self._lasting[-1]})
        await self._compare(TABLE, list(INDEXES)[:2])

    def work(self):
        return [*(partial(step, each) for each in self.clients for step in (self._write, self._search)), self._reshape]

    def _vector(self):
        return [self._random.randint(-8, 8) / 4 for _ in range(DIMENSIONS)]

    def _item(self, key):
        attributes = {"v": {"L": numbers(self._vector())}}
        attributes |= {name: {"S": self._random.choice(values)} for name, values in VALUES.items()}
        item = {name: value for name, value in attributes.items() if self._random.random() < 0.9}
        self._written.append(item := item | {"id": {"S": key}, "token": {"S": str(len(self._written))}})
        return item

    def _question(self, indexes):
        random = self._random
        schema = INDEXES[index := random.choice(indexes)][1]
        names = [name for name, kind in schema.items() if kind == "HASH" or random.random() < 0.4]
        wanted = {name: random.choice(VALUES[name]) for name in names}
        return _Question(index, self._vector(), random.choice((1, 5, 100)), wanted)

    async def _call(self, client, operation, body, *allowed):
        self._sent += 1
        if (reply := await client.call(operation, body)) is None:
            return None
        self._answered += 1
        if reply.error and not any(text in str(reply.body) for text in allowed):
            self.violations.append(f"{operation} {body}: {reply.error} {reply.body}")
        return None if reply.error else reply.body

    async def _write(self, client):
        key, dice = f"k{int(KEYS * self._random.random() ** 2)}", self._random.random()
        if dice < 0.15:
            await self._call(client, "DeleteItem", {"TableName": TABLE, "Key": {"id": {"S": key}}})
            return
        item = self._item(key) | ({"expires": {"N": str(int(START_OF_TIME) - 86_400)}} if dice < 0.3 else {})
        await self._call(client, "PutItem", {"TableName": TABLE, "Item": item})

    async def _search(self, client):
        question = self._question(list(INDEXES))
        may_lack = ("index: added",) if question.index == "added" else ()
        if (answer := await self._call(client, "SearchVectors", question.request(TABLE), *may_lack)) is not None:
            # A follower may not have applied the backfill yet.
            fault = question.fault(answer["SearchResults"], self._written, [] if may_lack else self._lasting)
            self.violations += [fault] if fault and len(self.violations) < 3 else []
            self.cluster.totals["searches checked"] += 1

    async def _reshape(self):
        """Refusals do not matter here."""
        is_added = self._random.random() < 0.8
        update = {"Create": _definition("added")} if is_added else {"Delete": {"IndexName": "added"}}
        await self._operator.call("UpdateTable", {"TableName": TABLE, "VectorIndexUpdates": [update]})
        await asyncio.sleep(self._random.uniform(0.3, 2))

    async def _insist(self, operation, body, until=lambda _: True):
        deadline = asyncio.get_running_loop().time() + TIMEOUT_S
        while (reply := await self._operator.call(operation, body)) is None or reply.error or not until(reply.body):
            if asyncio.get_running_loop().time() > deadline:
                raise Failed(f"{operation} {body} does not succeed: {reply}")
            await asyncio.sleep(0.3)
        return reply.body

    async def _compare(self, table, indexes):
        """Once the expired items are gone and the indexes have their rows, the first answer must be right."""
        scan = {"TableName": table, "ConsistentRead": True}
        items = (await self._insist("Scan", scan, lambda page: "expires" not in str(page)))["Items"]
        if not await until(lambda: not any(wrong_indexes(self.cluster)), TIMEOUT_S, step=0.3):
            raise Failed(next(wrong_indexes(self.cluster)))
        await self.settled(TIMEOUT_S)
        for question in [self._question([index]) for index in indexes * 4]:
            results = (await self._insist("SearchVectors", question.request(table)))["SearchResults"]
            if fault := question.fault(results, items, items):
                raise Failed(f"at rest, in {table}: {fault}")

    async def look(self):
        self._ended = asyncio.get_running_loop().time()
        described = await self._insist("DescribeTable", {"TableName": TABLE}, lambda body: "CREATING" not in str(body))
        indexes = [each["IndexName"] for each in described["Table"]["VectorIndexes"]]
        await self._compare(TABLE, indexes)
        backup = await self._insist("CreateBackup", {"TableName": TABLE, "BackupName": "calm"})
        restore = {"BackupArn": backup["BackupDetails"]["BackupArn"], "TargetTableName": "restored"}
        await self._insist("RestoreTableFromBackup", restore)
        await self._compare("restored", indexes)

    def check(self):
        self.violations += list(repeated_index_rows(self.cluster))[:3]
