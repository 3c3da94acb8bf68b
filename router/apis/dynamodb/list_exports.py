"""ListExports."""

from typing import Any

import orjson

from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.transfers.descriptions import export_summary
from trizone.router.transfers.lookup import jobs_of, name_in_arn, page_of
from trizone.router.transfers.transfer import EXPORT


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """All exports, or those of the table that now has the name in TableArn."""
    name = name_in_arn(body["TableArn"], context) if "TableArn" in body else ""

    async def run() -> bytes:
        jobs = await jobs_of(EXPORT, context)
        if name:
            table = context.catalog.topology.table_named(name)
            jobs = [job for job in jobs if table is not None and job.table == table.id]
        return orjson.dumps(page_of(jobs, body, "ExportSummaries", export_summary))

    return Work(run)
