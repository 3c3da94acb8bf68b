"""Exports, imports and bulk operations as the API describes them.

Each is a background job in the catalog. The job's details, a `Transfer`, have the original request and the counts.
"""

from typing import Any

from trizone.cluster.catalog.jobs import Job
from trizone.formats.manifests import SUMMARY
from trizone.router.transfers.export_job import export_of
from trizone.router.transfers.transfer import Transfer


def describe_export(job: Job) -> dict[str, Any]:
    """The ExportDescription."""
    transfer, export = job.details(Transfer), export_of(job)
    # Only an incremental export has a `since`.
    period = {"ExportFromTime": export.since, "ExportToTime": export.time, "ExportViewType": export.view}
    shown = {
        **transfer.request,
        **({"ExportTime": export.time} if export.since is None else {"IncrementalExportSpecification": period}),
        "ExportArn": transfer.arn,
        "ExportStatus": _status(job),
        "TableId": transfer.table_id,
    }
    if job.state == "COMPLETED":
        shown["ExportManifest"] = export.key(SUMMARY)
        shown |= {"ItemCount": transfer.counts.items, "BilledSizeBytes": transfer.counts.size}
    return shown | _outcome(job)


def describe_import(job: Job) -> dict[str, Any]:
    """The ImportTableDescription."""
    transfer = job.details(Transfer)
    region, account = transfer.arn.split(":")[3:5]
    return {
        **transfer.request,
        "ImportArn": transfer.arn,
        "ImportStatus": _status(job),
        "TableArn": transfer.table_arn,
        "TableId": transfer.table_id,
        "CloudWatchLogGroupArn": f"arn:aws:logs:{region}:{account}:log-group:/aws-dynamodb/imports:*",
        "ErrorCount": transfer.counts.errors,
        "ProcessedSizeBytes": transfer.counts.read + transfer.counts.expansion,
        "ProcessedItemCount": transfer.counts.items,
        "ImportedItemCount": transfer.counts.items - transfer.counts.errors,
        **_outcome(job),
    }


def describe_bulk_put(job: Job) -> dict[str, Any]:
    """The BulkOperationDescription."""
    transfer = job.details(Transfer)
    # The description has the name only in nested members. `details` decodes a new copy, so `pop` changes no job.
    counts, table = transfer.counts, {"TableName": transfer.request.pop("TableName")}
    usage = {**table, "BulkPutBytes": counts.size, "Table": {"BulkPutBytes": counts.size}}
    if counts.vector_bytes:
        usage["VectorIndexes"] = {name: {"BulkPutVectorBytes": size} for name, size in counts.vector_bytes.items()}
    return {
        **transfer.request,
        "BulkOperationArn": transfer.arn,
        "BulkOperationStatus": bulk_status(job),
        "TableDetails": [{**table, "TableId": transfer.table_id}],
        "ProcessedItemCount": counts.items,
        "FailedItemCount": counts.errors,
        "ProcessedInputBytes": counts.read,
        **({} if counts.total is None else {"TotalInputBytes": counts.total}),
        "BulkOperationUsage": [usage],
        **_outcome(job),
    }


def export_summary(job: Job) -> dict[str, Any]:
    """An entry of ListExports."""
    return {"ExportType": "FULL_EXPORT"} | _only(describe_export(job), "ExportArn", "ExportStatus", "ExportType")


def import_summary(job: Job) -> dict[str, Any]:
    """An entry of ListImports."""
    source = ("S3BucketSource", "InputFormat", "CloudWatchLogGroupArn")
    return _only(describe_import(job), "ImportArn", "ImportStatus", "TableArn", *source, "StartTime", "EndTime")


def bulk_put_summary(job: Job) -> dict[str, Any]:
    """An entry of ListBulkOperations."""
    return _only(describe_bulk_put(job), "BulkOperationArn", "BulkOperationStatus", "StartTime", "EndTime")


def _only(description: dict[str, Any], *members: str) -> dict[str, Any]:
    return {member: description[member] for member in members if member in description}


def bulk_status(job: Job) -> str:
    """Return a bulk operation's BulkOperationStatus."""
    return "COMPLETED_WITH_ERRORS" if job.state == "COMPLETED" and job.details(Transfer).counts.errors else _status(job)


def _status(job: Job) -> str:
    if job.running:
        return "CANCELLING" if job.cancelling else "IN_PROGRESS"
    return job.state


def _outcome(job: Job) -> dict[str, Any]:
    """Return the job's times and its failure, if any. A failed job's note has the form "code: message"."""
    shown: dict[str, Any] = {"StartTime": job.started}
    if not job.running:
        shown["EndTime"] = max(job.started, round(job.ended, 3))
    if job.state in ("FAILED", "CANCELLED"):
        shown["FailureCode"], _, shown["FailureMessage"] = job.note.partition(": ")
    return shown
