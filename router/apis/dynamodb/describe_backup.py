"""DescribeBackup."""

from typing import Any

from trizone.router.access.permissions import on_arn
from trizone.router.backups.descriptions import describe_backup
from trizone.router.backups.lookup import find_backup
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Show the backup's record."""
    _, backup = await find_backup(body["BackupArn"], context)
    return describe_backup(body["BackupArn"], backup)


SPEC = OperationSpec(deferred(handle), on_arn)
