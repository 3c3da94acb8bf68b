"""DescribeContinuousBackups."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.tables.continuous_backups import describe_backups, find_backup_source


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Show the table's setting for point-in-time recovery."""

    async def run() -> bytes:
        return orjson.dumps(await describe_backups(await find_backup_source(body["TableName"], context), context))

    return Work(run)
