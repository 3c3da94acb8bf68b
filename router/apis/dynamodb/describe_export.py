"""DescribeExport."""

from typing import Any

from trizone.router.access.permissions import on_arn
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.transfers.descriptions import describe_export
from trizone.router.transfers.lookup import find_job
from trizone.router.transfers.transfer import EXPORT


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Describe the job, which outlives its table."""
    _, job = await find_job(EXPORT, body["ExportArn"], context)
    return {"ExportDescription": describe_export(job)}


SPEC = OperationSpec(deferred(handle), on_arn)
