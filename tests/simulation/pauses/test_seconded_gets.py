"""A router that sends gets to all nodes at once has them confirm each other's leaders, and stays current with that."""

import asyncio
from math import inf
from unittest.mock import patch

import pytest

from tests.simulation.cold.pages import Coldness, cold_pages
from tests.simulation.pauses.world import NEW, OLD, ONE_WAY_S, TABLE, credit_of, pause_of, round_trips, run
from tests.support.mutants.patches import edited
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.waiting import until
from trizone.replication.state import State
from trizone.router.seconded_gets import SecondedRound
from trizone.storagenode.replicas.confirmations import Confirmations

KEYS = [{"owner": {"S": f"owner {number}"}, "name": {"S": "savings"}} for number in range(16)]


async def put_all(world, credit):
    for key in KEYS:
        await world.elsewhere.call("PutItem", TableName=TABLE, Item=key | {"credit": {"N": str(credit)}})


async def credits_of_all(world):
    found, wanted = [], {TABLE: {"Keys": KEYS, "ConsistentRead": True}}
    while wanted:
        reply = await world.here.call("BatchGetItem", RequestItems=wanted)
        found += map(credit_of, reply["Responses"].get(TABLE, ()))
        wanted = reply.get("UnprocessedKeys")
    return found


async def begin(world):
    """Fill a table with a leader on each node, and let the router learn the leaders, and that they have no leases."""
    await put_all(world, OLD)
    assert await until(lambda: all(any(it.serving for it in node.hosted_of(TABLE)) for node in world.cluster.nodes), 30)
    for _ in range(3):
        assert await credits_of_all(world) == [OLD] * len(KEYS)
        await asyncio.sleep(1)


def test_no_leader_asks_a_follower():
    async def story(world):
        await begin(world)
        with patch.object(Confirmations, "hold", autospec=True, side_effect=Confirmations.hold) as hold:
            assert await credits_of_all(world) == [OLD] * len(KEYS)
        assert not hold.called

    run(story, partitions=3)


def test_a_slow_node_delays_only_its_own_keys():
    async def story(world):
        await begin(world)
        slow = world.leader.name
        world.cluster.network.distance = lambda source, target: 2 * ONE_WAY_S * (slow in (source, target))
        world.here.router.turn_s = 0.005
        gets = (world.here.call("GetItem", TableName=TABLE, Key=key, ConsistentRead=True) for key in KEYS)
        return set(await asyncio.gather(*map(round_trips, gets)))

    assert run(story, partitions=3) == {0, 2}


def test_the_cold_pages_of_its_followers_do_not_delay_a_group():
    async def story(world):
        await begin(world)
        warm, *cold = world.cluster.nodes
        for node in world.cluster.nodes:
            for hosted in node.hosted_of(TABLE):
                hosted.store.pages.is_warm = node is warm
                if node is not warm:
                    hosted.store.pages.evict()
        world.here.router.turn_s = 0.005
        with coldness.of(cold[0].disk).of(inf), coldness.of(cold[1].disk).of(inf):
            calls = (world.here.call("GetItem", TableName=TABLE, Key=key, ConsistentRead=True) for key in KEYS)
            done, waiting = await asyncio.wait(map(asyncio.ensure_future, calls), timeout=0.1)
        await asyncio.gather(*waiting)
        return bool(done), bool(waiting)

    with cold_pages(Coldness(kept_s=100)) as coldness:
        assert run(story, partitions=3) == (True, True)


def read_after_a_pause():
    async def story(world):
        await begin(world)
        async with pause_of(world.cluster, world.leader, world.here.router):
            await put_all(world, NEW)
            found = asyncio.ensure_future(credits_of_all(world))
            await asyncio.sleep(0.01)
        assert await found == [NEW] * len(KEYS), "stale answers"

    run(story, partitions=3)


def test_a_paused_leader_is_not_seconded():
    read_after_a_pause()


MUTANTS = Mutants()
MUTANTS.add(
    "the router waits for no follower",
    read_after_a_pause,
    "stale answers",
    edited(SecondedRound, "_answered", "tokens <= self._seconds", "True"),
)
MUTANTS.add(
    "a follower of any epoch seconds a leader",
    read_after_a_pause,
    "stale answers",
    patch.object(State, "term_token", 1),
)


@pytest.mark.extended
class TestMutants(CheapMutantTests):
    mutants = MUTANTS
