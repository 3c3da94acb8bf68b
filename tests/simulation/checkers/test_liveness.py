"""Each bound of the liveness checker can fail, for one router or one partition alone."""

import asyncio
from itertools import count

import orjson
import pytest

from tests.simulation.checkers.liveness import Bounds, liveness_violations
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.scenarios.scenario import make_table, started
from tests.simulation.workloads.items import table_definition
from tests.support.simulated.virtual_loop import run_virtual

BOUNDS = Bounds(recovery_s=2.0, pause_s=1.5, staleness_s=1.0)


def violations_after(harm):
    """Return the violations of a cluster with two routers and two partitions, without the replicas' states."""

    async def main():
        cluster = SimulatedCluster(1, small_stores=True)
        await started(cluster)
        await make_table(SimulatedClient(cluster, "client"), table_definition())
        await harm(cluster)
        found = await liveness_violations(cluster, BOUNDS)
        await cluster.close()
        return found[:-1]

    with noticed_errors():
        return run_virtual(main())


def violations_behind(proxy, router):
    """Let `proxy(body, forward)` answer the requests to one router."""

    async def harm(cluster):
        member = cluster.routers[router - 1]
        request = member.request
        member.request = lambda received: proxy(received.body, lambda: request(received))

    return violations_after(harm)


def test_a_cluster_without_one_leading_node_is_live():
    assert violations_after(lambda cluster: next(node for node in cluster.nodes if node.leads).crash()) == []


@pytest.mark.extended
def test_a_cluster_without_a_majority_does_not_recover_and_pauses_everywhere():
    found = violations_after(lambda cluster: asyncio.gather(*(node.crash() for node in cluster.nodes[:2])))
    assert found[0].startswith("recovery:")
    assert sum(each.startswith("pause:") and "writing" in each for each in found) == 2 * 2
    assert sum(each.startswith("pause:") and "scanning" in each for each in found) == 2
    assert any(each.startswith("pause: some partition's leader") for each in found)


@pytest.mark.parametrize("router", [1, 2])
def test_errors_of_one_router_are_found_although_retries_succeed(router):
    numbers = count()

    async def drop_some(_body, forward):
        if next(numbers) % 10 == 0:
            raise ConnectionResetError
        return await forward()

    (found,) = violations_behind(drop_some, router)
    assert found.startswith(f"errors: router-{router}")


def test_one_late_answer_is_a_pause():
    writes = count()

    async def delay_one(body, forward):
        if b"ADD" in body and next(writes) == 3:
            await asyncio.sleep(BOUNDS.pause_s + 0.1)
        return await forward()

    (found,) = violations_behind(delay_one, 2)
    assert found.startswith("pause: router-2 writing partition")


@pytest.mark.parametrize(("strong", "kind"), [(False, "reading"), (True, "strongly reading")])
def test_frozen_reads_of_one_partition_are_stale(strong, kind):
    answers = {}

    async def freeze(body, forward):
        answer = await forward()
        is_frozen = b'"probe-0"' in body and orjson.loads(body).get("ConsistentRead") is strong
        return answers.setdefault(body, answer) if is_frozen else answer

    (found,) = violations_behind(freeze, 1)
    assert found.startswith(f"staleness: router-1 {kind} partition")
