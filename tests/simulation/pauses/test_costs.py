"""Confirmations cost one round trip and no availability, and voters on one machine need none."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness import linked_regions
from tests.simulation.pauses.world import NEW, OLD, ONE_WAY_S, TABLE, item, round_trips, run
from tests.simulation.regions.strong_steps import REGIONS, make_strong, put
from trizone.cluster.internal_rows import InternalRows
from trizone.replication.tickets import TicketCounter


async def set_apart(world):
    """Put the voters into distant zones, and return three kinds of requests whose answers assert the current state."""
    voters = {each.name for each in (*world.cluster.nodes, *world.cluster.auto_admins)}
    world.cluster.network.distance = lambda source, target: ONE_WAY_S * ({source, target} <= voters)
    await world.put(OLD, "ada")
    await asyncio.sleep(1)

    async def read():
        assert await world.here.credit("ada") == OLD

    async def fail_a_condition():
        is_new = {"ConditionExpression": "attribute_not_exists(credit)"}
        reply = await world.here.reply("PutItem", TableName=TABLE, Item=item("ada", NEW), **is_new)
        assert reply.error == "ConditionalCheckFailedException"

    async def miss_a_table():
        assert (await world.here.reply("DescribeTable", TableName="missing")).error == "ResourceNotFoundException"

    for request in (requests := (read, fail_a_condition, miss_a_table)):
        await request()  # opens its connection
    return requests


@pytest.mark.parametrize(
    ("consistent_reads", "machine_id", "expected"),
    [("auto", "", 1), ("auto", "one", 0), ("confirm", "one", 1), ("lease", "", 0)],
)
def test_an_answer_takes_one_round_trip_or_none_under_a_lease(consistent_reads, machine_id, expected):
    async def story(world):
        requests = await set_apart(world)
        with patch.object(TicketCounter, "take", autospec=True, side_effect=TicketCounter.take) as take:
            assert [await round_trips(request()) for request in requests] == [expected] * len(requests)
        assert take.called == bool(expected)  # only a ticket causes a message

    run(story, auto_admins=3, consistent_reads=consistent_reads, machine_id=machine_id)


def test_a_frozen_or_dead_follower_delays_no_answer():
    async def story(world):
        cluster, requests = world.cluster, await set_apart(world)
        nodes = [each for each in cluster.nodes if each is not world.leader]
        admins = [each for each in cluster.auto_admins if each is not cluster.auto_admin]

        async def check():
            for _ in range(15):  # they outlast a lease and an election timeout
                assert [await round_trips(request()) for request in requests] == [1] * len(requests)

        for zone in zip(nodes, admins, strict=True):
            for member in zone:
                member.process.stop()
            await check()
            for member in zone:
                member.process.resume()
            await asyncio.sleep(2)
        for member in (nodes[0], admins[0]):
            await member.crash(power_lost=True)
        await check()

    run(story, auto_admins=3)


def test_concurrent_reads_share_their_confirmations():
    async def story(world):
        read, _, _ = await set_apart(world)
        network, nodes = world.cluster.network, {each.name for each in world.cluster.nodes}

        async def read_for_a_while():
            for _ in range(5):
                await read()

        with patch.object(network, "sent", wraps=network.sent) as sent:
            await asyncio.gather(*(read_for_a_while() for _ in range(64)))
        return sum(set(each.args[:2]) <= nodes for each in sent.call_args_list)

    assert run(story) < 5 * 64 / 2  # a confirmation for each read would take two messages


@pytest.mark.extended
def test_a_journals_owner_on_the_machine_of_its_nodes_does_not_read_its_head_for_each_write():
    async def story(regions):
        east = regions.clusters[REGIONS[0]]
        east.replicators[0].clock.machine_id = "one"
        await make_strong(regions, *REGIONS[1:])
        assert not await put(regions, REGIONS[0], "first")
        with patch.object(InternalRows, "get", autospec=True, side_effect=InternalRows.get) as get:
            for name in "abcde":
                assert not await put(regions, REGIONS[0], name)
        assert not [each for each in get.call_args_list if each.args[1].startswith("head/")]

    linked_regions.run(story, *REGIONS)


def test_the_leaders_zone_may_die():
    async def story(world):
        requests = await set_apart(world)
        for member in (world.leader, world.cluster.auto_admin):
            await member.crash(power_lost=True)
        await asyncio.sleep(3)
        for request in requests:
            await request()

    run(story, auto_admins=3)
