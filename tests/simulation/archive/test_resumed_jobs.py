"""Restores, exports and imports repeat little work after three restarts, and show how far they are."""

import asyncio
import gzip
import inspect
import json
from collections import Counter
from contextlib import ExitStack
from random import Random
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from tests.simulation.harness.cluster import CLUSTER_ID, SimulatedCluster
from tests.simulation.harness.shape import Shape
from tests.simulation.identity.world import Site, operator_of
from tests.support.samples.grouped_table import table_request
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.cli.report import show
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.records import BACKUPS
from trizone.cluster.blocks import loader
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.forecast import STALL_S
from trizone.cluster.settings import RouterSettings
from trizone.formats import export_writer, json_rows
from trizone.operator_tools.backup import backup, restore
from trizone.operator_tools.backup.listing import RestoreListing
from trizone.router.transfers import object_rows
from trizone.toolkit.terminal.progress import NO_STATUS

COUNT = 1_000
JOB_S = 100
"""The object store is so slow that a job takes about this long."""
REPEATED_MAX = 1.2
SMALL = {
    "cluster.archive.manifest.RUN_BYTES": 4_000,
    "cluster.archive.history.RANGE_BYTES": 4_000,
    "cluster.archive.history.PAGE_ROWS": 5,
    "cluster.blocks.loader.BLOCK_ROWS": 5,
    "formats.export_writer.FILE_BYTES": 2_000,
    "router.jobs.table_scan.PAGE_ROWS": 5,
    "router.transfers.file_load.BATCH_ROWS": 5,
    "router.transfers.file_load.ROUND_BYTES_MIN": 0,
    "storagenode.state.changes.archive_reads.SLICE_ITEMS": 5,
}
_random = Random(1)
ITEMS = [
    {"group": {"S": f"g{number % 7}"}, "id": {"S": f"{number:04}"}, "text": {"S": _random.randbytes(300).hex()}}
    for number in range(COUNT)
]
FILES = {
    "DYNAMODB_JSON": "".join(json.dumps({"Item": item}) + "\n" for item in ITEMS).encode(),
    "CSV": "\n".join(["group,id,text", *(",".join(each["S"] for each in item.values()) for item in ITEMS)]).encode(),
}


@pytest.fixture(autouse=True)
def _small_steps(monkeypatch):
    for name, value in SMALL.items():
        monkeypatch.setattr(f"trizone.{name}", value)


