"""A small table, a store that hides one of its rows, and the requests that copy it."""

from tests.simulation.harness.replicas import replica
from tests.simulation.harness.snapshot_cluster import TABLE
from tests.simulation.harness.stores import drop_from_leaf, first_item_keys

ITEMS = 20


def hide_a_row(hosted, hide=drop_from_leaf):
    """Hide the fourth item, by default through damage to its page."""
    hide(hosted.store, first_item_keys(hosted.store, 4)[3])


async def filled(world, role):
    await world.start()
    await world.write(ITEMS)
    await world.settle()
    return world.node(role(world)), replica(world, role(world))


async def call(world, operation, **request):
    reply = await world.client.call(operation, request)
    assert not reply.error, reply
    return reply.body


async def expired_items(world):
    await world.start()
    for number in range(ITEMS):
        item = {"id": {"S": str(number)}, "until": {"N": str(int(world.cluster.nodes[0].clock.wall()) - 100)}}
        await call(world, "PutItem", TableName=TABLE, Item=item)
    await world.settle()


async def enable_time_to_live(world):
    specification = {"Enabled": True, "AttributeName": "until"}
    await call(world, "UpdateTimeToLive", TableName=TABLE, TimeToLiveSpecification=specification)


async def add_index(world):
    index = {"IndexName": "by-n", "KeySchema": [{"AttributeName": "n", "KeyType": "HASH"}]}
    updates = [{"Create": index | {"Projection": {"ProjectionType": "KEYS_ONLY"}}}]
    types = [{"AttributeName": "n", "AttributeType": "N"}]
    await call(world, "UpdateTable", TableName=TABLE, AttributeDefinitions=types, GlobalSecondaryIndexUpdates=updates)
