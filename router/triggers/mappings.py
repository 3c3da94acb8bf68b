"""Creates, changes and deletes mappings: a catalog record, and rows in the progress table. All raise ApiError.

A *mapping* sends a table's stream to a Lambda function. Its row in the internal *progress table* has its position in
each shard. That row is written before the catalog record, and deleted after it.
"""

import logging
from collections.abc import Callable

from msgspec.structs import replace

from trizone.cluster.catalog.mappings import MAPPINGS, check_room
from trizone.cluster.consumer.progress_table import ProgressTable
from trizone.dynamo.errors import ApiError, resource_not_found
from trizone.dynamo.table import Table
from trizone.dynamo.triggers.cursor import latest
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.router.core.context import RequestContext
from trizone.router.streams.identifiers import find_stream
from trizone.router.triggers.host import listing_of

_log = logging.getLogger(__name__)


def existing(mapping: EventSourceMapping | None) -> EventSourceMapping:
    """Return the mapping, or raise Lambda's error if it is None."""
    if mapping is None:
        raise resource_not_found("The resource you requested does not exist.")
    return mapping


async def create(mapping: EventSourceMapping, context: RequestContext) -> EventSourceMapping:
    """Store a mapping with a new UUID. With LATEST it gets every write that follows the return."""
    mapping, may_be_stored = _modified(mapping, context), False
    table, stream = find_stream(mapping.stream_arn, context)
    check_room(context.catalog.topology.records, mapping)  # auto-admin decides, but most refusals need no row
    # Only a CloudFormation stack's request has a `fixed_id`. Without positions, all shards are read from their start.
    is_latest = mapping.starting_position == "LATEST" and not (context.fixed_id and _follows(mapping, table, context))
    positions = latest((await listing_of(table, stream, context)).shards) if is_latest else {}
    await ProgressTable(context, mapping.uuid).create(positions)

    def store(_: EventSourceMapping | None) -> EventSourceMapping:
        nonlocal may_be_stored
        may_be_stored = True
        return mapping

    try:
        await context.catalog.changes.change_record(MAPPINGS, mapping.uuid, store)
    except ApiError as error:
        # Delete the row only if the record was certainly not stored.
        if error.status < 500 or not may_be_stored:  # a mapping without its row would never run
            await _delete_rows(mapping.uuid, context)
        raise
    return mapping


def _follows(mapping: EventSourceMapping, table: Table, context: RequestContext) -> bool:
    """Return whether the function has a mapping on the table's previous stream.

    A stack's mapping then reads the new stream from its start, so that it misses no write between the two.
    """
    ended = [f"{mapping.stream_arn.rpartition('/')[0]}/{each.label}" for each in table.streams[-2:-1]]
    others = MAPPINGS.all(context.catalog.topology.records).values()
    return any(each.function_arn == mapping.function_arn and each.stream_arn in ended for each in others)


async def update(
    uuid: str, change: Callable[[EventSourceMapping], EventSourceMapping], context: RequestContext
) -> EventSourceMapping:
    """Apply `change` to the stored mapping, and return the result. A retry may apply it to its own result."""

    def modify(stored: EventSourceMapping | None) -> EventSourceMapping:
        changed = change(existing(stored))
        return changed if changed == stored else _modified(changed, context)

    return existing(await context.catalog.changes.change_record(MAPPINGS, uuid, modify))


async def delete(uuid: str, context: RequestContext) -> None:
    """Delete the mapping, and then its progress and failure records."""
    await context.catalog.changes.change_record(MAPPINGS, uuid, lambda _: None)
    await _delete_rows(uuid, context)


async def _delete_rows(uuid: str, context: RequestContext) -> None:
    try:
        await ProgressTable(context, uuid).delete()
    except ApiError as error:
        _log.warning("the mapping %s is gone, but its unused rows may remain: %s", uuid, error.message)


def _modified(mapping: EventSourceMapping, context: RequestContext) -> EventSourceMapping:
    """Return the mapping with a modification time that is later than its last.

    Consumers order a mapping's versions by this time, and routers' clocks differ.
    """
    return replace(mapping, modified=round(max(context.clock.wall(), mapping.modified + 0.001), 3))