class World(Site):
    """A cluster that counts in `work` how many times over a job has done each part of its work."""

    def __init__(self, cluster):
        super().__init__(cluster)
        self.work = Counter()
        self.bucket, self.archive = cluster.storage.buckets["bucket"], cluster.storage.archive
        self.patches = ExitStack()
        self.enter = self.patches.enter_context

    async def call(self, operation, **body):
        reply = await self.client.call(operation, body)
        assert not reply.error, reply
        return reply.body

    def count(self, owner, method, name, share_of, *, is_slow=False):
        """Add `share_of(result, *arguments)` to the work at each call. A slow method sets the job's pace."""
        original = getattr(owner, method)

        def counted(*arguments):
            self.work[name] += share_of(result := original(*arguments), *arguments)
            return result

        async def counted_async(*arguments):
            share = share_of(result := await original(*arguments), *arguments)
            self.work[name] += share
            if is_slow:
                async with line:
                    await asyncio.sleep(share * JOB_S)
            return result

        line = asyncio.Lock()
        self.enter(patch.object(owner, method, counted_async if inspect.iscoroutinefunction(original) else counted))

    def count_blocks(self):
        self.count(loader, "encode_rows", "rows stored", lambda _, rows: len(rows) / COUNT)

    async def fill(self, *, indexed=False, has_recovery=False):
        await self.call("CreateTable", **table_request("items", indexed=indexed))
        assert await until(lambda: self.topology.table_named("items").status == "ACTIVE", 30)
        if has_recovery:
            setting = {"PointInTimeRecoveryEnabled": True}
            await self.call("UpdateContinuousBackups", TableName="items", PointInTimeRecoverySpecification=setting)
            await asyncio.sleep(3)
        for at in range(0, COUNT, 25):
            writes = [{"PutRequest": {"Item": item}} for item in ITEMS[at : at + 25]]
            await self.call("BatchWriteItem", RequestItems={"items": writes})
        await asyncio.sleep(3)
        return (await self.call("DescribeTable", TableName="items"))["Table"]["TableArn"]

    @property
    def job(self):
        service = self.cluster.auto_admin.service
        return next(iter(JOBS.all(service.topology.records).values()), None) if service else None

    async def reach(self, fraction):
        assert await until(lambda: self.job and self.job.fraction >= fraction, 4 * JOB_S, 0.2), self.job

    async def restart(self, victim):
        cluster = self.cluster
        if victim == "router":
            member = next(each for each in cluster.routers if self.job.owner.startswith(f"{each.name}/"))
        elif victim == "auto-admin":
            member = cluster.auto_admin
        else:
            member = max(cluster.nodes, key=lambda node: sum(bool(each.serving) for each in node.hosted_all()))
        await member.crash(power_lost=True)
        await asyncio.sleep(8)  # longer than a router waits for a save
        cluster.start()

    async def finish(self, victim):
        for fraction in (0.3, 0.55, 0.8):
            await self.reach(fraction)
            assert self.job.running
            await self.restart(victim)
        assert await until(lambda: self.job and not self.job.running, 4 * JOB_S, 0.2), self.job
        assert self.job.state == "COMPLETED", self.job
        assert all(0.999 < times <= REPEATED_MAX for times in self.work.values()), self.work

    async def items(self, table="copy", **more):
        found, start = [], {}
        while start is not None:
            page = await self.call("Scan", TableName=table, **more, **start)
            found += page["Items"]
            start = {"ExclusiveStartKey": page["LastEvaluatedKey"]} if "LastEvaluatedKey" in page else None
        return sorted(found, key=lambda item: item["id"]["S"])

    async def start_import(self, kind="DYNAMODB_JSON", compression="NONE"):
        data = self.bucket.objects["one"] = gzip.compress(FILES[kind]) if compression == "GZIP" else FILES[kind]
        if compression == "NONE":
            self.enter(patch.multiple(object_rows, RANGE_BYTES=1_000, AHEAD_BYTES=2_000))
            self.count(self.bucket, "get", "bytes read", lambda found, *_: len(found) / len(data), is_slow=True)
            self.count_blocks()
        else:  # it is decompressed again up to the checkpoint
            self.enter(patch("isal.igzip.READ_BUFFER_SIZE", 1_000))
            self.count(json_rows, "_strict_row", "rows parsed", lambda *_: 1 / COUNT)
            self.count(loader.BlockLoader, "_store_first", "rows stored", lambda rows, *_: rows / COUNT, is_slow=True)
            self.count(object_rows.ObjectRows, "_verify", "checks", lambda *_: 1)
        source = {"S3BucketSource": {"S3Bucket": "bucket"}, "InputFormat": kind, "InputCompressionType": compression}
        await self.call("ImportTable", ClientToken="import", **source, TableCreationParameters=table_request("copy"))


def run(story, *, auto_admins=1, partitions=2):
    async def whole():
        world = World(
            SimulatedCluster(1, small_stores=True, shape=Shape(partitions=partitions, auto_admins=auto_admins))
        )
        try:
            await world.start()
            await story(world)
        finally:
            world.patches.close()
            await world.cluster.close()
        assert world.cluster.failures == []

    run_virtual(whole())


VICTIMS = tiered(extended=["router"], slow=["auto-admin", "node"])


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("victim", VICTIMS)
@pytest.mark.parametrize(
    "file", tiered(extended=[("DYNAMODB_JSON", "NONE")], slow=[("CSV", "NONE"), ("DYNAMODB_JSON", "GZIP")]), ids=str
)
def test_an_import_resumes_within_its_only_file(file, victim):
    async def story(world):
        await world.start_import(*file)
        await world.finish(victim)
        assert await world.items() == ITEMS

    run(story)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("victim", VICTIMS)
@pytest.mark.parametrize("source", tiered(extended=["backup"], slow=["changes"]))
def test_a_restore_resumes_with_its_index(source, victim):
    async def story(world):
        await world.fill(indexed=True, has_recovery=source == "changes")
        world.count(loader.BlockLoader, "_store_first", "rows stored", lambda rows, *_: rows / COUNT, is_slow=True)
        if source == "backup":
            arn = (await world.call("CreateBackup", TableName="items", BackupName="one"))["BackupDetails"]["BackupArn"]
            await asyncio.sleep(10)
            (found,) = (each.source for each in BACKUPS.all(world.topology.records).values())
            contents = await TableFolder(world.archive, found.root, found.table).contents(found)
            size = sum(each.size for each in contents.runs)
            world.count(world.archive, "get", "bytes read", lambda data, key, *_: ("/data/" in key) * len(data) / size)
            await world.call("RestoreTableFromBackup", BackupArn=arn, TargetTableName="copy")
        else:
            names = {"SourceTableName": "items", "TargetTableName": "copy"}
            await world.call("RestoreTableToPointInTime", **names, UseLatestRestorableTime=True)
        await world.finish(victim)
        assert await world.items() == await world.items(IndexName="groups") == ITEMS

    run(story)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("victim", VICTIMS)
