"""The steps that stories about imports, restores and backfills share."""

import json

from tests.simulation.sick.stories import TABLE
from tests.support.samples.grouped_table import table_request
from tests.support.waiting import until
from trizone.cluster.catalog.jobs import JOBS

COUNT = 60
ITEMS = [{"id": {"S": f"k{number}"}, "group": {"S": f"g{number % 7}"}} for number in range(COUNT)]


def nodes(ward):
    return [member.node for member in ward.cluster.nodes if member.node]


def jobs(ward):
    return JOBS.all(ward.cluster.auto_admin.service.topology.records).values()


def running_jobs(ward):
    return [job for job in jobs(ward) if job.running]


async def call(ward, operation, body):
    reply = await ward.writer.call(operation, body)
    assert not reply.error, reply
    return reply.body


async def fill(ward):
    for number in range(ward.written):
        await ward.ask(ward.writer, "DeleteItem", Key={"id": {"S": f"key-{number}"}})
    for at in range(0, COUNT, 20):
        writes = [{"PutRequest": {"Item": item}} for item in ITEMS[at : at + 20]]
        await call(ward, "BatchWriteItem", {"RequestItems": {TABLE: writes}})


async def back_up(ward):
    created = await call(ward, "CreateBackup", {"TableName": TABLE, "BackupName": "one"})
    backup = {"BackupArn": created["BackupDetails"]["BackupArn"]}

    async def is_available():
        return "AVAILABLE" in str(await call(ward, "DescribeBackup", backup))

    assert await until(is_available, 300, step=0.1)
    return backup


async def start_import(ward, *, indexed=False):
    lines = "\n".join(json.dumps({"Item": item}) for item in ITEMS)
    ward.cluster.storage.buckets["bucket"].objects["all"] = lines.encode()
    source = {"S3BucketSource": {"S3Bucket": "bucket"}, "InputFormat": "DYNAMODB_JSON"}
    await call(
        ward,
        "ImportTable",
        {**source, "ClientToken": "copy", "TableCreationParameters": table_request("copy", indexed=indexed)},
    )
