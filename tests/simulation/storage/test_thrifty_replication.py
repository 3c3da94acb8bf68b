"""With `second_follower_delay`, one follower syncs less often, and takes over when the other fails."""

import asyncio

import pytest

from tests.simulation.checkers.replicas import converged
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import make_table, started
from tests.simulation.workloads.bank import ACCOUNTS, account, table_definition
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until

pytestmark = pytest.mark.extended

DELAY, PUTS = 0.1, 60


async def _start(delay):
    cluster = SimulatedCluster(
        1, small_stores=True, routers=1, shape=Shape(partitions=1, settings={"second_follower_delay": delay})
    )
    await started(cluster)
    client = SimulatedClient(cluster, "client")
    await make_table(client, table_definition(ACCOUNTS))
    assert await until(lambda: converged(cluster), 10)
    return cluster, client, [member for member in cluster.nodes if not member.leads]


async def _put_all(client):
    """The virtual seconds that each put took."""
    now, seconds = asyncio.get_running_loop().time, []
    for number in range(PUTS):
        began = now()
        assert not (await client.call("PutItem", {"TableName": ACCOUNTS, "Item": account(number)})).error
        seconds.append(now() - began)
    return seconds


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(("delay", "spared"), [(0.0, False), (DELAY, True)])
def test_the_delay_spares_syncs_and_holds_up_no_write(delay, spared):
    async def main():
        cluster, client, followers = await _start(delay)
        assert max(await _put_all(client)) < DELAY / 2
        assert (sum(member.node.flusher.flushes for member in followers) < 1.5 * PUTS) == spared
        await asyncio.sleep(1.5 * DELAY)
        assert len({hosted.replica.durable for member in cluster.nodes for hosted in member.hosted_all()}) == 1
        await cluster.close()

    run_virtual(main())


@pytest.mark.slow
def test_only_the_loss_of_the_first_follower_delays_a_write_and_only_one():
    async def delayed_puts(victim):
        cluster, client, followers = await _start(DELAY)
        await followers[victim].crash()
        seconds = await _put_all(client)
        await cluster.close()
        assert max(seconds) < 1.5 * DELAY
        return sum(each >= DELAY for each in seconds)

    assert sorted(run_virtual(delayed_puts(victim)) for victim in (0, 1)) == [0, 1]
