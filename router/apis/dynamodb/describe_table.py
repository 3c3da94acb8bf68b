"""DescribeTable."""

import asyncio
import logging
from collections.abc import Sequence
from typing import Any

from trizone.api.tables.index_description import Counts
from trizone.api.tables.index_updates import build_left_s
from trizone.api.tables.table_description import describe
from trizone.api.tables.warm_throughput import show_warming
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import PartitionSplitError
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table
from trizone.router.backups.lookup import restore_summary
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call
from trizone.router.reads.index_catch_up import let_indexes_catch_up
from trizone.router.tables.table_lookup import find_table, show_key_state

STATISTICS_SECONDS = 1.0
"""The timeout for a partition's leader, and then for any replica. Stale counts are better than a hanging request."""
CLOCK_MARGIN_S = 0.1
"""Covers a timer that fires early, and the difference between two routers' clocks."""

_log = logging.getLogger(__name__)


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """The catalog's description, with the counts of all partitions."""
    table = await _settled_table(body["TableName"], context)
    # In a single-process cluster a partition may be lazy: it has one replica, which opens only at its first request.
    if any(map(Partition.is_lazy, context.catalog.topology.partitions_of(table.id))):
        (items, size, local), derived = await counts(table, context), {}
        if items:  # lazy partitions feed an index only when somebody waits for it
            await let_indexes_catch_up(table, context.executor)
            derived = await index_counts(table, context)
    else:
        (items, size, local), derived = await asyncio.gather(counts(table, context), index_counts(table, context))
    description = describe(
        table,
        context.region,
        context.account_id,
        context.clock.wall(),
        items=items,
        size=size,
        indexes=local | derived,
    )
    show_warming(description, table, context.catalog.topology)
    show_key_state(description, table, context)
    return {"Table": description | restore_summary(table, context)}


async def _settled_table(name: str, context: RequestContext) -> Table:
    """Find the table. A new index is shown as ACTIVE only once that no longer prevents a DeleteTable."""
    table = await find_table(name, context, restoring=True)
    if context.fixed_id:
        return table
    if left_s := build_left_s(table, context.catalog.topology, context.clock.wall()):
        await asyncio.sleep(left_s + CLOCK_MARGIN_S)
        return await find_table(name, context, restoring=True)
    return table


async def counts(table: Table, context: RequestContext) -> tuple[int, int, dict[str, Counts]]:
    """Items, their size in DynamoDB's bytes, and what each local index holds, by name; over all partitions."""
    # With a `key_refusal`, the table's encryption key is unusable, so its partitions cannot be read.
    if table.status in ("CREATING", "DELETING") or table.key_refusal:
        return 0, 0, {}
    replies = await fan_out(context.executor, table.id, lambda partition: _statistics(table, partition, context))
    local_indexes = {
        index.name: _sum([reply.local_indexes[number] for reply in replies if reply.local_indexes])
        for number, index in enumerate(table.local_indexes)
    }
    items, size = _sum(replies)
    return items, size, local_indexes


def _sum(parts: Sequence[storage_pb2.StatisticsReply | storage_pb2.IndexStatistics]) -> Counts:
    return Counts(sum(part.items for part in parts), sum(part.size for part in parts))


async def index_counts(table: Table, context: RequestContext) -> dict[str, Counts]:
    """The counts of each global and vector index, by name."""
    tables = [(index.name, context.catalog.topology.table(index.table)) for index in table.derived_indexes]
    known = [(name, rows) for name, rows in tables if rows is not None]
    found = await asyncio.gather(*(counts(rows, context) for _, rows in known))
    return {name: Counts(items, size) for (name, _), (items, size, _) in zip(known, found, strict=True)}


async def _statistics(table: Table, partition: Partition, context: RequestContext) -> storage_pb2.StatisticsReply:
    """A partition's counts: its leader's, or any replica's when the leader is silent."""
    for any_replica in (False, True):
        call = Call.to(partition, table, storage_pb2.Statistics(), any_replica=any_replica)
        # A `request_id` would count as client traffic, which slows background jobs: the very ones that callers poll
        # for. `for_request` only links the call to the request's diagnostics.
        call.for_request = context.request_id
        try:
            async with asyncio.timeout(STATISTICS_SECONDS):
                return (await context.executor.call(call)).statistics
        except PartitionSplitError:
            raise
        except (ApiError, TimeoutError) as error:
            _log.info("no statistics of partition %d: %s", partition.id, error or "no answer in time")
    return storage_pb2.StatisticsReply()
