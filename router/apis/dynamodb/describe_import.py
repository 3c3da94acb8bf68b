"""DescribeImport."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.access.permissions import on_arn
from trizone.router.api import OperationSpec
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.transfers.descriptions import describe_import
from trizone.router.transfers.lookup import find_job
from trizone.router.transfers.transfer import IMPORT


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Describe the job, which outlives its table."""

    async def run() -> bytes:
        _, job = await find_job(IMPORT, body["ImportArn"], context)
        return orjson.dumps({"ImportTableDescription": describe_import(job)})

    return Work(run)


SPEC = OperationSpec(plan, on_arn)
