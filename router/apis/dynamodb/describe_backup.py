"""DescribeBackup."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.access.permissions import on_arn
from trizone.router.api import OperationSpec
from trizone.router.backups.descriptions import describe_backup
from trizone.router.backups.lookup import find_backup
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Show the backup's record."""

    async def run() -> bytes:
        _, backup = await find_backup(body["BackupArn"], context)
        return orjson.dumps(describe_backup(body["BackupArn"], backup))

    return Work(run)


SPEC = OperationSpec(plan, on_arn)
