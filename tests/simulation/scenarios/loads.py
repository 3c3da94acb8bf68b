"""Imports, restores and new indexes in a storm, while clients write to the table that gets the indexes.

At the end every block that was ever sent arrives once more, and each table and index must have exactly the right rows.
"""

import asyncio
import json
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from unittest.mock import patch

from tests.simulation.checkers.global_indexes import unfinished_indexes, wrong_indexes
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.shape import Shape, draw_shape
from tests.simulation.scenarios.scenario import Failed, Outcome, Scenario, StormPlan, Tally, make_table, run_scenario
from tests.support.samples.grouped_table import index_request, table_request
from tests.support.waiting import until
from trizone.cluster.blocks.loader import BlockLoader
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.requests.call import Call
from trizone.dynamo.codec import size_of
from trizone.dynamo.errors import ApiError

LIVE, SAVED = "live", "saved"
KEYS, GROUPS = 90, 12
FILES, LINES = 5, 30
JOBS_MAX = 4
"""Of new indexes, and of new tables."""
TIMEOUT_S = 120
SMALL = {
    "cluster.blocks.loader.BLOCK_ROWS": 8,
    "cluster.blocks.sorter.RUN_ROWS": 10,
    "cluster.blocks.sorter.RUNS_MAX": 3,
    "cluster.blocks.sorter.CHUNK_ROWS": 3,
    "storagenode.feeds.block_fill.ITEMS_MIN": 4,
    "storagenode.feeds.block_fill.READ_ROWS": 4,
    "router.jobs.new_table.INDEX_LAG_BYTES": 1500,
    "router.transfers.file_load.BATCH_ROWS": 7,
    "router.backups.restore_job.RESTORE_MIN_S": 0,
}
"""Sizes with which a hundred items take several rounds, runs and blocks."""


@dataclass(frozen=True)
class LoadsPlan(StormPlan):
    seconds: float = 8.0
    clients: int = 3
    think: tuple[float, float] = (0.002, 0.08)
    pause: tuple[float, float] = (0.1, 1.5)
    shape: Shape | None = None


