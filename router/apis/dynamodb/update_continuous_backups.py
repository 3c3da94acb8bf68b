"""UpdateContinuousBackups.

`recovery_days` is 0 while point-in-time recovery is off. The *archive* is the object store for backups, and a table's
*window* is the period for which it can be restored from there.
"""

from typing import Any

from trizone.router.core.context import RequestContext
from trizone.router.tables.continuous_backups import check_archive, describe_backups, find_backup_source, with_recovery
from trizone.router.tables.table_changes import change_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Store the setting for point-in-time recovery."""
    changed = await change_table(
        lambda: find_backup_source(body["TableName"], context),
        lambda table: with_recovery(table, check_archive(body["PointInTimeRecoverySpecification"], context)),
        context,
    )
    # Recovery is off, but the table is still being archived. Asking for its window makes the archiver notice that.
    if changed.archived and not changed.recovery_days:
        await context.catalog.archive.window(changed.id)  # the window ends now, even if it is enabled again at once
    return await describe_backups(changed, context)
