"""The three regions of the joined test, their clients and their tables."""

import asyncio
from contextlib import closing
from functools import partial
from random import Random

from examples.stream_aggregate import connect
from tests.chaos.harness.http_client import HttpClient
from tests.chaos.harness.real_cluster import DEADLINE_S, RealCluster
from tests.chaos.harness.workloads import WorkloadClient
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.simulation.workloads.bank import ACCOUNTS, RECEIPTS
from tests.simulation.workloads.client import Reply
from tests.simulation.workloads.items import TABLE as EVENTUAL
from tests.simulation.workloads.items import table_definition
from tests.support.launching import READY, Up, finished
from tests.support.waiting import eventually_async

REGIONS = HOME, SPARED, _ = ("us-east-1", "us-east-2", "us-west-2")
"""`HOME` alone writes most items of the eventual table. `SPARED` is frozen but never killed, so that leaks add up."""
STRONG, METERED, FLOODED = "strong", "metered", "flooded"
GLOBAL_TABLES = (EVENTUAL, STRONG)
TABLES = (*GLOBAL_TABLES, ACCOUNTS, RECEIPTS, METERED, FLOODED)
ADDED_INDEX, VECTOR_INDEX = "added", "similar"
INDEXES = ((EVENTUAL, "by_value"), (EVENTUAL, "by_local_value"), (EVENTUAL, ADDED_INDEX), (STRONG, "by_value"))
METERED_UNITS = 1
SETTINGS = {
    "partitions_per_table": 2,
    "partition_bytes": 256 << 10,
    "log_segment_bytes": 4 << 20,
    "burst_seconds": 5,
}
"""Small, so that a light load causes splits, snapshots and throttling."""
BACKOFF_S = 1.0
"""After a request without an answer. Each such write slows the search for a linear order."""
_PATIENCE = {"timeout": 3 * DEADLINE_S, "step": 0.3}
"""Faults go on during a wait. Each death of a router costs a restore a restart, and 10 s for the takeover."""


class RegionClient(WorkloadClient):
    """Serves the workloads that retry and those that do not."""

    async def call(self, operation, body):
        return await super().call(operation, body) or await asyncio.sleep(BACKOFF_S)

    async def call_once(self, operation, body):
        answer = await self._client.send_once(operation, body)
        return Reply(*answer) if answer else await asyncio.sleep(BACKOFF_S)

    async def close(self):
        for client in self._idle:
            await client.close()