def draw_loads(seed):
    """In half of the plans work takes time, so that the jobs notice the clients and yield to them."""
    return LoadsPlan(work_cost=float(seed // 2 % 2))


def run_loads(seed, plan):
    with small_blocks(), _sent_blocks() as blocks:
        return run_scenario(lambda: _Loads(seed, plan, blocks)).outcome()


@contextmanager
def small_blocks():
    with ExitStack() as stack:
        for name, value in SMALL.items():
            stack.enter_context(patch(f"trizone.{name}", value))
        yield


@contextmanager
def _sent_blocks():
    calls, send = [], BlockLoader._send

    async def noted(loader, call):
        if call.operation.first_key:
            calls.append(call)
        await send(loader, call)

    with patch.object(BlockLoader, "_send", noted):
        yield calls


def _draw_shape(random):
    """Few nodes and partitions, since each job adds a table."""
    shape = draw_shape(random)
    zones = (random.choice((1, 1, 2)), 1, 1)
    return replace(shape, zones=zones, partitions=random.choice((1, 1, 2)), split_pause=(0.3, 3.0))


class _Loads(Scenario):
    def __init__(self, seed, plan, blocks):
        super().__init__(seed, plan, plan.shape or _draw_shape(Random(f"{seed}/shape")))
        self._random, self._blocks = self.cluster.random("loads"), blocks
        self._operator = SimulatedClient(self.cluster, "operator")
        self._writes = self._answered = self._indexes = 0
        self._expected = {}  # the items of each table that a job may have made, by id
        self._saved, self._imported, self._backup = {}, {}, ""

    def outcome(self):
        cluster = self.cluster
        cluster.totals["blocks"] = len(self._blocks)
        counts = self._writes, self._answered, cluster.network.messages, self._plan.seconds
        tally = Tally(*counts, self.storm.counts, +cluster.totals)
        return Outcome(cluster.seed, str(cluster.shape), self.violations, tally, cluster.trace, "loads")

    def _item(self):
        """Return a new version of some item. One in six is in no index."""
        self._writes += 1
        item = {"id": {"S": f"k{self._random.randrange(KEYS)}"}, "version": {"N": str(self._writes)}}
        return item | ({"group": {"S": f"g{self._random.randrange(GROUPS)}"}} if self._writes % 6 else {})

    async def _call(self, operation, body, until=bool):
        """Repeat a request until it succeeds with a response that fulfils `until`."""
        for _ in range(2 * TIMEOUT_S):
            if (reply := await self._operator.call(operation, body)) and not reply.error and until(reply.body):
                return reply.body
            await asyncio.sleep(0.5)
        raise Failed(f"{operation} {body} does not succeed: {reply}")

    async def prepare(self):
        for name in (LIVE, SAVED):
            await make_table(self._operator, table_request(name, indexed=name == SAVED and self.cluster.seed % 3 == 0))
            for _ in range(5):
                items = {item["id"]["S"]: item for item in (self._item() for _ in range(25))}
                writes = [{"PutRequest": {"Item": item}} for item in items.values()]
                await self._call(
                    "BatchWriteItem", {"RequestItems": {name: writes}}, lambda body: "Put" not in str(body)
                )
                self._saved |= items if name == SAVED else {}
        created = await self._call("CreateBackup", {"TableName": SAVED, "BackupName": "calm"})
        self._backup = {"BackupArn": created["BackupDetails"]["BackupArn"]}
        await self._call("DescribeBackup", self._backup, lambda body: "AVAILABLE" in str(body))
        bucket = self.cluster.storage.buckets["bucket"]
        for number in range(FILES):  # most keys occur several times, and the last row wins
            items = [self._item() for _ in range(LINES)]
            bucket.objects[f"in/{number}"] = "\n".join(json.dumps({"Item": item}) for item in items).encode()
            self._imported |= {item["id"]["S"]: item for item in items}
        bucket.delay_s = 0.15

    def work(self):
        return [*(partial(self._write, client) for client in self.clients), self._begin_job]

    async def _write(self, client):
        item = self._item()
        if self._random.random() < 0.3:
            reply = await client.call("DeleteItem", {"TableName": LIVE, "Key": {"id": item["id"]}})
        else:
            reply = await client.call("PutItem", {"TableName": LIVE, "Item": item})
        self._answered += reply is not None and not reply.error

    async def _begin_job(self):
        """Begin a job just before a fault. Without a clear answer, it may or may not run."""
        kind, number = self._random.choice(("import", "restore", "index", "index")), len(self._expected)
        if kind == "index" and self._indexes < JOBS_MAX:
            self._indexes += 1
            await self._operator.call("UpdateTable", index_request(LIVE, f"index-{self._indexes}"))
        elif kind == "restore" and number < JOBS_MAX:
            self._expected[name := f"restored-{number}"] = self._saved
            await self._operator.call("RestoreTableFromBackup", {**self._backup, "TargetTableName": name})
        elif kind == "import" and number < JOBS_MAX:
            self._expected[name := f"imported-{number}"] = self._imported
            source = {"S3BucketSource": {"S3Bucket": "bucket", "S3KeyPrefix": "in/"}, "InputFormat": "DYNAMODB_JSON"}
            table = table_request(name, indexed=number % 2 == 0)
            await self._operator.call("ImportTable", {**source, "TableCreationParameters": table, "ClientToken": name})
        await asyncio.sleep(self._random.uniform(0, 0.15))
        if not self.storm.over and self._random.random() < 0.6:
            self.storm.inject(self._random.choice(("kill node", "hand over", "kill router", "full disk", "isolate")))
        await asyncio.sleep(self._random.uniform(0.3, 1.5))

    def _jobs(self):
        return JOBS.all(self.cluster.auto_admin.service.topology.records).values()

    async def look(self):
        cluster = self.cluster

        def is_finished():
            jobs = (job for job in self._jobs() if job.kind in ("import", "restore"))
            return not any(job.running for job in jobs) and not any(unfinished_indexes(cluster))

        if not await until(is_finished, TIMEOUT_S, step=0.5):
            raise Failed(f"jobs do not end: {[each for each in self._jobs() if each.running]}")
        self.violations += [
            f"{job.subject}: {job.note}" for job in self._jobs() if job.state == "FAILED" and job.kind != "split"
        ]
        for _ in range(KEYS // 2):
            await self._write(self._operator)
        await until(lambda: not any(wrong_indexes(cluster)), 10, step=0.5)
        await self._repeat_blocks()
        for job in [job for job in self._jobs() if job.subject in self._expected and job.kind in ("import", "restore")]:
            items = (await self._call("Scan", {"TableName": job.subject, "ConsistentRead": True}))["Items"]
            described = (await self._call("DescribeTable", {"TableName": job.subject}))["Table"]
            if {item["id"]["S"]: item for item in items} != self._expected[job.subject]:
                self.violations.append(f"the table {job.subject} has wrong items")
            if described["ItemCount"] != len(items):
                self.violations.append(f"the table {job.subject} counts {described['ItemCount']} of {len(items)} items")
            cluster.totals["tables compared"] += 1
        cluster.totals["indexes compared"] += len(cluster.auto_admin.service.topology.table_named(LIVE).global_indexes)

    async def _repeat_blocks(self):
        """Deliver each block again, to the partition that now has its first key."""
        calls = self.cluster.routers[0].router.executor
        for call in list(self._blocks):
            with suppress(ApiError):
                partition = calls.topology.partition_for(call.table.id, call.operation.first_key)
                if call.operation.last_key < partition.high:
                    table = calls.topology.table(call.table.id) if call.operation.source else call.table
                    reply = await calls.call(Call.to(partition, table, call.operation))
                    self.cluster.totals["late blocks refused"] += reply.write.is_fenced

    def check(self):
        self.violations += list(wrong_indexes(self.cluster))[:3]
        for member in self.cluster.nodes:
            for hosted in member.hosted_all():
                sizes = [size_of(stored) for _, stored in hosted.store.scan(b"", b"")]
                if (len(sizes), sum(sizes)) != (hosted.store.applied().items, hosted.store.applied().size):
                    self.violations.append(f"partition {hosted.partition_id} miscounts its rows")
