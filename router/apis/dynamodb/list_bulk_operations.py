"""ListBulkOperations."""

from typing import Any

from trizone.router.core.context import RequestContext
from trizone.router.transfers.descriptions import bulk_put_summary
from trizone.router.transfers.lookup import jobs_of, page_of
from trizone.router.transfers.transfer import BULK_PUT


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """The bulk operations of all tables."""
    return page_of(await jobs_of(BULK_PUT, context), body, "BulkOperationsSummaryList", bulk_put_summary)
