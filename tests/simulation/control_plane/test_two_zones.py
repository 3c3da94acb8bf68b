"""Tables that are created while a zone is down, and what becomes of them when the zones change."""

import asyncio

import pytest

from tests.simulation.checkers.replicas import all_served, left_over, replicas_of
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.linked_regions import EAST, WEST
from tests.simulation.harness.linked_regions import run as run_regions
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.scenarios.scenario import started
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.cluster.catalog.jobs import JOBS

pytestmark = pytest.mark.extended

KEYS = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
}
SEEDS = tiered([1], soak=range(2, 6))


async def call(world, operation, **body):
    """The response. No attempt may get a server error."""
    errors = len(world.cluster.server_errors)
    reply = await world.client.call(operation, body)
    assert reply is not None
    assert not reply.error or (reply.doubtful and reply.error == "ResourceInUseException"), reply
    assert world.cluster.server_errors[errors:] == []
    return reply.body


def topology(world):
    return world.cluster.auto_admin.service.topology


async def jobs_completed(world):
    assert await until(lambda: not any(job.running for job in JOBS.all(topology(world).records).values()), step=0.1)
    assert {job.state for job in JOBS.all(topology(world).records).values()} == {"COMPLETED"}


async def split(world):
    partition = topology(world).partitions_of(topology(world).table_named(TABLE).id)[0]
    await order_split(world.cluster, "split", partition.table, partition.id, b"")
    assert await until(lambda: topology(world).partition(partition.id).children, step=0.1)


async def whole_again(world):
    world.cluster.start()
    await world.settle(60)
    for partition in topology(world).partitions.values():
        assert len({place.zone for place in partition.replicas}) == 3
        assert len(replicas_of(world.cluster)[partition.id]) == 3
    assert await until(
        lambda: not left_over(world.cluster), step=0.1
    )  # replicas of a parent release its items one by one
    await world.settle()
    world.check()
    await world.check_items()


@pytest.mark.rotating
@pytest.mark.parametrize("moment", ["unnoticed", "noticed", "auto-admin restarted"])
def test_tables_indexes_transactions_restores_imports_and_splits_work_on_two_zones(moment):
    async def story(world):
        cluster = world.cluster
        await started(cluster)
        await world.node("node-a").crash(power_lost=True)
        if moment != "unnoticed":
            await asyncio.sleep(8)
        if moment == "auto-admin restarted":
            await cluster.auto_admin.crash()
            cluster.auto_admin.start()
            await until(lambda: cluster.auto_admin.service.serving, 5, step=0.001)
        await call(world, "CreateTable", TableName=TABLE, **KEYS)
        assert await until(lambda: topology(world).table_named(TABLE).status == "ACTIVE", step=0.1)
        if moment != "unnoticed":
            assert all(
                each.replica(each.preferred_leader).zone != "us-east-1a" for each in topology(world).partitions.values()
            )
        await world.write(10)
        puts = [{"Put": {"TableName": TABLE, "Item": {"id": {"S": str(number)}}}} for number in range(10)]
        await call(world, "TransactWriteItems", TransactItems=puts)
        index = {"IndexName": "again", "KeySchema": KEYS["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
        change = {
            "AttributeDefinitions": KEYS["AttributeDefinitions"],
            "GlobalSecondaryIndexUpdates": [{"Create": index}],
        }
        await call(world, "UpdateTable", TableName=TABLE, **change)
        await jobs_completed(world)
        await split(world)
        backup = (await call(world, "CreateBackup", TableName=TABLE, BackupName="mine"))["BackupDetails"]
        while backup["BackupStatus"] != "AVAILABLE":
            await asyncio.sleep(0.5)
            shown = await call(world, "DescribeBackup", BackupArn=backup["BackupArn"])
            backup = shown["BackupDescription"]["BackupDetails"]
        await call(world, "RestoreTableFromBackup", BackupArn=backup["BackupArn"], TargetTableName="restored")
        cluster.storage.buckets["bucket"].objects = {"in": b'{"Item":{"id":{"S":"one"}}}'}
        source = {"S3BucketSource": {"S3Bucket": "bucket"}, "InputFormat": "DYNAMODB_JSON"}
        await call(
            world,
            "ImportTable",
            ClientToken="import",
            **source,
            TableCreationParameters={"TableName": "imported", **KEYS},
        )
        await jobs_completed(world)
        scans = [{"TableName": TABLE, "IndexName": "again"}, {"TableName": "restored"}, {"TableName": "imported"}]
        assert [(await call(world, "Scan", **each))["Count"] for each in scans] == [20, 20, 1]
        await whole_again(world)

    run(1, story, partitions=2)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    "history", [*(pytest.param(each, marks=pytest.mark.slow) for each in ("short", "trimmed")), "split"]
)
@pytest.mark.parametrize("returning", ["never started", pytest.param("second", marks=pytest.mark.slow)])
def test_writes_stop_with_one_zone_and_resume_without_loss_with_any_two(returning, history, seed):
    async def story(world):
        cluster = world.cluster
        await started(cluster)
        random = cluster.random("zones")
        absent, second, _ = random.sample(cluster.nodes, 3)
        await absent.crash(power_lost=True)
        await asyncio.sleep(random.choice((0, 5)))
        await call(world, "CreateTable", TableName=TABLE, **KEYS)
        assert await until(lambda: topology(world).table_named(TABLE).status == "ACTIVE", step=0.1)
        await world.write(20 if history == "short" else 600)
        if history != "short":
            await world.rest()
            assert all(hosted.replica.first_position > 1 for hosted in second.hosted_all())
        if history == "split":
            await split(world)
        writing = asyncio.ensure_future(world.write(16))
        await asyncio.sleep(random.uniform(0, 0.02))
        await second.crash(power_lost=True)
        await writing
        assert not await world.put(40)
        (absent if returning == "never started" else second).start()
        assert await until(lambda: all_served(cluster), step=0.1)
        await world.check_items()
        assert all([await world.put(40) for _ in range(10)])
        await whole_again(world)

    run(seed, story, partitions=2, log_bytes_max=1 << 20, log_segment_bytes=128 << 10)


def test_a_region_with_two_zones_gets_a_replica_of_a_global_table():
    async def story(regions):
        await regions.start()
        for cluster in regions.clusters.values():
            await cluster.nodes[0].crash()
        await regions.create(EAST)
        await regions.call(EAST, "PutItem", Item={"id": {"S": "one"}})
        await regions.replicate()
        assert (await regions.call(WEST, "Scan", ConsistentRead=True))["Count"] == 1

    run_regions(story, EAST, WEST)
