"""CancelBulkOperation."""

from typing import Any

import msgspec

from trizone.cluster.catalog.jobs import JOBS, Job
from trizone.dynamo.errors import validation
from trizone.router.access.permissions import on_arn
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.transfers.descriptions import bulk_status
from trizone.router.transfers.lookup import find_job
from trizone.router.transfers.transfer import BULK_PUT


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Flag the job. Its worker stops at the next heartbeat, and written items stay."""
    arn = body["BulkOperationArn"]
    job_id, _ = await find_job(BULK_PUT, arn, context)
    await context.catalog.changes.change_record(JOBS, job_id, _cancelling)
    return {"BulkOperationArn": arn, "BulkOperationStatus": "CANCELLING"}


def _cancelling(job: Job | None) -> Job:
    """Return the job flagged for cancellation. Raises ApiError if it has ended, unless it was flagged before."""
    if job is None:
        raise validation("Invalid Request: The bulk operation is not in progress")
    if not (job.running or job.cancelling):
        raise validation(f"Invalid Request: Operation already in terminal state: {bulk_status(job)}")
    return msgspec.structs.replace(job, cancelling=True)


SPEC = OperationSpec(deferred(handle), on_arn)
