"""RestoreTableToPointInTime."""

from typing import Any

from msgspec.structs import replace

from trizone.api.tables.table_checks import INVALID
from trizone.dynamo.errors import validation
from trizone.router.access.table_permissions import on_restore
from trizone.router.backups.other_regions import OtherRegion
from trizone.router.backups.restores import start_restore
from trizone.router.backups.times import restore_source
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.continuous_backups import find_backup_source, recovery_window
from trizone.router.tables.table_lookup import TABLE_ARN, own_table_name


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Start a restore with the source table's current settings. An ARN may name another region."""
    name, time = _source_name(body, context), body.get("RestoreDateTime")
    arn = TABLE_ARN.fullmatch(body.get("SourceTableArn", ""))
    # The source's region, or "" if it is this one.
    region = arn[1] if arn and arn[1] != context.region else ""

    async def run() -> bytes:
        await context.catalog.refresh()
        if region:
            table, window = await OtherRegion(region, context).window(
                name, own_table_name(name, region, context.account_id), time
            )
            # The table's tags and policy count, but the request is still one to this region.
            context.check_in_replica(context.operation, body, context.caller, replace(table, region=context.region))
            _check_time_members(body)
        else:
            table = await find_backup_source(name, context)
            _check_time_members(body)
            window = await recovery_window(table, context)
        source = restore_source(table, time, window)
        return await start_restore(body, table, source, time or source.calendar_time / 1000, context, region=region)

    return Work(run)


def _source_name(body: dict[str, Any], context: RequestContext) -> str:
    """Return the SourceTableName, or the whole SourceTableArn after checking its account. Raises ApiError."""
    if ("SourceTableArn" in body) == ("SourceTableName" in body):
        raise validation("Invalid Request: Must provide exactly one of: sourceTableArn, sourceTableName")
    if "SourceTableName" in body:
        return str(body["SourceTableName"])
    arn = TABLE_ARN.fullmatch(body["SourceTableArn"])
    if arn is None:
        raise validation(f"{INVALID}sourceTableArn is not a valid ARN")
    if arn[2] != context.account_id:
        raise validation("This action is only supported by accounts that match the resource owner\u2019s account.")
    return arn[0]


def _check_time_members(body: dict[str, Any]) -> None:
    has_time, wants_latest = "RestoreDateTime" in body, body.get("UseLatestRestorableTime")
    if has_time and wants_latest:
        raise validation(
            "Invalid Request: Both RestoreDateTime and UseLatestRestorableTime cannot be set for point-in-time restore "
            "request. Please specify either RestoreDateTime time or UseLatestRestorableTime"
        )
    if not has_time and not wants_latest:
        raise validation(
            "Invalid Request: Either one of RestoreDateTime or UseLatestRestorableTime must be specified, but not both"
        )


SPEC = OperationSpec(plan, on_restore)
