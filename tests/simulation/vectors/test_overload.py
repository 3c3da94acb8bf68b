"""A node that gets more searches than its thread can score keeps answering, and queues no abandoned work."""

import asyncio
from collections import Counter
from random import Random

import pytest

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import make_table, started
from tests.support.samples.vectors import numbers
from tests.support.simulated.virtual_loop import run_virtual

pytestmark = pytest.mark.extended

INDEX = {"IndexName": "near", "VectorAttribute": {"AttributeName": "v"}, "Dimensions": 1, "DistanceFunction": "COSINE"}
TABLE = {
    "TableName": "points",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
    "VectorIndexes": [INDEX | {"Projection": {"ProjectionType": "ALL"}}],
}
SEARCH = {"TableName": "points", "IndexName": "near", "SearchVector": numbers([1]), "TopK": 1}
SCORE_S, SECONDS = 2.0, 120


class SlowThread:
    def __init__(self, seconds):
        self.calls, self._seconds = 0, seconds

    async def run(self, work):
        self.calls += 1
        await asyncio.sleep(self._seconds())
        return work()


async def searched(partitions, count, pause_s, score_seconds):
    """The answers to `count` searches, and how many partitions were scored for them."""
    cluster, answers = SimulatedCluster(1, small_stores=True, shape=Shape(partitions=partitions)), Counter()
    await started(cluster)
    await make_table(SimulatedClient(cluster, "operator"), TABLE)
    nodes, thread = [member.node.assembly.serving.searches for member in cluster.nodes], SlowThread(score_seconds)
    for each in nodes:
        await each.load()
        each._executor = thread

    async def search(number):
        await asyncio.sleep(number * pause_s)
        reply = await SimulatedClient(cluster, f"client-{number}").call_once("SearchVectors", SEARCH)
        answers["found" if reply is not None and not reply.error else "failed"] += 1

    await asyncio.gather(*map(search, range(count)))
    await asyncio.sleep(2 * SCORE_S)
    assert not any(each._turn.locked() for each in nodes)
    await cluster.close()
    return answers, thread.calls


@pytest.mark.rotating
def test_most_of_the_threads_time_goes_to_searches_that_are_answered():
    answers, calls = run_virtual(searched(1, int(3 * SECONDS / SCORE_S), SCORE_S / 3, lambda: SCORE_S))
    assert answers["failed"] > 0
    assert answers["found"] >= 0.8 * calls >= 0.8 * SECONDS / SCORE_S


@pytest.mark.slow
@pytest.mark.parametrize("partitions", [2, 8])
def test_nodes_refuse_mostly_the_same_searches(partitions):
    random = Random(1)
    answers, calls = run_virtual(searched(partitions, 360, 0.25, lambda: random.uniform(1.6, 2.4) / partitions))
    assert answers["failed"] > 0
    assert answers["found"] * partitions >= 0.75 * calls > 0


def test_a_search_is_not_refused_for_waiting_behind_its_own_partitions():
    """Each node needs 20 of the request's 25 seconds."""
    answers, _ = run_virtual(searched(12, 1, 0.0, lambda: 5.0))
    assert answers == {"found": 1}
