"""The job behind ExportTableToPointInTime.

A router's job runner calls `run_export`, and again after an interruption. The job's checkpoint is the writer's
`ExportState` as JSON, and its progress is a share of `WHOLE`.
"""

from functools import partial

import msgspec

from trizone.cluster.catalog.jobs import Job
from trizone.cluster.wire import storage_pb2
from trizone.formats.export_writer import ExportState, ExportWriter, RecordSource
from trizone.formats.manifests import Export
from trizone.router.backups.sources import ArchivedRecords
from trizone.router.jobs.run import WHOLE, JobRun
from trizone.router.jobs.table_scan import TableScan
from trizone.router.transfers.buckets import output_bucket
from trizone.router.transfers.transfer import Transfer, TransferCounts


async def run_export(run: JobRun) -> None:
    """Write the export, starting at the job's checkpoint."""
    context, transfer = run.context, run.job.details(Transfer)

    async def save(checkpoint: ExportState) -> None:
        state = checkpoint.ahead or checkpoint
        run.job = run.job.with_details(
            msgspec.structs.replace(transfer, counts=TransferCounts(state.items, size=state.size))
        )
        encoded = msgspec.json.encode(msgspec.structs.replace(checkpoint, is_verified=True))
        run.advance(round(state.fraction * WHOLE), WHOLE, encoded)
        await run.save()

    bucket = output_bucket(context.storage, transfer.request)
    writer = ExportWriter(export_of(run.job), bucket, context.clock, context.random, save)
    await writer.write(_source(run, transfer), _checkpoint(run, transfer))


def _checkpoint(run: JobRun, transfer: Transfer) -> ExportState:
    """Return where the export resumes. It starts over if a release before 0.7.0 has saved unverified items."""
    state = msgspec.json.decode(run.checkpoint or b"{}", type=ExportState)
    return state if state.is_verified or state.written or transfer.archived is not None else ExportState()


def _source(run: JobRun, transfer: Transfer) -> RecordSource:
    """Return the reader of the export's records.

    It scans the live table, unless the job names an `archived` period in the store for backups. From there it reads the
    items, or the changes for an incremental export, which has a `since`.
    """
    selection, export = storage_pb2.Query.FromString(transfer.selection), export_of(run.job)
    if transfer.archived is None:
        return TableScan(run.context, run.job.table, selection).items
    records = ArchivedRecords(run.context, transfer.archived, selection)
    return records.items if export.since is None else partial(records.changes, transfer.key_names, export.view)


def export_of(job: Job) -> Export:
    """What the manifest says about the job's export."""
    transfer = job.details(Transfer)
    request = transfer.request
    period = request.get("IncrementalExportSpecification", {})
    latest = job.started if transfer.archived is None else transfer.archived.calendar_time / 1000
    return Export(
        arn=transfer.arn,
        table_id=transfer.table_id,
        started=job.started,
        time=period.get("ExportToTime", latest) if period else request.get("ExportTime", latest),
        since=period.get("ExportFromTime"),
        view=period.get("ExportViewType", "NEW_AND_OLD_IMAGES"),
        bucket=request["S3Bucket"],
        prefix=request.get("S3Prefix"),
        format=request["ExportFormat"],
        sse_algorithm=request["S3SseAlgorithm"],
        kms_key=request.get("S3SseKmsKeyId"),
        # The manifest shows the export's type only if the request did.
        names_type="ExportType" in request,
    )
