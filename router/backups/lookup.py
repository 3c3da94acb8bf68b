"""Finds backups by their ARNs, and the restores that are running. Both are records in the catalog.

A restore is a background job that creates a table and fills it. Until it is full, the table is marked as `loading`. The
error texts are DynamoDB's, as AWS's controller for Kubernetes has measured them.
"""

import re
from typing import Any, Final

from trizone.api.tables.table_description import table_arn
from trizone.cluster.archive.records import BACKUPS, RESTORE, Backup, Restore, restore_job_id
from trizone.cluster.catalog.jobs import JOBS
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext

BACKUP_ARN: Final = re.compile(
    r"arn:aws:dynamodb:(?P<region>[^:]+):(?P<account>[0-9]{12}):table/"
    r"(?P<id>(?P<table>[a-zA-Z0-9_.-]{3,255})/backup/[0-9]{14}-[0-9a-z]{8})"
)
_ARN_SHAPE: Final = re.compile(r"arn(:[^:]*){4}:table/[^/]+/backup/.+")


def backup_arn(backup_id: str, context: RequestContext) -> str:
    """The ARN of the backup with this record id."""
    return table_arn(context.region, context.account_id, backup_id)


def backup_not_found(arn: str) -> ApiError:
    """Return the error for a well-formed ARN that names no backup."""
    return ApiError("BackupNotFoundException", f"Backup not found: {arn}")


async def find_backup(arn: str, context: RequestContext) -> tuple[str, Backup]:
    """Return the id of the backup's record, and the backup. Raises ApiError.

    Only the exact ARN finds it, so a policy cannot be evaded by another spelling.
    """
    parts = BACKUP_ARN.fullmatch(arn)
    if parts is None:
        has_shape = _ARN_SHAPE.fullmatch(arn)
        raise validation("Invalid Request: BackupArn is not valid" if has_shape else "Invalid Backup ARN")
    if parts["account"] != context.account_id:
        raise ApiError("AccessDeniedException", "Access is denied")
    await context.catalog.refresh()
    backup = BACKUPS.get(context.catalog.topology.records, parts["id"])
    if backup is None or parts["region"] != context.region:
        raise backup_not_found(arn)
    return parts["id"], backup


def running_restores(context: RequestContext) -> list[Restore]:
    """The restores whose tables are not ACTIVE yet."""
    topology = context.catalog.topology
    return [
        job.details(Restore)
        for job in JOBS.all(topology.records).values()
        if job.running and job.kind == RESTORE
        # `job.table` is the new table's id, and 0 until the job has recorded it.
        if not job.table or ((table := topology.table(job.table)) is not None and table.loading)
    ]


def is_being_restored(arn: str, context: RequestContext) -> bool:
    """Whether a restore reads this backup."""
    return any(restore.summary.get("SourceBackupArn") == arn for restore in running_restores(context))


def restore_summary(table: Table, context: RequestContext) -> dict[str, Any]:
    """The member of DescribeTable for a table that is being restored."""
    job = JOBS.get(context.catalog.topology.records, restore_job_id(table.table_id)) if table.loading else None
    return {} if job is None else {"RestoreSummary": job.details(Restore).summary}
