"""StartBulkPutItems: starts a background job that writes the items in a bucket's files to an existing table."""

from typing import Any

import orjson

from trizone.api.shapes.errors import constraint_message, constraints_failed
from trizone.dynamo.errors import token_mismatch, validation
from trizone.router.access.permissions import on_bulk_put
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.table_lookup import check_idle, find_table
from trizone.router.transfers.buckets import check_output
from trizone.router.transfers.descriptions import describe_bulk_put
from trizone.router.transfers.starting import earlier_job, start_job, with_defaults
from trizone.router.transfers.transfer import BULK_PUT, Transfer


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate the request and start its job."""
    output = body["OutputS3Configuration"]
    if "ClientToken" not in body:
        raise constraints_failed([constraint_message(None, "clientToken", "Member must not be null")])
    check_output(output, "S3KeyPrefix")
    if output.get("S3SseAlgorithm") == "KMS" and "S3SseKmsKeyId" not in output:
        raise validation("Invalid Request: S3SseKmsKeyId cannot be empty")

    async def run() -> bytes:
        request = await with_defaults(body, context, PerformanceTier="STANDARD")
        request["InputS3Configuration"] = {"InputCompressionType": "NONE", **body["InputS3Configuration"]}
        # A retry finds the job that its client token has started, and must have the same parameters.
        job = await earlier_job(BULK_PUT, request, context)
        if job is None:
            table = await find_table(body["TableName"], context)
            check_idle(table, "UPDATING")
            job = await start_job(BULK_PUT, request, table, context)
        if job.details(Transfer).request != request:
            raise token_mismatch()
        return orjson.dumps({"BulkOperationDescription": describe_bulk_put(job)})

    return Work(run)


SPEC = OperationSpec(plan, on_bulk_put)
