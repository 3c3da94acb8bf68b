"""Transactions while everything breaks, and while one thing breaks at every step of theirs."""

import asyncio
from collections.abc import Coroutine, Iterator
from typing import Any

import orjson
import pytest

from tests.simulation.checkers.bank import all_items, marks_left
from tests.simulation.checkers.replicas import describe, unequal_replicas, until_converged
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import Member, SimulatedCluster
from tests.simulation.mutants.transactions import MUTANTS
from tests.simulation.scenarios.bank import FREE_SECONDS, draw_bank, run_bank, start
from tests.simulation.workloads.bank import ACCOUNTS, RECEIPTS
from tests.support.mutants.suites import MutantTests
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest, HttpResponse

pytestmark = pytest.mark.extended

ITEMS = 6
STEP_SECONDS = 0.001
STEPS = 24
"""Crashes come after so many steps of this length: a transaction takes about 18 ms."""


@pytest.mark.parametrize("seed", tiered([1], slow=[2], soak=range(3, 6)))
def test_money_neither_comes_up_nor_gets_lost(seed: int) -> None:
    """Nor is anything else wrong that transactions of all kinds can show."""
    outcome = run_bank(seed, draw_bank(seed))
    assert not outcome.violations, outcome.report()
    assert outcome.transfers[True] >= 20
    assert outcome.looks >= 5
    assert outcome.duty.left >= 5
    assert outcome.transactions >= 40


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("plan", MUTANTS.plans())
def test_without_its_mutant_a_plan_finds_nothing(plan):
    outcome = run_bank(1, plan)
    assert not outcome.violations, outcome.report()


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("victim", ["router", "node-a", "node-b", "node-c"])
def test_a_crash_at_any_step_leaves_a_transaction_whole(victim: str) -> None:
    cluster = SimulatedCluster(1, routers=2)
    with cluster.agreed.watch():
        answers = run_virtual(_crash_at_every_step(cluster, victim))
    assert answers[-1] == "200", "the steps do not reach to the end of the transaction"
    if victim == "router":
        assert answers[:5] == ["no answer"] * 5, "the steps do not begin before the transaction's end"


async def _crash_at_every_step(cluster: SimulatedCluster, victim: str) -> list[str]:
    await start(cluster, SimulatedClient(cluster, "client"))
    member = cluster.routers[0] if victim == "router" else next(each for each in cluster.nodes if each.name == victim)
    answers = [await _trial(cluster, member, number) for number in range(STEPS)]
    assert not list(unequal_replicas(cluster))
    assert not cluster.failures
    await cluster.close()
    return answers


async def _trial(cluster: SimulatedCluster, victim: Member, number: int) -> str:
    """Do a transaction, crash `victim` after that many steps, and see that all comes right. What it was answered."""
    names = [f"{number}-{index}" for index in range(ITEMS)]
    answered = asyncio.ensure_future(_request(cluster, names))
    await asyncio.sleep(number * STEP_SECONDS)
    await victim.crash()
    await asyncio.sleep(0.2)
    victim.start()
    assert await until(lambda: all(router.ready for router in cluster.routers), 5.0)
    (answer,) = await asyncio.gather(answered, return_exceptions=True)
    assert await until_converged(10, cluster), describe(cluster)
    assert await until(lambda: not marks_left(cluster), FREE_SECONDS), marks_left(cluster)
    assert await until_converged(10, cluster), describe(cluster)
    present = {name in set(_names(cluster)) for name in names}
    assert len(present) == 1, f"after {number} steps: {sorted(set(_names(cluster)))}"
    if isinstance(answer, HttpResponse):
        assert answer.status >= 500 or present == {answer.status == 200}
        return str(answer.status)
    assert isinstance(answer, ConnectionError)
    return "no answer"


def _request(cluster: SimulatedCluster, names: list[str]) -> Coroutine[Any, Any, HttpResponse]:
    """Put these items, in both tables, by way of the first router."""
    puts = [
        {"Put": {"TableName": (ACCOUNTS, RECEIPTS)[index % 2], "Item": {"id": {"S": name}}}}
        for index, name in enumerate(names)
    ]
    body = orjson.dumps({"TransactItems": puts, "ClientRequestToken": names[0]})
    headers = {b"x-amz-target": b"DynamoDB_20120810.TransactWriteItems", b"host": b"simulated"}

    async def ask() -> HttpResponse:
        return await cluster.routers[0].request(HttpRequest(b"POST", b"/", headers, body))

    return ask()


def _names(cluster: SimulatedCluster) -> Iterator[str]:
    return (item["id"].get("S", "") for item in all_items(cluster))
