"""DescribeBulkOperation."""

from typing import Any

from trizone.router.access.permissions import on_arn
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.transfers.descriptions import describe_bulk_put
from trizone.router.transfers.lookup import find_job
from trizone.router.transfers.transfer import BULK_PUT


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Describe the job, which outlives its table."""
    _, job = await find_job(BULK_PUT, body["BulkOperationArn"], context)
    return {"BulkOperationDescription": describe_bulk_put(job)}


SPEC = OperationSpec(deferred(handle), on_arn)
