"""ListBackups."""

from typing import Any

import orjson

from trizone.api.tables.table_checks import INVALID
from trizone.cluster.archive.records import BACKUPS
from trizone.dynamo.errors import validation
from trizone.formats.manifests import iso_time
from trizone.router.access.permissions import on_backups
from trizone.router.backups.descriptions import backup_summary, backup_type
from trizone.router.backups.lookup import BACKUP_ARN, backup_arn
from trizone.router.backups.times import LAST_TIME
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.table_lookup import own_table_name

PAGE_SIZE = 2_000
"""Without a Limit: about a megabyte."""


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """List in creation order. The start ARN is a position, so it may name a deleted backup."""
    name = own_table_name(body.get("TableName", ""), context.region, context.account_id)
    low, high = _bound(body, "TimeRangeLowerBound", 0), _bound(body, "TimeRangeUpperBound", LAST_TIME)
    if low > high:
        raise validation(f"{INVALID}Time range lower bound must be less than or equal to upper bound")
    after = _position(
        _start(body["ExclusiveStartBackupArn"], name, context) if "ExclusiveStartBackupArn" in body else ""
    )
    kind, limit = body.get("BackupType", "USER"), body.get("Limit", PAGE_SIZE)

    async def run() -> bytes:
        await context.catalog.refresh()
        backups = {
            key: backup
            for key, backup in BACKUPS.all(context.catalog.topology.records).items()
            if name in ("", backup.table.name) and kind in ("ALL", backup_type(backup))
            if low <= backup.created < high and _position(key) > after
        }
        page = [
            backup_summary(backup_arn(key, context), backups[key]) for key in sorted(backups, key=_position)[:limit]
        ]
        more = {"LastEvaluatedBackupArn": page[-1]["BackupArn"]} if len(backups) > limit else {}
        return orjson.dumps({"BackupSummaries": page, **more})

    return Work(run)


def _position(backup_id: str) -> tuple[str, str]:
    """Return a backup's sort key. The last part of its id begins with its creation time, and "" sorts first."""
    return backup_id.rpartition("/")[2], backup_id


def _bound(body: dict[str, Any], member: str, default: float) -> float:
    time: float = body.get(member, default)
    if not 0 <= time <= LAST_TIME:
        limit = "before 1970-01-01T00:00:00Z" if time < 0 else f"after {iso_time(LAST_TIME)}"
        raise validation(f"Invalid Request: The supplied {member} must not be {limit}")
    return time


def _start(arn: str, table: str, context: RequestContext) -> str:
    """Check the ExclusiveStartBackupArn, and return the backup's id in it. `table` is "" if all tables are listed."""
    parts = BACKUP_ARN.fullmatch(arn)
    if parts is None:
        problem = "is not a valid backup arn"
    elif parts["region"] != context.region:
        problem = "does not match the region"
    elif parts["account"] != context.account_id:
        problem = "does not match the account"
    elif table not in ("", parts["table"]):
        problem = "does not match the table name predicate"
    else:
        return parts["id"]
    raise validation(f"Invalid Request: The supplied ExclusiveStartBackupArn {problem}")


SPEC = OperationSpec(plan, on_backups)
