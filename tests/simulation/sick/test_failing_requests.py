"""The status reports requests that keep failing, even if every heartbeat and probe says that all is well."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.simulation.checkers.honest_status import HonestStatus, causes_in
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import run_scenario
from tests.simulation.scenarios.storm import ItemScenario, Plan
from tests.simulation.sick.stories import TABLE, run
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from trizone.cluster.failures import failure_of
from trizone.cluster.requests.executor import Executor
from trizone.dynamo.errors import internal
from trizone.router.admin.failed_requests import FailedRequests
from trizone.router.request_handler import RequestHandler

KEYS = 30


@contextmanager
def deaf_to_requests(member):
    """Have a node drop its routers' requests, although it answers everything else."""
    with patch.object(member.node.assembly.endpoints, "_take_requests", lambda *_: None):
        reconnect(member)
        yield
    reconnect(member)


def reconnect(member):
    for router in member._cluster.routers:
        router.process.call(router.router.executor._rerouted, member.node.identity.node)


async def send(ward, seconds, request):
    """Start four requests a second, and return their tasks."""
    tasks = []
    for number in range(4 * seconds):
        tasks.append(asyncio.create_task(ward.writer.call_once(*request(number))))
        await asyncio.sleep(0.25)
    return tasks


def put(number):
    return "PutItem", {"TableName": TABLE, "Item": {"id": {"S": str(number % KEYS)}}}


def batch(number):
    puts = [{"PutRequest": {"Item": {"id": {"S": f"{number}-{each}"}}}} for each in range(10)]
    return "BatchWriteItem", {"RequestItems": {TABLE: puts}}


@pytest.mark.parametrize(
    "request_", [pytest.param(put, marks=pytest.mark.extended), pytest.param(batch, marks=pytest.mark.slow)]
)
def test_lasting_failures_are_a_finding_with_their_table_and_node_until_they_end(request_):
    async def story(ward):
        sick, honest = ward.node("node-a"), HonestStatus(ward.cluster)
        async with honest.watching() as violations:
            with deaf_to_requests(sick):
                tasks = await send(ward, 40, request_)
                status, causes = await ward.status(), await causes_in(ward.cluster)
        assert not violations, violations
        assert honest.looks or request_ is batch  # a batch's failures are its unprocessed items
        assert {each.state for each in status.partitions} == {"ok"}
        assert [(each.subject, each.state) for each in causes] == [(TABLE, "failing")]
        assert sick.name in status.failing_requests[0].nodes
        await asyncio.gather(*tasks)
        await ward.write_for(14, pause_s=1.0)
        assert not await causes_in(ward.cluster)

    run(story, router_settings={"retry_seconds": 3.0})


@pytest.mark.slow
def test_items_of_batches_that_a_node_answers_with_a_server_error_are_a_finding():
    replied, sick = Executor._replied, set()

    def with_errors(executor, lane, replies, size):
        for reply in replies.replies if lane.node in sick else ():
            reply.failure.CopyFrom(failure_of(internal()))
        replied(executor, lane, replies, size)

    async def story(ward):
        sick.add(ward.node("node-a").node.identity.node)
        replies = await asyncio.gather(*await send(ward, 16, batch))
        assert not any(each.error for each in replies)
        assert [(each.subject, each.state) for each in await causes_in(ward.cluster)] == [(TABLE, "failing")]

    with patch.object(Executor, "_replied", with_errors):
        run(story)


@pytest.mark.extended
def test_errors_of_users_and_a_failover_are_no_finding():
    def wrong(number):
        missing = {"TableName": "missing", "Item": {"id": {"S": "a"}}}
        unmet = put(number)[1] | {"ConditionExpression": "attribute_exists(nothing)"}
        return "PutItem", (missing, unmet, {"TableName": TABLE, "Item": {}})[number % 3]

    async def story(ward):
        await ward.node("node-a").crash()
        ward.node("node-a").start()
        replies = await asyncio.gather(*await send(ward, 14, wrong))
        assert all(each.error for each in replies)
        assert not await causes_in(ward.cluster), "the status is not healthy"

    run(story, partitions=1)


CALM = Plan(shape=Shape(), think=(0.05, 0.3))
"""Its logs are large enough for the workload, and no partition splits or moves."""


class _WithoutFaults(ItemScenario):
    async def disturb(self):
        for _ in range(8):
            await asyncio.sleep(5)
            self.violations += [each.line for each in await causes_in(self.cluster)]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 6))
def test_without_a_fault_the_status_stays_healthy_under_the_whole_workload(seed):
    outcome = run_scenario(lambda: _WithoutFaults(seed, CALM)).outcome()
    assert not outcome.violations, outcome.report()


MUTANTS = Mutants()
MUTANTS.add(
    "failures go unreported",
    lambda: test_lasting_failures_are_a_finding_with_their_table_and_node_until_they_end(put),
    "the status is healthy, but requests have failed",
    replaced(FailedRequests, "lasting", lambda *_: []),
)
MUTANTS.add(
    "every error counts",
    test_errors_of_users_and_a_failover_are_no_finding,
    "the status is not healthy",
    replaced(RequestHandler, "_is_cluster_s_fault", lambda _, status, *__: status != 200),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
