"""Calls with equal invocation ids and bodies each happen once, across routers, leaders and splits."""

import asyncio
from itertools import cycle

import orjson
import pytest

from tests.simulation.checkers.replicas import converged
from tests.simulation.harness.client import numbered
from tests.simulation.splits.shelf import ADDS, STATEMENTS, TRANSACTION, batch, numbers, split, start
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest
from trizone.cluster.requests.call import PartitionSplitError
from trizone.router.request_handler import RequestHandler

pytestmark = pytest.mark.extended

ADDITIONS = [
    ("UpdateItem", ADDS[0]),
    ("ExecuteStatement", STATEMENTS[0]),
    ("BatchExecuteStatement", {"Statements": STATEMENTS}),
    ("TransactWriteItems", TRANSACTION),
    ("ExecuteTransaction", {"TransactStatements": STATEMENTS}),
]


class Caller:
    """Takes turns between the routers."""

    def __init__(self, cluster):
        self._routers = cycle(cluster.routers)
        self._reader = cluster.routers[0]

    async def send(self, operation, body, attempt=1, invocation=b"same"):
        headers = {b"x-amz-target": b"DynamoDB_20120810." + operation.encode(), b"amz-sdk-invocation-id": invocation}
        request = HttpRequest(b"POST", b"/", headers, orjson.dumps(body))
        response = await next(self._routers).request(request if attempt is None else numbered(request, attempt))
        assert response.status == 200, response.body

    async def count(self):
        return (await numbers(self._reader))[0]


def run(story):
    async def main():
        cluster = await start(2)
        await (caller := Caller(cluster)).send("BatchWriteItem", batch(0))
        await story(cluster, caller)
        await cluster.close()

    run_virtual(main())


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("is_split", [False, True])
def test_only_a_second_first_attempt_is_a_new_write(is_split):
    counts = {
        (1, 2, 1, 2, 3, 1): [1, 1, 2, 2, 2, 3],
        (2, 1, 3, 1, 1): [1, 1, 1, 2, 3],
        (0, 1, 2): [1, 1, 1],
        (None, None): [1, 1],
    }

    async def story(cluster, caller):
        if is_split:
            await split(cluster, "shelf/b")
        for addition in ADDITIONS:
            for attempts, expected in counts.items():
                await caller.send("BatchWriteItem", batch(0))
                for attempt, count in zip(attempts, expected, strict=True):
                    await caller.send(*addition, attempt, repr(attempts).encode())
                    assert await caller.count() == count, (addition, attempts)

    run(story)


def test_concurrent_calls_all_count():
    async def story(cluster, caller):
        await asyncio.gather(*[caller.send("UpdateItem", add) for add in ADDS * 10])
        assert await numbers(cluster.routers[0]) == [10, 10, 10]

    run(story)


async def fail_over(cluster):
    await next(node for node in cluster.nodes if node.leads).crash()


async def restart(cluster):
    for node in cluster.nodes:
        await node.crash()
    for node in cluster.nodes:
        node.start()
    assert await until(lambda: converged(cluster), 30)


async def split_shelf(cluster):
    await split(cluster, "shelf/b")


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("change", [fail_over, restart, split_shelf])
def test_a_request_that_is_sent_again_after_a_change_happens_once(change, monkeypatch):
    async def story(cluster, caller):
        held, calls = [], []
        with monkeypatch.context() as patch:
            patch.setattr(RequestHandler, "succeed", lambda handler, _: held.append(handler))
            for addition in ADDITIONS * 2:
                calls.append(asyncio.create_task(caller.send(*addition)))
                assert await until(lambda: len(held) == len(calls), 10)
        await change(cluster)
        for handler, call in zip(held, calls, strict=True):
            handler.done(PartitionSplitError())
            await call
        for attempt, count in [(2, 10), (1, 15), (2, 15)]:
            for addition in ADDITIONS:
                await caller.send(*addition, attempt)
            assert await caller.count() == count

    run(story)