@pytest.mark.parametrize("source", tiered(extended=["filtered"], slow=["live", "archived", "incremental"]))
def test_an_export_resumes(source, victim):
    def share_of(_result, _file, records):
        return (SMALL["router.jobs.table_scan.PAGE_ROWS"] if source == "filtered" else len(records)) / COUNT

    async def story(world):
        request = {"TableArn": await world.fill(has_recovery=source in ("archived", "incremental"))}
        if source == "filtered":
            values = {":id": ITEMS[0]["id"]}
            request["FilterSpecification"] = {"FilterExpression": "id = :id", "ExpressionAttributeValues": values}
        elif source != "live":
            await asyncio.sleep(15 * 60 * (source == "incremental"))  # the shortest period
            found = (await world.call("DescribeContinuousBackups", TableName="items"))["ContinuousBackupsDescription"]
            window = found["PointInTimeRecoveryDescription"]
            first, last = window["EarliestRestorableDateTime"], window["LatestRestorableDateTime"]
            period = {"ExportFromTime": first, "ExportToTime": last}
            incremental = {"ExportType": "INCREMENTAL_EXPORT", "IncrementalExportSpecification": period}
            request |= incremental if source == "incremental" else {"ExportTime": last}
        world.count(export_writer._OpenFile, "add", "rows read", share_of, is_slow=True)
        await world.call("ExportTableToPointInTime", **request, S3Bucket="bucket")
        await world.finish(victim)
        files = (gzip.decompress(data) for key, data in world.bucket.objects.items() if "/data/" in key)
        records = (json.loads(line) for file in files for line in file.splitlines())
        found = sorted((each.get("Item") or each["NewImage"] for each in records), key=lambda item: item["id"]["S"])
        assert found == (ITEMS[:1] if source == "filtered" else ITEMS)

    run(story, partitions=8)  # a live table's items count only once their partition's leader has verified them


@pytest.mark.extended
def test_the_commands_show_their_progress_and_a_killed_restore_goes_on():
    def fractions(events):
        assert [each for each in events if each.kind == "status"][-1] == NO_STATUS
        found = [each.fraction for each in events if each.fraction is not None]
        assert found == sorted(found)
        return {int(10 * each) for each in found}

    async def story(world):
        settings, admin = RouterSettings(cluster_id=CLUSTER_ID), operator_of(world.cluster)
        await world.fill()
        await world.call("CreateTable", **table_request("empty"))
        await asyncio.sleep(3)
        world.archive.delay_s, backing_up, restoring = 0.2, [], []
        await backup.write_backup(admin, world.archive, "whole", settings, backing_up.append)
        assert fractions(backing_up) >= set(range(1, 8))
        world.archive.delay_s = 0
        for table in ("items", "empty"):
            await world.call("DeleteTable", TableName=table)
        await asyncio.sleep(3)

        def start():
            client, listing = SimpleNamespace(router_settings=settings), RestoreListing(restoring.append, [])
            work = restore._restore(client, admin, world.archive, restore.RestoreOptions(name="whole"), listing)
            return asyncio.create_task(work)

        world.count(loader.BlockLoader, "_store_first", "rows stored", lambda rows, *_: rows / COUNT, is_slow=True)
        for _ in range(3):
            killed = start()
            await asyncio.sleep(JOB_S / 5)
            assert killed.cancel()
        await start()
        assert fractions(restoring) >= set(range(10))
        assert (await world.items("items"), world.work["rows stored"]) == (ITEMS, pytest.approx(1))

    run(story)


@pytest.mark.extended
def test_the_status_has_the_remaining_time_after_a_failover_and_names_a_standstill(capsys):
    async def work():
        (found,) = (await worlds[0].status()).work
        return found

    async def story(world):
        worlds.append(world)
        await world.start_import()
        await world.reach(0.2)
        await world.restart("auto-admin")
        await world.reach(0.5)
        found = await work()
        assert (found.kind, found.subject, found.stalled_seconds) == ("import", "copy", 0)
        assert found.remaining_seconds == pytest.approx((1 - found.progress) * JOB_S, rel=0.3)
        await world.stop(*world.cluster.routers)
        await asyncio.sleep(STALL_S + 10)
        show(await world.status(), as_json=False)
        assert f"import of copy: {int(world.job.fraction * 100)}%, no progress for " in capsys.readouterr().out
        world.cluster.start()
        await world.reach(0.7)
        show(await world.status(), as_json=True)
        (found,) = json.loads(capsys.readouterr().out)["work"]
        assert found["remaining_seconds"] == pytest.approx((1 - found["progress"]) * JOB_S, rel=0.3)

    worlds = []
    run(story, auto_admins=3)
