"""Makes the reads that control-plane operations need for global tables with strong consistency. All raise ApiError.

Only an empty table can become such a table. Its writes then go through a *journal*, a log that the regions' replicators
share, and a consistent read first waits until this region has applied that log.
"""

from collections.abc import Callable

from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.requests.pages import pages, read_page
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import table_not_found, validation
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext
from trizone.router.tables.strong import NOT_EMPTY


async def check_empty(table: Table, context: RequestContext) -> None:
    """Raise a ValidationException if the table has an item.

    This only gives the client a clear error. The replicator checks again once no write can come between.
    """
    async for page in pages(context.executor, _newest(table, context), ALL_KEYS, _one_item):
        if page.reply.query.items:
            raise validation(NOT_EMPTY)


async def catch_up(table: Table, context: RequestContext) -> None:
    """Return once this region holds every write that any region has acknowledged. Other tables need no wait."""
    if table.journal is not None and table.journal.state != "CREATING":
        await read_page(context.executor, _newest(table, context), ALL_KEYS, _one_item)


def _one_item(keys: KeyRange) -> storage_pb2.Query:
    """Ask for at most one item, consistently and without consuming capacity."""
    return storage_pb2.Query(consistent=True, unmetered=True, limit=1, start=keys.low, end=keys.high)


def _newest(table: Table, context: RequestContext) -> Callable[[], Table]:
    def look_up() -> Table:
        newest = context.executor.topology.table(table.id)
        if newest is None or newest.name != table.name:
            raise table_not_found(table.name)
        return newest

    return look_up
