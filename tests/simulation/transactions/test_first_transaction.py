"""A durable cluster has its ledger as soon as a transaction can span partitions, so none needs auto-admin."""

import asyncio
from copy import deepcopy
from unittest.mock import patch

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.snapshot_cluster import TABLE, run
from trizone.autoadmin.table_keys import TableKeyControl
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

    run(1, story, partitions=partitions)


@pytest.mark.extended
def test_the_ledger_is_not_added_to_a_catalog_that_is_older_than_the_nodes_copy():
    """Both would have the same version afterwards, so the newer one would never be adopted."""

    async def slow_key_service(_, table, **_options):
        await asyncio.sleep(3)
        return table

    async def story(world):
        admin = world.cluster.auto_admin
        with patch("trizone.autoadmin.early_ledger.lacks_ledger", return_value=False):  # as in an older release
            await world.start()
            await asyncio.sleep(3)
            backup = deepcopy(admin._state._records)
            await world.client.call("UpdateTable", {"TableName": TABLE, "DeletionProtectionEnabled": True})
            await asyncio.sleep(1)
            newest = admin.service.topology.table_named(TABLE)
            await admin.crash()
        await world.node("node-c").crash()  # the adoption waits for it
        admin._state._records = backup
        with patch.object(TableKeyControl, "for_new_table", slow_key_service):
            admin.start()
            await asyncio.sleep(15)
        assert admin.service.topology.table_named(TABLE) == newest
        assert admin.service.topology.internal_table(ledger.PURPOSE) is not None

    run(1, story, partitions=2)
