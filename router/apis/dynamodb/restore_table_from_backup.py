"""RestoreTableFromBackup.

A backup's `source` says where its data is in the archive, and is None until that has been recorded.
"""

import asyncio
from typing import Any

from trizone.dynamo.errors import ApiError
from trizone.router.access.table_permissions import on_restore
from trizone.router.backups.lookup import BACKUP_ARN, backup_not_found, find_backup
from trizone.router.backups.other_regions import OtherRegion
from trizone.router.backups.restores import start_restore
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work

CREATING_WAIT_S = 10.0
"""DynamoDB's backups are available at once, so clients restore them without waiting."""
POLL_S = 0.1


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Start a restore with the settings that the backup has recorded. The ARN may name another region."""
    arn = body["BackupArn"]

    async def run() -> bytes:
        parts = BACKUP_ARN.fullmatch(arn)
        if parts and parts["region"] != context.region and parts["account"] == context.account_id:
            found = await OtherRegion(parts["region"], context).backup(parts["id"])
            if found is None or found.source is None:
                raise backup_not_found(arn)
            return await start_restore(body, found.table, found.source, found.created, context, arn, parts["region"])
        _, backup = await find_backup(arn, context)
        until = context.clock.boottime() + CREATING_WAIT_S
        while not backup.available and context.clock.boottime() < until:
            await asyncio.sleep(POLL_S)
            _, backup = await find_backup(arn, context)
        if backup.source is None or not backup.available:
            raise ApiError("BackupInUseException", f"Backup is being created: {arn}")
        return await start_restore(body, backup.table, backup.source, backup.created, context, arn)

    return Work(run)


SPEC = OperationSpec(plan, on_restore)
