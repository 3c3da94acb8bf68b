"""ExportTableToPointInTime."""

from typing import Any

import orjson

from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions.key_rules import check_filter_keys, check_key_paths
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.table import Table
from trizone.router.access.permissions import on_export
from trizone.router.backups.times import export_source
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.items.selection import wire_query
from trizone.router.reads.read_target import find_target
from trizone.router.regions.strong_reads import catch_up
from trizone.router.tables.table_lookup import look_up
from trizone.router.transfers.buckets import check_output
from trizone.router.transfers.descriptions import describe_export
from trizone.router.transfers.lookup import name_in_arn
from trizone.router.transfers.starting import earlier_job, start_job, with_defaults
from trizone.router.transfers.transfer import EXPORT, Transfer


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate the request in DynamoDB's order and start its job. Only the job looks at the bucket."""
    name = name_in_arn(body["TableArn"], context)
    _check_type(body)
    check_output(body, "S3Prefix")
    if body.get("S3Prefix") == "":
        raise validation("Invalid Request: S3Prefix cannot be empty; leave it out")
    if body.get("ExportTime") is not None:
        body = body | {"ExportTime": round(body["ExportTime"], 3)}

    async def run() -> bytes:
        request = await with_defaults(body, context, ExportFormat="DYNAMODB_JSON", S3SseAlgorithm="AES256")
        # A retry finds the job that its client token has started.
        job = await earlier_job(EXPORT, request, context)
        if job is None:
            table = await look_up(name, context)
            if table is None or table.status == "CREATING":
                raise ApiError("TableNotFoundException", f"Table not found: {body['TableArn']}")
            # A strongly consistent global table must first have the writes that other regions have acknowledged.
            await catch_up(context.catalog.check_key(table), context)
            source = await export_source(body, table, context)
            job = await start_job(EXPORT, request, table, context, _selection(body, table, context), source)
        if job.details(Transfer).request != request:
            raise ApiError(
                "ExportConflictException", "Export conflict: Duplicate request detected with conflicting parameters"
            )
        return orjson.dumps({"ExportDescription": describe_export(job)})

    return Work(run)


def _check_type(body: dict[str, Any]) -> None:
    """Require an IncrementalExportSpecification with a start for an incremental export, and none for any other."""
    match body.get("ExportType"), body.get("IncrementalExportSpecification"):
        case "INCREMENTAL_EXPORT", None:
            problem = "Incremental Export Specification expected when export type is set as Incremental Export"
        case ("INCREMENTAL_EXPORT", {"ExportFromTime": _}) | (_, None):
            return
        case "INCREMENTAL_EXPORT", _:
            problem = "ExportFromTime must be provided in IncrementalExportSpecification"
        case "FULL_EXPORT", _:
            problem = "When Export Type is Full Export , Incremental Export Specification should not be provided"
        case _:
            problem = "Export Type expected to be Incremental Export when incremental export specification is provided"
    raise validation(f"Invalid Request: {problem}")


def _selection(body: dict[str, Any], table: Table, context: RequestContext) -> bytes:
    """The FilterSpecification, which has the rules of a Query if it has a key condition, and otherwise of a Scan."""
    wanted = body.get("FilterSpecification")
    if wanted is None:
        return b""
    if not wanted:
        raise validation("Invalid Request: Invalid FilterSpecification: The specification can not be empty")
    compiled = compile_request("Query" if "KeyConditionExpression" in wanted else "Scan", wanted)
    check_key_paths(compiled, table)
    query = wire_query(compiled, {})
    if compiled.key_condition is not None:
        query.start, query.end = find_target(table, {}, compiled, context.catalog.topology).bounds(compiled)
        check_filter_keys(compiled, table.keys)
    return query.SerializeToString()


SPEC = OperationSpec(plan, on_export)
