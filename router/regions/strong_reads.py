"""Makes the reads that control-plane operations need for global tables with strong consistency. All raise ApiError.

Only an empty table can become such a table. Its writes then go through a *journal*, a log that the regions' replicators
share, and a consistent read first waits until this region has applied that log.
"""

from __future__ import annotations

import asyncio
from typing import Final

from trizone.cluster.failures import error_of
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import table_not_found, validation
from trizone.dynamo.keys import next_key
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext
from trizone.router.tables.strong import NOT_EMPTY

REPLAN_PAUSE_S: Final = 0.05


async def check_empty(table: Table, context: RequestContext) -> None:
    """Raise a ValidationException if the table has an item.

    This only gives the client a clear error. The replicator checks again once no write can come between.
    """
    start = ALL_KEYS.low
    while start < ALL_KEYS.high:
        has_item, start = await _read_one(table, start, context)
        if has_item:
            raise validation(NOT_EMPTY)


async def catch_up(table: Table, context: RequestContext) -> None:
    """Return once this region holds every write that any region has acknowledged. Other tables need no wait."""
    if table.journal is not None and table.journal.state != "CREATING":
        await _read_one(table, ALL_KEYS.low, context)


async def _read_one(table: Table, start: bytes, context: RequestContext) -> tuple[bool, bytes]:
    """Read at most one item from the key `start` on, in one partition, consistently and without consuming capacity.

    Return whether there was an item, and the key at which to continue.
    """
    while True:
        topology = context.executor.topology
        newest = topology.table(table.id)
        if newest is None or newest.name != table.name:
            raise table_not_found(table.name)
        partition = topology.partition_for(table.id, start)
        query = storage_pb2.Query(consistent=True, unmetered=True, limit=1, start=start, end=partition.high)
        try:
            reply = await context.executor.call(Call.to(partition, newest, query))
        except StalePlanError:
            await asyncio.sleep(REPLAN_PAUSE_S)
            continue
        if reply.HasField("failure"):
            raise error_of(reply.failure)
        next_start = next_key(reply.query.last_key) if reply.query.last_key else partition.high
        return bool(reply.query.items), next_start
