"""No process keeps anything in memory for a table that was deleted."""

import asyncio

import msgspec
import pytest

from tests.simulation.checkers.retained import retained
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.shape import TRIMMING, Shape
from tests.simulation.harness.stores import WatchedStores
from tests.simulation.scenarios.bank import start
from tests.support.garbage import cyclic_garbage
from tests.support.simulated.virtual_loop import run_virtual

CYCLES = 12
SETTINGS = {**TRIMMING, "log_bytes_max": 64 << 20, "log_keep_seconds": 5.0, "scrub_interval": 5.0}
KEY = {"id": {"S": "a"}}
TABLE = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "group")],
    "BillingMode": "PAY_PER_REQUEST",
    "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
    "GlobalSecondaryIndexes": [
        {
            "IndexName": "groups",
            "KeySchema": [{"AttributeName": "group", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
}
BOUNDED = {
    *("Topology.removals", "FairQueue._flows", "IndexReadGate._deadlines", "AuditLog._changes"),  # by a count
    *("RequestMetrics._tables", "RequestMetrics._named", "ReplicatedLog.entries", "MemoryState._records"),
    *("KeyHistogram._weights", "TopKeys._weights", "TopKeys._floors", "_PartitionLoad._trends"),  # the ledger's keys
    *("Consumption._minutes", "_Generation.buckets"),  # by their age
    *("Segments._files", "Segments.numbers", "Segments._sizes", "SegmentAges._since", "FrameFiles.frames"),
    *("Positions.epochs", "Positions.locations", "Log._epochs", "Log._starts"),  # both lines: by the log
    "Positions.spilled",  # by the log
    "EventLog.events",  # by a count
    "Environment._copies",  # one for each store
    "PageTable.checksums",  # by the file of a live store. A table that outlives its store is still counted.
    *("Routes.leaders", "Routes._epochs", "EventLog._leaders"),  # by twice the live partitions
}
"""What grows here, but only up to a limit."""


async def live_and_die(cluster, client, table, seconds):
    async def call(operation, **body):
        reply = await client.call(operation, body)
        assert reply, cluster.failures or cluster.server_errors[-1:]
        assert not reply.error, reply.body
        return reply.body

    await call("CreateTable", TableName=table, **TABLE)
    while (described := (await call("DescribeTable", TableName=table))["Table"])["TableStatus"] != "ACTIVE":  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    await call("UpdateTimeToLive", TableName=table, TimeToLiveSpecification={"Enabled": True, "AttributeName": "end"})
    recovery = {"PointInTimeRecoveryEnabled": True}
    await call("UpdateContinuousBackups", TableName=table, PointInTimeRecoverySpecification=recovery)
    await call("PutItem", TableName=table, Item={**KEY, "group": {"S": "g"}, "text": {"S": "x" * 10_000}})
    puts = [{"Put": {"TableName": table, "Item": {"id": {"S": key}}}} for key in "bcde"]
    await call("TransactWriteItems", TransactItems=puts)
    await call("Scan", TableName=table, IndexName="groups")
    await asyncio.sleep(seconds)
    await call("GetItem", TableName=table, Key=KEY, ConsistentRead=True)
    stream = {"StreamArn": described["LatestStreamArn"]}
    for shard in (await call("DescribeStream", **stream))["StreamDescription"]["Shards"]:
        iterator = await call("GetShardIterator", **stream, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
        await call("GetRecords", **iterator)
    recovery = {"PointInTimeRecoveryEnabled": False}  # or the table would leave a backup
    await call("UpdateContinuousBackups", TableName=table, PointInTimeRecoverySpecification=recovery)
    await call("DeleteTable", TableName=table)


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [0, 40], ids=["brief", "with checkpoints, scrubs and new leaders"])
def test_memory_does_not_grow_with_deleted_tables(monkeypatch, seconds):
    monkeypatch.setattr(WatchedStores, "_watched", lambda _, store, *__: store)  # it makes a cycle

    async def main():
        cluster = SimulatedCluster(1, routers=1, shape=Shape(settings=SETTINGS))
        admin, client, rounds = cluster.auto_admin, SimulatedClient(cluster, "client"), []
        admin._settings = msgspec.structs.replace(
            admin._settings, deleted_tables_kept=1, archive_grace_period=5.0, throttling="dynamodb"
        )
        await start(cluster, client)
        processes = [admin.service, cluster.routers[0].router, *[member.node for member in cluster.nodes]]
        with cyclic_garbage() as garbage:
            for name in ("first", "second", "third"):
                lives = asyncio.gather(*[live_and_die(cluster, client, f"{name}{n}", seconds) for n in range(CYCLES)])
                await asyncio.sleep(seconds / 2)
                cluster.nodes[0].hand_over_all()
                await lives
                await asyncio.sleep(70)
                rounds.append(retained(processes, BOUNDED))
        await cluster.close()
        assert not cluster.failures
        return rounds, garbage

    (first, second, third), garbage = run_virtual(main())
    growth = (second - first) & (third - second)
    kept = {name: count for name, count in (growth + garbage).items() if count >= CYCLES}
    assert not kept, str(kept)
