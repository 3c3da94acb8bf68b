"""RestoreTableFromBackup."""

from __future__ import annotations

from typing import Any

from trizone.dynamo.errors import ApiError
from trizone.router.backups.lookup import find_backup
from trizone.router.backups.restores import start_restore
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Start a restore with the settings that the backup has recorded."""
    arn = body["BackupArn"]

    async def run() -> bytes:
        _, backup = await find_backup(arn, context)
        if backup.source is None or not backup.available:
            raise ApiError("BackupInUseException", f"Backup is being created: {arn}")
        return await start_restore(body, backup.table, backup.source, backup.created, context, arn)

    return Work(run)
