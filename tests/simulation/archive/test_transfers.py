"""Exports, imports and bulk puts in virtual time, while processes die and the object store is away."""

import asyncio
import gzip
import json

import pytest

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.cluster.catalog.jobs import JOBS
from trizone.router.jobs.runner import TAKEOVER_S
from trizone.router.transfers.transfer import Transfer

pytestmark = pytest.mark.extended

COUNT = 400
TABLE = {
    "TableName": "songs",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "N"}],
    "BillingMode": "PAY_PER_REQUEST",
}
SOURCE = {"S3Bucket": "bucket", "S3KeyPrefix": "in/"}
IMPORT = {
    "S3BucketSource": SOURCE,
    "InputFormat": "DYNAMODB_JSON",
    "TableCreationParameters": TABLE,
    "ClientToken": "t",
}
BULK = {
    "ClientToken": "bulk",
    "TableName": "songs",
    "InputS3Configuration": {**SOURCE, "InputFormat": "DYNAMODB_JSON"},
    "OutputS3Configuration": {"OutputType": ["ERROR"]},
}
LINES = [b'{"Item":{"id":{"N":"%d"}}}' % number for number in range(COUNT)]


@pytest.fixture(autouse=True)
def _small_steps(monkeypatch):
    monkeypatch.setattr("trizone.router.transfers.file_load.BATCH_ROWS", 7)
    monkeypatch.setattr("trizone.formats.export_writer.FILE_BYTES", 1_000)
    monkeypatch.setattr("trizone.router.jobs.table_scan.PAGE_ROWS", 15)


class World:
    """A cluster with two routers, and a slow bucket with `LINES` in twenty files."""

    def __init__(self, seed, auto_admins):
        self.cluster = SimulatedCluster(seed, small_stores=True, auto_admins=auto_admins)
        self.client = SimulatedClient(self.cluster, "client")
        self.bucket = self.cluster.storage.buckets["bucket"]
        self.bucket.objects = {f"in/{at:03}": b"\n".join(LINES[at : at + 20]) for at in range(0, COUNT, 20)}
        self.bucket.delay_s = 0.2

    async def call(self, operation, **body):
        """The description in the response, the whole response, or the error's type."""
        reply = await self.client.call(operation, body)
        return reply.error or (next(iter(reply.body.values())) if len(reply.body) == 1 else reply.body)

    async def ended(self, noun, started, seconds=90):
        async with asyncio.timeout(seconds):
            while "EndTime" not in started:
                await asyncio.sleep(0.1)
                started = await self.call(f"Describe{noun}", **{f"{noun}Arn": started[f"{noun}Arn"]})
        return started

    async def owner(self):
        """The router that runs the job, once it has saved some progress."""

        def owners():
            jobs = JOBS.all(self.cluster.auto_admin.service.topology.records).values()
            names = [job.owner.partition("/")[0] for job in jobs if job.running and 0.1 < job.fraction < 0.9]
            return [router for router in self.cluster.routers if router.name in names]

        assert await until(owners, 60, step=0.05)
        return owners()[0]

    async def items(self):
        return (await self.call("Scan", TableName="songs", ConsistentRead=True))["Items"]

    async def inject(self, fault):
        cluster, owner = self.cluster, await self.owner()
        await asyncio.sleep(cluster.random("fault").random())
        victims = {"router": [owner], "auto-admin": [cluster.auto_admin], "nodes": cluster.nodes[:2]}
        for member in cluster.members if fault == "power" else victims.get(fault, ()):
            await member.crash(power_lost=True)
        for member in (*cluster.auto_admins, *cluster.nodes) if fault == "cut" else ():
            cluster.network.cut(owner.name, member.name)
        self.bucket.available = fault != "store"
        await asyncio.sleep(TAKEOVER_S + 2 if fault == "cut" else 2)
        self.bucket.available = True
        cluster.network.mend()
        cluster.start()
        assert await until(lambda: all(router.ready for router in cluster.routers), 60, step=0.05)


