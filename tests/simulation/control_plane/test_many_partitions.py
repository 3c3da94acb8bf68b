"""Thousands of partitions elect leaders at once, on nodes whose work takes time."""

import asyncio
from collections import Counter
from contextlib import contextmanager
from contextvars import Context
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from bench.harness.requests import create_table
from tests.simulation.checkers.replicas import all_served
from tests.simulation.harness.leases import Leases
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, run
from tests.support.simulated.process import current_process
from tests.support.waiting import until
from trizone.replication.effects import NOTHING
from trizone.storagenode.control.admin_session import AdminSession
from trizone.storagenode.replicas.raft_driver import RaftDriver

ROOMY_LOG = {"log_segment_bytes": 8 << 20, "log_bytes_max": 1 << 30}
RECOVERY_SECONDS = 5.0


@contextmanager
def steps_take(seconds):
    """Each step of a replica that has an effect keeps its process busy for so long, in virtual time."""
    perform, steps = RaftDriver.perform, Counter()
    loop = asyncio.get_running_loop()

    def pay(process):
        loop.call_later(steps.pop(process) * seconds, process.resume)

    def charged(driver, effects, *rest):
        if effects is not NOTHING:
            process = current_process()
            if process not in steps:
                process.stop()
                loop.call_soon(pay, process, context=Context())
            steps[process] += 1
        perform(driver, effects, *rest)

    with patch.object(RaftDriver, "perform", charged):
        yield


def epochs(cluster):
    return [hosted.replica.epoch for node in cluster.nodes for hosted in node.hosted_all()]


def led_by(node):
    return sum(hosted.serving for hosted in node.hosted_all())


async def recovers(cluster, seconds=RECOVERY_SECONDS):
    assert await until(lambda: all_served(cluster), seconds, 0.25), [led_by(node) for node in cluster.nodes]


async def create_more(made, tables):
    """Nodes report at their interval only: work takes no virtual time here, so nothing else would batch reports."""
    with patch.object(AdminSession, "changed", lambda _: None):
        for first in range(0, tables, 50):
            bodies = [create_table(f"table-{number}") for number in range(first, min(first + 50, tables))]
            replies = await asyncio.gather(*(made.client.call("CreateTable", body) for body in bodies))
            assert {reply.error for reply in replies} <= {"", "ResourceInUseException"}
    await recovers(made.cluster)


async def stall(cluster, seconds):
    for node in cluster.nodes:
        node.process.stop()
    await asyncio.sleep(seconds)
    for node in cluster.nodes:
        node.process.resume()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tables", "partitions", "step_seconds"),
    [(1, 600, 0.00075), pytest.param(1000, 3, 0.00015, marks=pytest.mark.soak)],
    ids=["600 partitions on slow nodes", "1000 tables"],
)
def test_leaders_return_after_a_stall_a_death_and_a_restart(tables, partitions, step_seconds):
    async def story(made):
        cluster, leases = made.cluster, Leases(made.cluster)
        admin = cluster.auto_admin
        admin._settings = replace(admin._settings, leaders="gathered")
        await made.start()
        await create_more(made, tables - 1)
        await made.write(20)
        await asyncio.sleep(1.0)
        await stall(cluster, 1.5)
        with steps_take(step_seconds), leases.watch():
            await asyncio.sleep(1.0)
            await recovers(cluster, RECOVERY_SECONDS - 1.0)
        leader = max(cluster.nodes, key=led_by)
        assert led_by(leader) == len(leader.hosted_all()) >= tables * partitions  # the ledger has some too
        await leader.crash()
        with steps_take(step_seconds), leases.watch():
            await asyncio.gather(recovers(cluster), made.write(20))
        await asyncio.sleep(1.0)
        for node in cluster.nodes:
            await node.crash()
        cluster.start()
        with steps_take(step_seconds), leases.watch():
            await recovers(cluster)
        await made.settle()
        await made.check_items()
        assert cluster.failures == []
        assert leases.wrong == []

    run(1, story, partitions=partitions, **ROOMY_LOG)


@pytest.mark.parametrize("seconds", [0.7, 1.5, 10.0])
def test_a_stall_of_all_nodes_causes_no_election(seconds):
    async def story(made):
        await made.start()
        before = epochs(made.cluster)
        await stall(made.cluster, seconds)
        await asyncio.sleep(3.0)
        assert epochs(made.cluster) == before
        assert all_served(made.cluster)

    run(2, story, partitions=6, **SMALL_STORES)


def test_leaders_are_elected_when_votes_take_longer_than_the_timeout():
    async def story(made):
        await made.start()
        for node in made.cluster.nodes:
            node.executors[0].fastest = node.executors[0].slowest = 0.7  # a vote waits for two flushes
        await max(made.cluster.nodes, key=led_by).crash()
        await recovers(made.cluster, 20.0)

    run(3, story, partitions=6)


def test_a_node_that_stops_cleanly_hands_over_more_leaders_than_one_window():
    async def story(made):
        await made.start()
        await asyncio.sleep(1.0)
        leader = max(made.cluster.nodes, key=led_by)
        assert led_by(leader) > 4
        with patch("trizone.storagenode.replicas.elections.ELECTIONS_AT_ONCE", 2):
            leader.stop_cleanly()
            assert await until(lambda: leader.down, 0.3)
        await recovers(made.cluster, 0.25)  # sooner than any election timeout

    run(4, story, partitions=18, **SMALL_STORES)
