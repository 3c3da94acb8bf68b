"""The reader of key ranges gives every row once and in order, while the partitions split under it."""

import orjson
import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.replicas import leader, replica
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.waiting import until
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.requests.call import StalePlanError
from trizone.cluster.requests.pages import pages, read_page
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import HASH_SIZE, next_key, row_key


async def filled(world):
    """Return the router's executor, a function that looks the table up, and its row keys in order."""
    await world.start()
    await world.write(20)
    await world.settle()
    executor = world.cluster.routers[0].router.executor
    keys = [key for key, _ in replica(world, leader(world)).store.scan(b"", b"")]
    return executor, lambda: executor.topology.table_named(TABLE), keys


def query(keys, *, reverse=False):
    return storage_pb2.Query(start=keys.low, end=keys.high, limit=3, consistent=True, reverse=reverse)


def keys_of(page, table):
    items = orjson.loads(b"[%b]" % page.reply.query.items)
    return [row_key(table.keys, table.attribute_types, {"id": item["id"]}) for item in items]


@pytest.mark.parametrize("reverse", [False, True])
def test_a_range_is_read_whole_while_its_partitions_split(reverse):
    async def story(world):
        async def split(cut):
            parent = executor.topology.partition_for(table().id, cut)
            await order_split(world.cluster, cut.hex(), table().id, parent.id, cut)
            assert await until(lambda: executor.topology.partition_for(table().id, cut).low == cut, 20)

        async def call_after_a_split(call):
            """Split after the reader has chosen a partition, so that the executor refuses its call."""
            if found and cuts:
                await split(cuts.pop())
            return await send(call)

        executor, table, keys = await filled(world)
        # One cut lies behind the reader, one exactly after its first page, and one ahead of it.
        cuts = (
            [keys[10][:HASH_SIZE], keys[15], keys[16]]
            if reverse
            else [keys[10][:HASH_SIZE], next_key(keys[4]), keys[3]]
        )
        found, send, executor.call = [], executor.call, call_after_a_split
        wanted = KeyRange(keys[2], keys[18])
        async for page in pages(executor, table, wanted, lambda part: query(part, reverse=reverse), reverse=reverse):
            found += keys_of(page, table())
        assert (found, cuts) == (sorted(keys[2:18], reverse=reverse), [])

    run(1, story)


def test_a_changed_table_is_looked_up_again_but_not_for_ever():
    async def story(world):
        executor, table, keys = await filled(world)
        old = table()
        specification = {"Enabled": True, "AttributeName": "until"}
        await world.client.call("UpdateTimeToLive", {"TableName": TABLE, "TimeToLiveSpecification": specification})
        assert await until(lambda: replica(world, leader(world)).partition.expiry, 5)
        page = await read_page(executor, iter([old, table()]).__next__, ALL_KEYS, query)
        assert keys_of(page, old) == keys[:3]
        with pytest.raises(StalePlanError):
            await read_page(executor, lambda: old, ALL_KEYS, query)
        await world.client.call("DeleteTable", {"TableName": TABLE})
        assert await until(lambda: executor.topology.table(old.id) is None, 20)
        with pytest.raises(ApiError, match="was deleted"):
            await read_page(executor, lambda: old, ALL_KEYS, query)

    run(1, story)
