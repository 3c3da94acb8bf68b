"""ImportTable."""

from typing import Any

import msgspec
import orjson

from trizone.api.shapes.errors import constraint_message, constraints_failed
from trizone.dynamo.errors import ApiError, resource_in_use, validation
from trizone.router.access.table_permissions import on_import
from trizone.router.apis.dynamodb.create_table import table_of
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.transfers.descriptions import describe_import
from trizone.router.transfers.starting import earlier_job, start_job, with_defaults
from trizone.router.transfers.transfer import IMPORT, Transfer


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate the request and start its job. Two imports into one name are both accepted, and one of them fails."""
    if "ClientToken" not in body:
        raise constraints_failed([constraint_message(None, "clientToken", "Member must not be null")])
    if any("WarmThroughput" in each for each in body["TableCreationParameters"].get("GlobalSecondaryIndexes") or ()):
        raise validation("Invalid Request: WarmThroughput is not supported on the indexes of an imported table")
    if "InputFormatOptions" in body and body["InputFormat"] != "CSV":
        raise validation(
            f"Invalid Request: Unsupported InputFormatOptions for the given input format: {body['InputFormat']}."
        )
    # `loading` keeps the new table closed to clients until the background job has filled it.
    table = msgspec.structs.replace(table_of(body["TableCreationParameters"], context), loading="import")

    async def run() -> bytes:
        request = await with_defaults(body, context, InputCompressionType="NONE")
        # A retry finds the job that its client token has started. While that runs, the name is no conflict.
        job = await earlier_job(IMPORT, request, context)
        if job is None or not job.running:
            existing = context.catalog.topology.table_named(table.name)
            if existing is not None and existing.loading != "import":
                raise resource_in_use(f"Table already exists: {table.name}")
        job = job or await start_job(IMPORT, request, table, context)
        # While the import runs, DynamoDB compares only the table's name.
        is_same = (
            job.subject == table.name if job.running else _identity(job.details(Transfer).request) == _identity(request)
        )
        if not is_same:
            raise ApiError(
                "ImportConflictException", "Import conflict: Duplicate request detected with conflicting parameters"
            )
        shown = describe_import(job)
        del shown["ProcessedSizeBytes"]  # only DescribeImport has it
        return orjson.dumps({"ImportTableDescription": shown})

    return Work(run)


def _identity(request: dict[str, Any]) -> dict[str, Any]:
    """Return what must be equal in a retry after the import has ended.

    DynamoDB ignores the key prefix when it compares two requests with one token.
    """
    return {**request, "S3BucketSource": request["S3BucketSource"]["S3Bucket"]}


SPEC = OperationSpec(plan, on_import)
