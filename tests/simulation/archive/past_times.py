"""Reads a past time of a table in every way: by a restore, an export, a cluster restore and another region."""

import gzip
from types import SimpleNamespace

import orjson

from tests.simulation.scenarios.histories import TABLE, archived_items
from tests.support.builders.router import OfflineCatalog, request_context
from tests.support.simulated.machine import SimulatedClock, true_time
from tests.support.simulated.objects import MemoryObjectStore
from trizone.cluster.catalog.jobs import JOBS
from trizone.dynamo.errors import ApiError
from trizone.operator_tools.backup.sources import TablePast
from trizone.router.backups.other_regions import OtherRegion
from trizone.router.backups.times import restore_source


async def from_outside(copy, time):
    """Return the items, or the refusal, that a cluster restore and another region get."""
    store, table = copy.world.store, copy.topology.table_named(TABLE)
    past = TablePast(store, copy.root.name, table, {}, int(time * 1000), true_time())
    source, problem = await past.choose(read_data=False)
    results = [problem or await archived_items(store, source)]
    storage = SimpleNamespace(archive_of={"": store}.get)
    context = request_context(catalog=OfflineCatalog(copy.topology), clock=SimulatedClock(), storage=storage)
    _, window = await OtherRegion(copy.cluster.auto_admin.service.region, context).window("arn", TABLE, time)
    try:
        return [*results, await archived_items(store, restore_source(table, time, window))]
    except ApiError as error:
        return [*results, error.message]


async def check_exact(copy, *moments):
    for time, items in moments:
        assert await from_outside(copy, time) == [items, items]
    time, items = moments[-1]
    assert await copy.restored("RestoreTableToPointInTime", SourceTableName=TABLE, RestoreDateTime=time) == items


async def start_export(copy, **times):
    arn = (await copy.call("DescribeTable", TableName=TABLE))["Table"]["TableArn"]
    return await copy.call(
        "ExportTableToPointInTime", ["InvalidExportTimeException"], TableArn=arn, S3Bucket="bucket", **times
    )


async def exported(copy, **times):
    bucket = copy.cluster.storage.buckets["bucket"] = MemoryObjectStore()
    assert "ExportDescription" in await start_export(copy, **times)
    await copy.expect(lambda: not any(job.running for job in JOBS.all(copy.topology.records).values()), "export")
    files = [gzip.decompress(data) for key, data in bucket.objects.items() if key.endswith(".gz")]
    return [orjson.loads(line) for data in files for line in data.splitlines()]


async def refusals(copy, time):
    """Return the answers to a restore and an export of this time, and to those from outside."""
    request = {"SourceTableName": TABLE, "TargetTableName": "never", "RestoreDateTime": time}
    restore = await copy.call("RestoreTableToPointInTime", ["InvalidRestoreTimeException"], **request)
    return [restore, await start_export(copy, ExportTime=time), *await from_outside(copy, time)]


async def check_in_gap(copy, time):
    for answer in await refusals(copy, time):
        assert "the archive lacks the table's changes after" in str(answer), f"a time in a gap gets {answer}"