class Region(RealCluster):
    """A region with a launcher of its own, and a port that outlasts restarts."""

    def __init__(self, name, folder, lambda_endpoint):
        settings = SETTINGS | {"lambda_endpoint": lambda_endpoint}
        super().__init__(
            folder / "data" / name,
            *("--regions", ",".join(REGIONS), "--only", name, "--data", str(folder / "data")),
            *("--routers", "1", "--auto-admins", "3" if name == HOME else "1", "--leaders", "spread"),
            *("--throttling", "dynamodb", "--encrypt", "--encryption-key-file", str(folder / "keys")),
            *(f"--set={setting}={value}" for setting, value in settings.items()),
        )
        self.name, self.launchers, self._clients = name, [], []
        self._operator = self.client("operator")

    async def start(self):
        self.up = Up("--port", str(self.port - REGIONS.index(self.name)), *self._options)
        self.launchers.append(self.up)
        await asyncio.to_thread(self.up.line_with, READY, DEADLINE_S)

    async def stop(self):
        for client in self._clients:
            await client.close()
        await super().stop()

    def connection(self, name):
        return HttpClient("127.0.0.1", self.port, f"{self.name}.{name}", Random(f"{self.name} {name}"))

    def client(self, name):
        self._clients.append(RegionClient(self.connection(name)))
        return self._clients[-1]

    async def call(self, operation, body, *, allowed=(), if_repeated=()):
        """Ask until there is an answer. The errors `if_repeated` pass only after an attempt without one."""
        first = await self._operator.call(operation, body)
        reply = first or await eventually_async(
            partial(self._operator.call, operation, body), f"{self.name} answers {operation}", **_PATIENCE
        )
        passing = ("", *allowed, *(if_repeated if first is None or first.doubtful else ()))
        assert reply.error in passing, f"{self.name}: {operation} {body}: {reply}"
        return reply.body

    async def trizone(self, *arguments):
        return await asyncio.to_thread(finished, *arguments, "--data", str(self.data), timeout=90)

    async def scan(self, table, index=None):
        body = {"TableName": table} | ({"IndexName": index} if index else {"ConsistentRead": True})
        pages = [await self.call("Scan", body)]
        while last := pages[-1].get("LastEvaluatedKey"):
            pages.append(await self.call("Scan", body | {"ExclusiveStartKey": last}))
        return [item for page in pages for item in page["Items"]]

    async def active(self, table, *, replicas=0, indexes=0):
        """The table's description, once it is active with at least so many other replicas and global indexes."""
        seen = {}

        async def is_active():
            answer = await self.call("DescribeTable", {"TableName": table}, allowed=["ResourceNotFoundException"])
            seen.clear()
            seen.update(answer.get("Table", answer))
            return (
                seen.get("TableStatus") == "ACTIVE"
                and sum(each["ReplicaStatus"] == "ACTIVE" for each in seen.get("Replicas", ())) >= replicas
                and sum(each["IndexStatus"] == "ACTIVE" for each in seen.get("GlobalSecondaryIndexes", ())) >= indexes
            )

        await eventually_async(is_active, f"{table} is active in {self.name}", seen, **_PATIENCE)
        return seen

    async def restorable(self, moment):
        """Wait until the eventual table can be restored to this wall time."""

        async def has_reached():
            answer = await self.call("DescribeContinuousBackups", {"TableName": EVENTUAL})
            window = answer["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]
            return window.get("LatestRestorableDateTime", 0) > moment

        await eventually_async(has_reached, f"the archive of {self.name} reaches {moment}", **_PATIENCE)


def function_of(region, table):
    return f"{region}-{table}"


async def create_tables(regions):
    home, *others = regions
    updates = [{"Create": {"RegionName": each.name}} for each in others]
    await home.call("CreateTable", _eventual_table())
    await home.call("CreateTable", table_definition(indexed=True, streamed=True) | {"TableName": STRONG})
    await home.active(STRONG)
    await home.call("UpdateTable", {"TableName": STRONG, "MultiRegionConsistency": "STRONG", "ReplicaUpdates": updates})
    for replicas, update in enumerate(updates):
        await home.active(EVENTUAL, replicas=replicas)
        await home.call("UpdateTable", {"TableName": EVENTUAL, "ReplicaUpdates": [update]})
    for region in regions:
        await _create_local_tables(region)
        for table in GLOBAL_TABLES:
            await _add_trigger(region, table)
        await region.call("UpdateContinuousBackups", recovery_request(EVENTUAL))
    for region in regions:
        await region.restorable(0)


def _eventual_table():
    table = table_definition(indexed=True, streamed=True, collections=True)
    table["AttributeDefinitions"].append({"AttributeName": "topic", "AttributeType": "S"})
    index = {
        "IndexName": VECTOR_INDEX,
        "VectorAttribute": {"AttributeName": "embedding"},
        "Dimensions": 3,
        "DistanceFunction": "DOT_PRODUCT",
        "Projection": {"ProjectionType": "ALL"},
        "SearchSchema": [{"AttributeName": "topic", "SearchSchemaElementType": "HASH"}],
    }
    return table | {"VectorIndexes": [index]}


async def _create_local_tables(region):
    units = {"ReadCapacityUnits": 1000, "WriteCapacityUnits": METERED_UNITS}
    metered = table_request(METERED) | {"BillingMode": "PROVISIONED", "ProvisionedThroughput": units}
    for request in (*map(table_request, (ACCOUNTS, RECEIPTS, FLOODED)), metered):
        await region.call("CreateTable", request)
        await region.active(request["TableName"])


async def _add_trigger(region, table):
    described = await region.active(table, replicas=len(REGIONS) - 1)
    if "LatestStreamArn" not in described:
        stream = table_definition(streamed=True)["StreamSpecification"]
        await region.call("UpdateTable", {"TableName": table, "StreamSpecification": stream})
        described = await region.active(table)
    with closing(connect("lambda", region.endpoint)) as client:
        client.create_event_source_mapping(
            EventSourceArn=described["LatestStreamArn"],
            FunctionName=function_of(region.name, table),
            StartingPosition="TRIM_HORIZON",
            MaximumBatchingWindowInSeconds=1,
            ParallelizationFactor=2,
        )
