"""Query, Scan and SELECT give the same pages wherever a table is cut, also if it splits during the request."""

from random import Random

import orjson
import pytest

from tests.support.fakes.router_plans import NUMBERS, PlanExecutor, context
from tests.support.samples.partition import Leader, item, key
from trizone.cluster.key_range import Split
from trizone.cluster.requests.call import PartitionSplitError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.item import item_size
from trizone.router.apis.dynamodb import execute_statement, query, scan
from trizone.router.core.plan import carry_out
from trizone.storagenode.state.addressing import range_refusal
from trizone.storagenode.state.query import PartitionPage, reply_of, run_slice

ROWS = 12


@pytest.fixture(scope="module")
def store():
    """Four items of "large" fill a page to the byte."""
    leader = Leader(table=NUMBERS)
    for pk in ("a", "b", "large"):
        for sk in range(ROWS):
            new = item(pk, sk, odd={"BOOL": bool(sk % 2)}, text={"S": ""})
            new["text"]["S"] = "x" * ((1 << 18) - item_size(new) if pk == "large" else 300 * sk)
            leader.put(new)
    leader.apply()
    return leader.store


class SplittingExecutor(PlanExecutor):
    """Splits a partition at one of `cuts` when a call reaches it."""

    def __init__(self, store, cuts):
        super().__init__(self.answer)
        self.store, self.cuts = store, cuts

    def answer(self, call):
        keys = self.topology.partition(call.partition).keys
        if cut := next(filter(keys.can_cut, self.cuts), None):
            left = max(self.topology.partitions) + 1
            self.topology = self.topology.with_split(call.partition, Split(cut, left, left + 1))
            return PartitionSplitError()
        assert range_refusal(storage_pb2.Request(query=call.operation), keys, None) is None
        page = PartitionPage()
        while not run_slice(self.store, call.operation, page, NUMBERS):
            pass
        reply = reply_of(page, NUMBERS)
        reply.items = page.rows
        return storage_pb2.Reply(query=reply)


async def pages(operation, body, executor):
    given, taken = ("NextToken",) * 2 if "Statement" in body else ("LastEvaluatedKey", "ExclusiveStartKey")
    found, asked = [], context(executor)
    while not found or given in found[-1]:
        start = {taken: found[-1][given]} if found else {}
        try:
            found.append(orjson.loads(await carry_out(operation.plan(body | start, asked), executor)))
        except PartitionSplitError:
            continue  # as the gateway does
    return found


def draw_query(random, pk):
    low, high = sorted(random.choices(range(ROWS), k=2))
    condition = random.choice(("", "sk BETWEEN :l AND :h", "sk < :h", "sk <= :h", "sk > :l", "sk >= :l", "sk = :l"))
    values = {name: {"N": str(bound)} for name, bound in ((":l", low), (":h", high)) if name in condition}
    body = {
        "TableName": "numbers",
        "KeyConditionExpression": "pk = :p" + (condition and f" AND {condition}"),
        "ExpressionAttributeValues": {":p": {"S": pk}, **values},
        "ScanIndexForward": random.random() < 0.5,
    }
    if random.random() < 0.4:
        body["FilterExpression"] = "odd = :t"
        body["ExpressionAttributeValues"][":t"] = {"BOOL": True}
    return body | random.choice(({"Select": "COUNT"}, {"ProjectionExpression": "sk"}))


def draw_scan(random, _pk):
    segment = random.choice(({}, {"Segment": random.randrange(2), "TotalSegments": 2}))
    return {"TableName": "numbers", "ProjectionExpression": "pk, sk", **segment}


def draw_select(random, pk):
    where = random.choice(("", "AND (sk < 4 OR sk > 6)", "AND odd = true", "AND sk <= 7", "ORDER BY sk DESC"))
    return {"Statement": f"SELECT sk FROM numbers WHERE pk = '{pk}' {where}"}


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("operation", "draw"), [(query, draw_query), (scan, draw_scan), (execute_statement, draw_select)]
)
async def test_cuts_change_no_page(store, operation, draw):
    crossed = 0
    for seed in range(120):
        random = Random(seed)
        pk = random.choice(("a", "large"))
        body = draw(random, pk) | {"ReturnConsumedCapacity": "INDEXES", "ConsistentRead": random.random() < 0.5}
        if random.random() < 0.6:
            body["Limit"] = random.randint(1, ROWS)
        rows = [key(pk, sk) for sk in random.sample(range(ROWS + 1), random.randint(1, 6))]
        cuts = [random.choice((row, row, row + b"\0", row[:16])) for row in rows]
        whole, cut = SplittingExecutor(store, []), SplittingExecutor(store, cuts)
        assert await pages(operation, body, cut) == await pages(operation, body, whole), f"seed {seed}"
        crossed += len(cut.calls) > len(whole.calls) + len(cuts)
    assert crossed > 20
