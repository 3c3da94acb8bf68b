"""With the default settings, log replicas stand in for a killed node within seconds, and its return copies nothing."""

import asyncio
from dataclasses import replace

import pytest

from tests.simulation.checkers.replicas import topology_of
from tests.simulation.control_plane import moving
from tests.simulation.control_plane.moving import log_replicas, run
from tests.simulation.faults.storm import Storm
from tests.simulation.harness.shape import TRIMMING, Shape
from tests.simulation.harness.snapshot_cluster import TABLE
from tests.simulation.scenarios.storm import Features, Plan, run_storm
from tests.support.mutants.patches import replaced, wrapped
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.autoadmin.plans.situation import Situation
from trizone.storagenode.catch_up import waiting_for
from trizone.storagenode.trimming import trimmer

WITHIN_S = 15.0


@pytest.fixture(autouse=True)
def default_replace_after(monkeypatch):
    monkeypatch.setattr(moving, "REPLACE_SECONDS", 300.0)


def places(made):
    return {member.name: sorted(each.replica.replica for each in member.hosted_all()) for member in made.cluster.nodes}


def installed(made):
    running = (member.node.transfers.installer.installed for member in made.cluster.nodes if member.node)
    return made.cluster.totals["snapshots installed"] + sum(running)


def written_log_replica(made):
    """Return the only log replica of the user's table. Those of the ledger get no writes."""
    topology = topology_of(made.cluster)
    written = {each.id for each in topology.partitions_of(topology.table_named(TABLE).id)}
    found = [each for each in log_replicas(made) if each.partition_id in written]
    assert len(found) == 1, f"the table has {len(found)} log replicas"
    return found[0]


async def stand_in(made, name):
    """Kill the node, and wait until log replicas vote for all its replicas."""
    held = len(made.node(name).hosted_all())
    assert held
    await made.node(name).crash()
    assert await until(lambda: len(log_replicas(made)) == held, WITHIN_S), made.told()


async def away_and_back(made):
    await made.write(100)
    await asyncio.sleep(10)
    before = places(made)
    await stand_in(made, "node-b")
    position = written_log_replica(made).replica.durable
    await made.write(300)
    await made.rest()
    assert written_log_replica(made).replica.durable > position + 10
    made.node("node-b").start()
    node = made.node("node-b").node
    assert await until(lambda: made.node("node-b").hosted_all() and not waiting_for(node), WITHIN_S)
    assert await until(lambda: places(made) == before, WITHIN_S), made.told()
    await made.right()
    assert installed(made) == 0, "a snapshot was copied"


@pytest.mark.slow
def test_a_log_replica_takes_writes_until_the_node_returns():
    run((1, 3, 1), away_and_back, seed=1, log_bytes_max=64 << 20)


def test_a_log_replica_stands_in_for_an_idle_follower():
    """No report has changes, so only the silence itself can start a plan."""

    async def story(made):
        await asyncio.sleep(10)
        followers = [each for each in made.cluster.nodes if each.hosted_all() and not each.leads]
        await stand_in(made, next(each.name for each in followers if each.zone.endswith("b")))

    run((1, 7, 1), story, seed=1)


MUTANTS = Mutants(lambda seed, story: run((1, 3, 1), story, seed=seed, log_bytes_max=64 << 20))
MUTANTS.add(
    "the log is not kept for the silent replica",
    away_and_back,
    "a snapshot was copied",
    wrapped(trimmer, "first_needed", lambda first_needed: lambda *given: first_needed(*given[:3], bool)),
)
MUTANTS.add(
    "the full replica does not wait",
    away_and_back,
    "has 0 log replicas|a snapshot was copied",
    replaced(Situation, "awaits_return", lambda *_: False),
)


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_writes_on_one_full_replica_and_a_log_replica_survive_the_loss_of_the_full_one(seed):
    async def story(made):
        await made.write(100)
        await asyncio.sleep(10)
        for name in ("node-b", "node-b2", "node-b3"):
            if made.node(name).hosted_all() and not log_replicas(made):
                await stand_in(made, name)
        partition = written_log_replica(made).partition_id
        await made.node("node-c").crash()
        position = written_log_replica(made).replica.durable
        for _ in range(40):
            await made.put(40)
        assert written_log_replica(made).replica.durable > position
        await asyncio.sleep(20)
        await made.node("node-a").crash()
        made.node("node-a").lose_disk()
        made.node("node-c").start()
        serves = moving.serves(partition)
        assert await until(lambda: any(map(serves, made.node("node-c").hosted_all())), 30.0), made.told()
        made.node("node-b").start()
        await asyncio.sleep(10)
        await made.check_items()

    run((1, 3, 1), story, seed=seed, log_segment_bytes=16 << 10)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_a_node_that_flaps_while_auto_admin_restarts_copies_nothing(seed):
    async def story(made):
        random = made.cluster.random("flaps")
        await asyncio.sleep(10)
        before = places(made)
        for _ in range(8):
            await made.node("node-b").crash()
            await made.write(20)
            await asyncio.sleep(random.uniform(3, 12))
            if random.random() < 0.3:
                await made.cluster.auto_admin.crash()
            made.cluster.start()
            await asyncio.sleep(random.uniform(0, 3))
        assert await until(lambda: places(made) == before, 30.0), made.told()
        await made.right()
        assert installed(made) == 0

    run((1, 3, 1), story, seed=seed, log_bytes_max=64 << 20)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_a_storm_with_outages_that_are_long_enough_for_log_replicas(seed, monkeypatch):
    stood_in, awaits_return = [], Situation.awaits_return

    def noted(situation, partition):
        stood_in.append(awaits_return(situation, partition))
        return stood_in[-1]

    monkeypatch.setattr(Situation, "awaits_return", noted)
    monkeypatch.setattr(Storm, "_downtime", lambda storm: storm.random.choice((0.05, 1.0, 12.0, 20.0)))
    shape = Shape((3, 3, 1), partitions=3, settings=TRIMMING, split_pause=(10.0, 20.0))
    weights = {"kill node": 4, "power loss": 2, "kill auto-admin": 0.5}
    plan = Plan(seconds=60, clients=3, think=(0.1, 0.6), pause=(2.0, 6.0), weights=weights, shape=shape)
    outcome = run_storm(seed, replace(plan, features=Features()))
    assert not outcome.violations, outcome.report()
    assert any(stood_in)
