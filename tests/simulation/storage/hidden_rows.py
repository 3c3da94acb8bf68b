"""A small table, a store that hides one of its rows, and the requests that copy it."""

from contextlib import closing
from itertools import islice

from tests.simulation.harness.replicas import replica
from tests.simulation.harness.snapshot_cluster import TABLE
from trizone.storagenode.storage import layout

ITEMS = 20


def hide_a_row(hosted, kind=layout.ITEM):
    with closing(hosted.store.rows(kind, layout.prefix_end(kind))) as rows:
        ((key, _),) = islice(rows, 3, 4)
    hosted.store._on_disk().write(lambda writing: writing.delete(key), lambda: None)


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
