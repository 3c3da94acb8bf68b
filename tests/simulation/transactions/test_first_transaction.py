"""A durable cluster has its ledger as soon as a transaction can span partitions, so none needs auto-admin."""

import asyncio

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.snapshot_cluster import TABLE, run
from trizone.cluster import ledger


async def two_partitions(world):
    await world.start()
    return [TABLE]


async def two_tables(world):
    await world.start((TABLE, "other"))
    return [TABLE, "other"]


async def a_split(world):
    await world.start()
    await world.write(8)
    assert world.cluster.auto_admin.service.topology.internal_table(ledger.PURPOSE) is None
    (parent,) = world.hosted("node-a")
    await order_split(world.cluster, "job", parent.table_id, parent.partition_id, b"")
    await asyncio.sleep(5)
    return [TABLE]


@pytest.mark.parametrize(("prepare", "partitions"), [(two_partitions, 2), (two_tables, 1), (a_split, 1)])
def test_the_first_transaction_succeeds_while_auto_admin_is_down(prepare, partitions):
    async def story(world):
        tables = await prepare(world)
        await world.cluster.auto_admin.crash()
        puts = [{"Put": {"TableName": name, "Item": {"id": {"S": f"key-{n}"}}}} for name in tables for n in range(9)]
        reply = await world.client.call_once("TransactWriteItems", {"TransactItems": puts})
        assert not reply.error, reply

    run(1, story, partitions=partitions, in_memory=True)
