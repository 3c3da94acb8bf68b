"""A partition without writes frees the memory with which it recognises retries, and not too early."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.client import numbered
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.waiting import until
from trizone.storagenode.state.commands.forgetting import load_forgotten
from trizone.storagenode.upkeep import retry_expiry

QUIET_S = 5.0
KEY = {"TableName": TABLE, "Key": {"id": {"S": "counter"}}}
INCREMENT = KEY | {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}


@pytest.fixture
def soon_quiet():
    with patch.object(retry_expiry, "QUIET_S", QUIET_S):
        yield


def replicas(world):
    return [hosted for node in world.cluster.nodes for hosted in node.hosted_all()]


def remembered(world):
    return sum(len(hosted.partition.deduplication.applied) for hosted in replicas(world))


async def split(world):
    parent = replicas(world)[0]
    await order_split(world.cluster, "job", parent.table_id, parent.partition_id, b"")
    assert await until(lambda: parent.splitting.children_durable, 30)


async def cut_power(world):
    for node in world.cluster.nodes:
        await node.crash(power_lost=True)
    world.cluster.start()
    await world.settle()


async def attempt(world, request, number):
    return await world.cluster.routers[0].request(numbered(request, number))


@pytest.mark.rotating
@pytest.mark.usefixtures("soon_quiet")
@pytest.mark.parametrize(("before", "after"), [(split, cut_power), (cut_power, split)])
def test_forgotten_ids_do_not_return_and_one_entry_is_enough(before, after):
    async def story(world):
        await world.start()
        await world.write(40)
        await before(world)
        assert remembered(world) >= 3 * 40
        assert await until(lambda: not remembered(world), 3 * QUIET_S)
        await after(world)
        await world.settle()
        assert not remembered(world)

        forgotten_at = {load_forgotten(hosted.store) for hosted in replicas(world) if hosted.owns_keys}
        await asyncio.sleep(3 * QUIET_S)
        assert {load_forgotten(hosted.store) for hosted in replicas(world) if hosted.owns_keys} == forgotten_at
        world.check()
        await world.check_items()

    run(1, story)


@pytest.mark.usefixtures("soon_quiet")
def test_a_follower_that_applies_everything_at_once_keeps_only_the_later_ids():
    async def story(world):
        await world.start()
        away = next(node for node in world.cluster.nodes if not node.leads)
        await away.crash()
        await world.write(3)
        await asyncio.sleep(2 * QUIET_S + 1)
        await world.write(1)
        for _ in ("from the log", "from the store"):
            away.start()
            await world.settle()
            assert remembered(world) == 3 * 2  # an id and its tagged form, on each replica
            world.check()
            await away.crash()

    run(1, story, roll_call_seconds=0.0)


@pytest.mark.extended_once
@pytest.mark.parametrize("begins_s", [110, 235])
def test_a_retry_is_recognised_for_90_seconds_wherever_the_checks_fall(begins_s):
    async def story(world):
        await world.start()
        await world.write(1)
        await asyncio.sleep(begins_s)
        _, refused = world.client._request("UpdateItem", INCREMENT | {"ConditionExpression": "attribute_exists(n)"})
        _, done = world.client._request("UpdateItem", INCREMENT)
        for number in (1, 2):
            assert [(await attempt(world, each, number)).status for each in (refused, done)] == [400, 200]
            await asyncio.sleep(90)
        assert (await world.client.call("GetItem", KEY)).body["Item"]["n"] == {"N": "1"}
        await asyncio.sleep(61)
        assert not remembered(world)

    run(1, story)
