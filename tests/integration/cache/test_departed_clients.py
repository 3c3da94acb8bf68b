"""The cache sends no write of a client that has gone, and makes the router give up one that is under way."""

import asyncio

import pytest

from tests.support.waiting import eventually_async

OLD, NEW = {"v": 1}, {"v": 2}
WRITES = {
    "put": lambda client: client.put("a", NEW),
    "batch": lambda client: client.write_batch({"a": NEW, "b": NEW}),
    "transaction": lambda client: client.transact_put("a", NEW),
}


async def leave(client, call):
    client.close()
    with pytest.raises(ConnectionError):
        await call


@pytest.mark.parametrize("kind", WRITES)
async def test_a_write_that_waits_for_its_item_is_not_sent(world, kind):
    client = await world.client()
    await client.put("a", OLD)
    finish = await world.held("UpdateItem", world.dax.update("a", "v", 1))
    received = sum(world.cache.statistics().requests.values())
    call = asyncio.ensure_future(WRITES[kind](client))
    await eventually_async(lambda: sum(world.cache.statistics().requests.values()) > received)
    await leave(client, call)
    await eventually_async(lambda: any(each._session.has_left for each in world.cache.connections), step=0.001)
    await finish()
    await eventually_async(lambda: len(world.cache.connections) == 1)
    stored = await world.router.call("Scan", {"TableName": world.table, "ConsistentRead": True})
    assert stored["Items"] == [{"id": {"S": "a"}, "v": {"N": "1"}}]


@pytest.mark.extended
async def test_the_router_gives_up_a_write_that_is_under_way(world):
    client, executor = await world.client(), world.cluster._services.router.executor
    await client.put("a", OLD)
    for zone in "ab":
        await asyncio.to_thread(world.cluster.faults.cut_zone, f"us-east-1{zone}")
    call = asyncio.ensure_future(WRITES["batch"](client))
    await eventually_async(lambda: executor.outstanding)
    await leave(client, call)
    await eventually_async(lambda: not executor.outstanding, "the router gives the batch up", timeout=10)
    assert world.cache.statistics().entries == 0, "the outcome is unknown, so the item must be evicted"
