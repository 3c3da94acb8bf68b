"""DeleteTable."""

from typing import Any

from trizone.api.tables.index_updates import check_global_indexes_built, check_table_deletable
from trizone.api.tables.replicas import leaving, other_replicas_of
from trizone.api.tables.table_description import describe_deleted
from trizone.cluster.catalog.conflict import Conflict
from trizone.dynamo.errors import resource_in_use, table_not_found, validation
from trizone.dynamo.table import Table
from trizone.router.access.table_permissions import on_table_deletion
from trizone.router.apis.dynamodb.describe_table import counts
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import StalePlanError
from trizone.router.tables.strong import check_deletable
from trizone.router.tables.table_changes import ATTEMPTS_MAX, change_table
from trizone.router.tables.table_lookup import check_idle, find_table


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Validate the request, then have auto-admin delete the table, but never a later one of the same name."""
    known = await find_table(body["TableName"], context, restoring=True)
    await context.catalog.refresh()
    if (table := await find_table(known.name, context, restoring=True)).id != known.id:
        raise StalePlanError  # this router was behind, so the caller was authorized for an earlier table
    if table.loading != "import":  # deleting the table cancels an import
        check_idle(table, "UPDATING")
    # An index that is being built prevents the deletion, unless the table's encryption key is unusable.
    if not context.catalog.key_refusal(table):
        check_table_deletable(table, context.catalog.topology, context.clock.wall())
        is_own_request = context.fixed_id or context.ignores_index_builds
        if not is_own_request:
            check_global_indexes_built(table, context.catalog.topology, context.clock.wall())
    check_deletable(table)
    if table.deletion_protection:
        raise validation(
            "Resource cannot be deleted as it is currently protected against deletion. "
            "Disable deletion protection first."
        )
    # Give the table's Kinesis destination time to receive the last changes before the response.
    if table.destination is not None:
        from trizone.router.triggers.kinesis_destinations import drain

        await drain(table.destination, context)
        await _find_again(table, context)
    items, size, _ = await counts(table, context)
    now = context.clock.wall()
    if other_replicas_of(table):  # the replicator tells the other regions, and then drops it
        dropped = await change_table(lambda: _find_again(table, context), lambda newest: _leaving(newest, now), context)
    else:
        dropped = await _drop(table, context)
    description = describe_deleted(dropped, context.region, context.account_id, now, items, size)
    return {"TableDescription": description}


async def _find_again(table: Table, context: RequestContext, *, restoring: bool = False) -> Table:
    """Return the table's newest definition. Raises ApiError if it is gone, even if another table has its name."""
    if (found := await find_table(table.name, context, restoring=restoring)).id != table.id:
        raise table_not_found(table.name)
    return found


def _leaving(table: Table, now: float) -> Table:
    """Return the global table with this region's replica marked for removal. Raises ApiError."""
    check_deletable(table)
    return leaving(table, now)


async def _drop(table: Table, context: RequestContext) -> Table:
    """Delete the table's record by compare-and-set, and return the deleted table.

    Meanwhile it may become a strongly consistent global table, which `check_deletable` refuses, and a call that is sent
    again may meet a new table of the same name.
    """
    # A CloudFormation stack's request, which has a `fixed_id`, gets one try: the stack checks again before it retries.
    for _ in range(1 if context.fixed_id else ATTEMPTS_MAX):
        check_deletable(table := await _find_again(table, context, restoring=not context.fixed_id))
        try:
            return await context.catalog.changes.delete_table(
                table.name, context.catalog.topology.tables[table.id].version
            )
        except Conflict:
            await context.catalog.refresh()
    raise resource_in_use(f"The table changed while it was being deleted: {table.name}")


SPEC = OperationSpec(deferred(handle), on_table_deletion)
