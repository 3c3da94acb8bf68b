"""DescribeContinuousBackups."""

from typing import Any

from trizone.router.core.context import RequestContext
from trizone.router.tables.continuous_backups import describe_backups, find_backup_source


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Show the table's setting for point-in-time recovery."""
    return await describe_backups(await find_backup_source(body["TableName"], context), context)