def run(story, seed=1, auto_admins=1):
    async def whole():
        world = World(seed, auto_admins)
        cluster = world.cluster
        try:
            cluster.start()
            assert await until(lambda: (admin := cluster.auto_admin.service) and admin.live_nodes == 3, 60, step=0.05)
            assert await until(lambda: all(router.ready for router in cluster.routers), 60, step=0.05)
            await story(world)
        finally:
            await cluster.close()
        assert cluster.failures == []

    run_virtual(whole())


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", tiered([1], soak=range(2, 8)))
@pytest.mark.parametrize("fault", tiered(["router", "store"], slow=["auto-admin", "nodes", "power", "cut"]))
def test_every_item_is_imported_and_exported_once_despite_a_fault(fault, seed):
    async def story(world):
        started = await world.call("ImportTable", **IMPORT)
        await world.inject(fault)
        done = await world.ended("Import", started)
        assert (done["ImportStatus"], done["ImportedItemCount"]) == ("COMPLETED", COUNT)
        started = await world.call("ExportTableToPointInTime", TableArn=done["TableArn"], S3Bucket="bucket")
        await world.inject(fault)
        done, objects = await world.ended("Export", started), world.bucket.objects
        assert (done["ExportStatus"], done["ItemCount"]) == ("COMPLETED", COUNT)
        manifest = objects[json.loads(objects[done["ExportManifest"]])["manifestFilesS3Key"]]
        keys = {json.loads(line)["dataFileS3Key"] for line in manifest.split()}
        assert keys == {key for key in objects if key.count("/") == 3}
        assert sorted(line for key in keys for line in gzip.decompress(objects[key]).split()) == sorted(LINES)

    run(story, seed, auto_admins=1 if seed % 2 else 3)


def test_a_table_is_closed_during_its_import_and_deleting_it_cancels_that():
    async def story(world):
        first = await world.call("ImportTable", **IMPORT)
        await world.owner()
        assert (await world.call("DescribeTable", TableName="songs"))["TableStatus"] == "CREATING"
        assert await world.call("Scan", TableName="songs") == "ResourceNotFoundException"
        assert await world.call("StartBulkPutItems", **BULK) == "ResourceInUseException"
        assert (await world.call("ImportTable", **IMPORT))["ImportArn"] == first["ImportArn"]
        assert (await world.call("ImportTable", **IMPORT | {"InputFormat": "ION"}))["ImportArn"] == first["ImportArn"]
        conflicting = IMPORT | {"TableCreationParameters": TABLE | {"TableName": "other"}}
        assert await world.call("ImportTable", **conflicting) == "ImportConflictException"
        second = await world.ended("Import", await world.call("ImportTable", **IMPORT | {"ClientToken": "u"}))
        assert second["FailureCode"] == "TableAlreadyExists"
        await world.call("DeleteTable", TableName="songs")
        assert (await world.ended("Import", first))["ImportStatus"] == "CANCELLED"

    run(story)


def test_a_long_outage_fails_an_import_and_opens_its_table(monkeypatch):
    monkeypatch.setattr("trizone.router.jobs.runner.OUTAGE_MAX_S", 3)

    async def story(world):
        started = await world.call("ImportTable", **IMPORT)
        await world.owner()
        world.bucket.available = False
        done = await world.ended("Import", started)
        assert done["FailureCode"] == "S3Unavailable"
        assert len(await world.items()) == done["ImportedItemCount"] > 0

    run(story)


@pytest.mark.rotating
def test_a_resumed_bulk_put_does_not_undo_later_writes():
    async def story(world):
        await world.call("CreateTable", **TABLE)
        started = await world.call("StartBulkPutItems", **BULK)
        owner = await world.owner()
        await asyncio.sleep(0.7)
        await owner.crash()
        written = sorted(await world.items(), key=lambda item: int(item["id"]["N"]))
        saved = await world.call("DescribeBulkOperation", BulkOperationArn=started["BulkOperationArn"])
        assert saved["ProcessedItemCount"] < len(written)
        await world.call("DeleteItem", TableName="songs", Key=written[-1])
        done = await world.ended("BulkOperation", started)
        assert done["ProcessedItemCount"] == COUNT, done.get("FailureMessage")
        assert len(await world.items()) == COUNT - 1

    run(story)


