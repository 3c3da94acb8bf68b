"""Recovery frees the items of a dead coordinator, and leaves a slow one alone."""

import asyncio

import orjson
import pytest

from tests.simulation.checkers.bank import marks_left
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest
from trizone.router.transactions.keep_alive import SECONDS_MAX

pytestmark = pytest.mark.extended


def transact(world, token):
    puts = [{"Put": {"TableName": TABLE, "Item": {"id": {"S": str(number)}}}} for number in range(8)]
    body = orjson.dumps({"TransactItems": puts, "ClientRequestToken": token})
    headers = {b"x-amz-target": b"DynamoDB_20120810.TransactWriteItems", b"host": b"simulated"}
    return world.cluster.routers[0].request(HttpRequest(b"POST", b"/", headers, body))


async def with_slow_prepares(world, seconds, phase=0):
    """Start a transaction whose marks are set at once, while the replies take this long."""
    await world.start()
    assert (await transact(world, "creates the ledger")).status == 200
    assert await until(lambda: not marks_left(world.cluster), 5)
    await asyncio.sleep(phase)  # against the nodes' sweeps
    executor = world.cluster.routers[0].router.executor
    call_all = executor.call_all

    async def slowly(calls):
        results = await call_all(calls)
        await asyncio.sleep(seconds if calls and calls[0].operation_id else 0)
        return results

    executor.call_all = slowly
    answer = transact(world, "token")
    assert await until(lambda: marks_left(world.cluster), 1)
    return answer


def test_a_slow_coordinator_commits_at_its_first_attempt(monkeypatch):
    monkeypatch.setattr("trizone.router.transactions.coordinator.ATTEMPTS_MAX", 1)

    async def story(world):
        assert (await (await with_slow_prepares(world, 6))).status == 200

    run(1, story, partitions=2)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(("dies_after", "free_within"), [(0.1, 3), (3, 5), (None, SECONDS_MAX + 5)])
@pytest.mark.parametrize("phase", [0, 0.3, 0.6])
def test_the_items_of_a_coordinator_that_dies_or_hangs_become_free(dies_after, free_within, phase):
    async def story(world):
        answer = await with_slow_prepares(world, 25, phase)
        answer.cancel()
        if dies_after:
            await asyncio.sleep(dies_after)
            await world.cluster.routers[0].crash()
        assert await until(lambda: not marks_left(world.cluster), free_within, step=0.1)

    run(1, story, partitions=2)


def test_a_retry_is_not_held_up_by_a_dead_attempt_while_leaders_keep_changing():
    async def story(world):
        cluster = world.cluster
        (await with_slow_prepares(world, 25)).cancel()
        await cluster.routers[0].crash()

        async def change_leaders():
            while True:
                await asyncio.sleep(1.5)
                for node in cluster.nodes:
                    node.hand_over_all()

        changing = asyncio.ensure_future(change_leaders())
        cluster.start()
        assert await until(lambda: cluster.routers[0].ready, 5)
        answers = [(await transact(world, "token")).body for _ in range(7)]
        changing.cancel()
        assert answers == [b"{}"] * 7

    run(1, story, partitions=2)
