"""A new partition has a leader without an election, and elects one if anything goes wrong."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.snapshot_cluster import TABLE
from tests.simulation.mutants.founding import MUTANTS
from tests.simulation.scenarios.founding import DEFINITION, FIRST, OTHERS, STORIES, create, is_active, run_founding
from tests.simulation.scenarios.scenario import make_table
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.replication.elections import Elections
from trizone.storagenode.replicas import registry
from trizone.storagenode.replicas.peers import Peers
from trizone.storagenode.replicas.young_stores import YOUNG_SECONDS

pytestmark = pytest.mark.extended

SEEDS = tiered([1], soak=range(2, 11))


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("name", STORIES)
def test_the_table_serves_and_no_epoch_is_led_twice(name, seed):
    assert run_founding(seed, STORIES[name]) == []


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.parametrize("followers_are_late", [False, True])
def test_a_table_becomes_active_without_an_election_or_a_beat(followers_are_late):
    async def story(world):
        for other in OTHERS if followers_are_late else ():
            world.cluster.network.slow_link("auto-admin", other, 0.03)
        with patch.object(Elections, "campaign", side_effect=AssertionError), patch.object(Peers, "beat"):
            await create(world)
            assert await until(lambda: is_active(world), 20, step=0.001)
        assert [(each.replica.role, each.replica.epoch) for each in world.node(FIRST).hosted_all()] == [("leader", 1)]

    assert run_founding(1, story) == []


def test_a_first_leader_that_opens_its_replica_after_the_table_is_active_does_not_lead():
    with patch.object(Elections, "lead_first_epoch", autospec=True, side_effect=Elections.lead_first_epoch) as lead:
        assert run_founding(1, STORIES["first_leader_is_down"]) == []
    assert lead.call_count == 2, "the other founders call it to no effect"


def test_a_replica_that_opens_slowly_has_the_newest_description_of_its_table():
    async def story(world):
        slow = world.node(OTHERS[0])
        slow.executors[0].stall()
        await create(world)
        assert await until(
            lambda: slow.node.topology.tables and slow.node.topology.table_named(TABLE).status == "ACTIVE",
            20,
            step=0.001,
        )
        slow.executors[0].resume()
        assert await until(lambda: world.node(OTHERS[0]).hosted_all(), 20, step=0.001)
        assert [each.proposals.wanted_schema.status for each in world.node(OTHERS[0]).hosted_all()] == ["ACTIVE"]

    assert run_founding(1, story) == []


@pytest.mark.rotating
def test_many_new_replicas_open_in_turns():
    async def story(world):
        await world.node(FIRST).crash()
        await make_table(world.client, DEFINITION)
        for number in range(11):
            await make_table(world.client, DEFINITION | {"TableName": f"other-{number}"})
        turns = [0]

        def add(*arguments, original=registry.Replicas._add):
            if not turns[-1]:
                asyncio.get_running_loop().call_soon(turns.append, 0)
            turns[-1] += 1
            return original(*arguments)

        with patch.object(registry, "OPENS_PER_TURN", 3), patch.object(registry.Replicas, "_add", add):
            world.cluster.start()
            assert await until(lambda: sum(turns) == 13, 20, step=0.001)  # with the ledger
        assert max(turns) <= 3

    assert run_founding(1, story) == []


def test_a_table_gets_files_only_if_it_lasts():
    def files(world):
        return [name for node in world.cluster.nodes for name in node.folder.rglob("data.mdb")]

    async def story(world):
        await create(world)
        assert await until(lambda: is_active(world), 20, step=0.001)
        await world.write(4)
        world.acknowledged.clear()
        await world.client.call("DeleteTable", {"TableName": TABLE})
        await asyncio.sleep(2 * YOUNG_SECONDS)
        assert (files(world), world.cluster.auto_admin.service.topology.partitions) == ([], {})
        await create(world)
        await asyncio.sleep(2 * YOUNG_SECONDS)
        assert len(files(world)) == 3

    assert run_founding(1, story) == []