@pytest.mark.rotating
def test_a_router_does_not_take_a_job_over_because_of_its_own_stall():
    async def story(world):
        world.bucket.delay_s = 2
        await world.call("ImportTable", **IMPORT)
        owner = await world.owner()
        await asyncio.sleep(0.3)
        for router in world.cluster.routers:
            router.process.stop()
        await asyncio.sleep(TAKEOVER_S + 1)
        for router in sorted(world.cluster.routers, key=lambda each: each is owner):
            router.process.resume()
            await asyncio.sleep(0.5)
        assert await world.owner() is owner

    run(story)


def test_an_import_that_auto_admin_did_not_answer_never_starts():
    async def story(world):
        admin = world.cluster.auto_admin
        admin.process.stop()
        assert await world.client.call("ImportTable", IMPORT) is None
        await asyncio.sleep(20)
        admin.process.resume()
        await asyncio.sleep(5)
        assert not JOBS.all(admin.service.topology.records)

    run(story)


def test_a_router_that_stops_hands_its_job_over_at_once():
    async def story(world):
        started = await world.call("ImportTable", **IMPORT)
        await (await world.owner()).router.jobs.close()
        assert (await world.ended("Import", started, TAKEOVER_S - 2))["ImportedItemCount"] == COUNT

    run(story)


def test_a_bulk_put_keeps_its_rate_limit_and_can_be_cancelled(monkeypatch):
    monkeypatch.setattr("trizone.router.transfers.file_load.BATCH_ROWS", 300)

    async def story(world):
        world.bucket.objects, world.bucket.delay_s = {"in/all": b"\n".join(LINES * 20)}, 0
        await world.call("CreateTable", **TABLE)
        started = await world.call("StartBulkPutItems", **BULK, MaxWriteRequestUnits=1024)
        await asyncio.sleep(1.5)
        await world.call("CancelBulkOperation", BulkOperationArn=started["BulkOperationArn"])
        done = await world.ended("BulkOperation", started)
        assert done["BulkOperationStatus"] == "CANCELLED"
        assert 1_400 < done["ProcessedItemCount"] < 2.5 * 1024

    run(story)


def test_only_auto_admin_or_two_zones_can_say_that_a_job_does_not_exist():
    async def story(world):
        body = {"ExportArn": "arn:aws:dynamodb:us-east-1:000000000000:table/songs/export/1"}
        assert await world.call("DescribeExport", **body) == "ExportNotFoundException"
        await world.cluster.auto_admin.crash()
        assert await world.call("DescribeExport", **body) == "ExportNotFoundException"
        for node in world.cluster.nodes[1:]:
            await node.crash()
        assert await world.client.call("DescribeExport", body) is None

    run(story)


@pytest.mark.rotating
@pytest.mark.parametrize("noun", tiered(["Import"], extended=["BulkOperation"]))
def test_an_object_that_changes_before_a_job_resumes_is_counted_once(noun):
    async def story(world):
        objects = world.bucket.objects
        objects.update({key: b'{"Item":{}}\n{"Item":{}}\n' + lines for key, lines in objects.items()})
        if noun == "Import":
            started = await world.call("ImportTable", **IMPORT)
        else:
            await world.call("CreateTable", **TABLE)
            started = await world.call("StartBulkPutItems", **BULK)
        await (await world.owner()).crash(power_lost=True)
        objects.update({key: lines + b"\n" for key, lines in objects.items()})
        world.cluster.start()
        assert await until(lambda: all(router.ready for router in world.cluster.routers), 60, step=0.05)
        await world.ended(noun, started)
        (job,) = JOBS.all(world.cluster.auto_admin.service.topology.records).values()
        counts = job.details(Transfer).counts
        assert (counts.items - counts.errors, counts.errors) == (COUNT, 2 * len(objects))
        assert len(await world.items()) == COUNT

    run(story)
