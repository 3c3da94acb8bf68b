"""A leader's machine wakes from a pause in which others have taken over. Each story returns its stale answers."""

import asyncio

from tests.simulation.faults.members import call_admin
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.pauses.questions import READS, WRITES, failed_condition
from tests.simulation.pauses.world import NEW, OLD, TABLE, definition, item, key, pause_of
from tests.support.waiting import until
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.keys import HASH_SIZE


async def _stale(asked):
    """Return the names of the questions whose answer is false."""
    answers = await asyncio.gather(*asked.values())
    return {name for name, is_current in zip(asked, answers, strict=True) if not is_current}


async def _ask_about_items(world, questions, meanwhile=None):
    """Let the requests wait in the paused router, after the new values were acknowledged."""
    names = [each.__name__ for each in questions]
    await world.put(OLD, *names)
    await world.here.call("TransactWriteItems", TransactItems=[{"Delete": {"TableName": TABLE, "Key": key("x")}}])
    await world.settle()
    assert await world.here.credit(names[0]) == OLD
    async with pause_of(world.cluster, leader := world.leader, world.here.router):
        for name in (*names, *(f"later {name}" for name in names)):
            await world.elsewhere.call("PutItem", TableName=TABLE, Item=item(name, NEW) | {"later": {"N": "1"}})
        if meanwhile is not None:
            await meanwhile(world, leader)
        stale = asyncio.ensure_future(_stale({ask.__name__: ask(world.here, ask.__name__) for ask in questions}))
        await asyncio.sleep(0.01)
    return await stale


async def reads(world):
    return await _ask_about_items(world, READS)


async def writes(world):
    """Each has a pause of its own, since an entry that one of them proposes would hold back the others' answers."""
    return {name for question in WRITES for name in await _ask_about_items(world, [question])}


async def items_after_a_split(world):
    async def split(world, _):
        table = world.topology.table_named(TABLE).id
        (parent,) = world.topology.partitions_of(table)
        await order_split(world.cluster, "split", table, parent.id, b"\x80".ljust(HASH_SIZE, b"\0"))
        assert await until(lambda: len(world.topology.partitions_of(table)) == 2, 30), "the partition does not split"

    return await _ask_about_items(world, (*READS, failed_condition), split)


async def items_after_new_members(world):
    """The paused replica is replaced, so it is no member any more. This needs a second node in each zone."""

    async def replace(world, leader):
        request = admin_pb2.NodeRequest(cluster_id=CLUSTER_ID, node=leader.name, change="DRAIN")
        await call_admin(world.cluster, "Admin/Nodes", request)
        node, table = leader.node.identity.node, world.topology.table_named(TABLE).id
        is_out = await until(lambda: not world.topology.partitions_of(table)[0].replica_on(node), 60, 0.1)
        assert is_out, "the paused replica stays a member"

    return await _ask_about_items(world, (*READS, failed_condition), replace)


async def the_end_of_a_stream(world):
    """A reader that begins at the end must not get what was written before."""
    await world.put(OLD, "first")
    stream = {"StreamArn": (await world.here.call("DescribeTable", TableName=TABLE))["Table"]["LatestStreamArn"]}
    (shard,) = (await world.here.call("DescribeStream", **stream))["StreamDescription"]["Shards"]
    assert await world.here.credit("first") == OLD
    async with pause_of(world.cluster, world.leader, world.here.router):
        await world.put(NEW, "during")
    end = await world.here.call("GetShardIterator", **stream, ShardId=shard["ShardId"], ShardIteratorType="LATEST")
    await world.put(NEW, "after")
    await world.settle()
    records = (await world.elsewhere.call("GetRecords", ShardIterator=end["ShardIterator"]))["Records"]
    names = [each["dynamodb"]["Keys"]["name"]["S"] for each in records]
    return set() if names == ["after"] else {"end_of_stream"}


async def a_backup(world):
    """Auto-admin's archiver last read the table's changes from the paused node."""
    client = world.elsewhere
    await world.put(OLD, "saved")
    recovery = {"PointInTimeRecoveryEnabled": True}
    await client.call("UpdateContinuousBackups", TableName=TABLE, PointInTimeRecoverySpecification=recovery)
    await client.call("CreateBackup", TableName=TABLE, BackupName="before")
    await asyncio.sleep(2)
    leader = world.leader
    async with pause_of(world.cluster, leader):
        await world.put(NEW, "saved")
    world.cluster.network.release([(world.cluster.auto_admin.name, leader.name)])
    arn = (await client.call("CreateBackup", TableName=TABLE, BackupName="after"))["BackupDetails"]["BackupArn"]
    await asyncio.sleep(5)
    await client.call("RestoreTableFromBackup", TargetTableName="restored", BackupArn=arn)
    assert await until(lambda: not world.topology.table_named("restored").loading, 30, 0.1), "the restore does not end"
    return set() if await client.credit("saved", "restored") == NEW else {"backup"}


async def the_catalog(world):
    """Auto-admin's leader is paused, while one table is created and another one deleted. This needs three members."""
    here, elsewhere = world.here, world.elsewhere

    async def succeeds(operation, **body):
        return not (await here.reply(operation, **body)).error

    await world.create("former")
    await here.call("DescribeTable", TableName="former")
    assert not await succeeds("DescribeTable", TableName="later")
    old = world.cluster.auto_admin
    async with pause_of(world.cluster, old, here.router):
        others = [each.service for each in world.cluster.auto_admins if each is not old]
        assert await until(lambda: any(each.live_nodes == 3 and each.routers for each in others), 60, 0.1)
        await elsewhere.reply("CreateTable", **definition("later"))
        await elsewhere.reply("DeleteTable", TableName="former")
        await asyncio.sleep(2)
    asked = {
        "description": succeeds("DescribeTable", TableName="later"),
        "missing_table": succeeds("GetItem", TableName="later", Key=key("any")),
        "taken_name": succeeds("CreateTable", **definition("former")),
    }
    return await _stale(asked)
