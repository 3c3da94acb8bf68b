"""ListImports."""

from typing import Any

import orjson

from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.transfers.descriptions import import_summary
from trizone.router.transfers.lookup import jobs_of, name_in_arn, page_of
from trizone.router.transfers.transfer import IMPORT


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """All imports, or those into the name in TableArn."""
    name = name_in_arn(body["TableArn"], context) if "TableArn" in body else ""

    async def run() -> bytes:
        # A job's `subject` is its table's name.
        jobs = [job for job in await jobs_of(IMPORT, context) if name in ("", job.subject)]
        return orjson.dumps(page_of(jobs, body, "ImportSummaryList", import_summary))

    return Work(run)
