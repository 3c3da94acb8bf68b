"""The jobs behind ImportTable and StartBulkPutItems.

A router's job runner calls `run_import` or `run_bulk_put`, and again after an interruption. An import's table is
`loading`, and closed to clients, until `open_table`. The runner opens it after a failure too.
"""

import asyncio
from typing import Final
from urllib.parse import quote

from trizone.cluster.archive.records import OWN, ROOTS
from trizone.formats.manifests import under
from trizone.formats.rows import ReadOptions
from trizone.router.jobs.new_table import create_table, finish_load, open_table
from trizone.router.jobs.run import JobFailedError, JobRun, TableDeletedError
from trizone.router.transfers.buckets import output_bucket
from trizone.router.transfers.error_logs import ErrorLog, ImportLog
from trizone.router.transfers.file_load import FileLoad, list_objects, position_of
from trizone.router.transfers.transfer import Transfer

IMPORT_MIN_S = 0.5
"""Clients expect an import to be in progress right after the call: only then does a retry get the same import."""
BAD_ROWS: Final = (
    "Some of the items failed validation checks and were not imported. "
    "Please check CloudWatch error logs for more details."
)


async def run_import(run: JobRun) -> None:
    """Create the table, fill it and open it. Deleting the table cancels the import."""
    earliest_end = run.context.clock.boottime() + IMPORT_MIN_S
    try:
        if not position_of(run).finished:
            await _fill_new_table(run, run.job.details(Transfer))
            await run.save()
            await asyncio.sleep(earliest_end - run.context.clock.boottime())
        await finish_load(run)
    except TableDeletedError:
        raise TableDeletedError(cancelled=True) from None
    await open_table(run)
    if run.job.details(Transfer).counts.errors:
        raise JobFailedError("ItemValidationError", BAD_ROWS)


async def _fill_new_table(run: JobRun, transfer: Transfer) -> None:
    assert transfer.definition is not None
    request, source = transfer.request, transfer.request["S3BucketSource"]
    bucket = run.context.storage.bucket(source["S3Bucket"])
    objects = await list_objects(bucket, source.get("S3KeyPrefix", ""))
    table = await create_table(run, transfer.definition)
    # The rows are not finished, so only the clean-up after a failure can have opened the table.
    if not table.loading:
        raise JobFailedError(
            "InternalServerError", "The import failed, and its router stopped before it saved the cause"
        )
    csv = request.get("InputFormatOptions", {}).get("Csv", {})
    options = ReadOptions(
        format=request["InputFormat"],
        compression=request["InputCompressionType"],
        delimiter=csv.get("Delimiter", ","),
        header=tuple(csv.get("HeaderList", ())),
        types=table.attribute_types,
        keys=table.keys.attributes,
    )
    context = run.context
    # The error log goes to the archive, which clusters may share. The root, this cluster's folder there, names its
    # owner.
    root = ROOTS.get(context.catalog.topology.records, OWN)  # a copy of the cluster has the same id, but forks its root
    owner = quote(root.name if root else context.catalog.topology.cluster_id, safe="")
    encrypted = table.encryption is not None
    errors = ImportLog(source["S3Bucket"], transfer, context.storage.archive, owner, context.clock, encrypted=encrypted)
    await FileLoad(run, bucket, objects, options, errors.add).load()


async def run_bulk_put(run: JobRun) -> None:
    """Write the input's items to an existing table."""
    if position_of(run).finished:
        return
    storage, transfer = run.context.storage, run.job.details(Transfer)
    source, output = transfer.request["InputS3Configuration"], transfer.request["OutputS3Configuration"]
    folder, store = under(output.get("S3KeyPrefix"), "AWSDynamoDB"), None
    if "ERROR" in output["OutputType"] and "S3Bucket" in output:
        store = output_bucket(storage, output)
        await store.put(f"{folder}/{transfer.id}/_started", b"")  # a wrong bucket fails before any item is written
    bucket = storage.bucket(source["S3Bucket"])
    objects = await list_objects(bucket, source.get("S3KeyPrefix", ""))
    # The job's own output may lie under the input's prefix.
    objects = [each for each in objects if not each.key.startswith(f"{folder}/{transfer.id}/")]
    options = ReadOptions(format=source["InputFormat"], compression=source["InputCompressionType"])
    encrypted = run.context.table(run.job.table).encryption is not None
    errors = ErrorLog(source["S3Bucket"], transfer, store, folder, encrypted=encrypted)
    await FileLoad(run, bucket, objects, options, errors.add, transfer.request.get("MaxWriteRequestUnits", 0)).load()
