"""Writes many items to a table whose partitions and indexes may change meanwhile. It uses none of its capacity.

Bulk puts, imports and restores call `write_all`. Each write has an *operation id*, by which its partition recognizes it
when it is sent again. A table is `loading` while the job that created it fills it, and clients cannot use it yet.
"""

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final

from trizone.api.bulk_put import BulkWrite
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.failures import error_of
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import CONFLICTS, ApiError
from trizone.dynamo.keys import validate_index_keys
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Table
from trizone.dynamo.values import load
from trizone.router.jobs.run import JobContext

CALL_WRITES_MAX: Final = 100
CALL_BYTES_MAX: Final = 128 << 10
"""A call is one log entry, and other requests wait while a node evaluates it."""
PAUSE_S: Final = 0.05


async def write_all(context: JobContext, table: Table, writes: Iterable[BulkWrite]) -> dict[bytes, ApiError]:
    """Write about a megabyte at once; of several writes of a key, the last. Returns the rejected ones by key.

    The writes are valid for `table`. Raises TableDeletedError, and ApiError if a partition is unavailable.
    """
    pending = list({write.key: write for write in writes}.values())
    rejected: dict[bytes, ApiError] = {}
    first_id = context.random.below(1 << 63)
    for number, write in enumerate(pending):
        write.operation_id = write.operation_id or nth_operation_id(first_id, number)
    while pending:
        newest = context.table(table.id)
        if newest.schema_version != table.schema_version:
            if table.loading and not newest.loading:
                raise StalePlanError  # another router has finished the job, and users write to the table
            if not table.loading:  # its indexes cannot change, and items that predate them are kept
                rejected |= _invalid(newest, pending)
            table, pending = newest, [write for write in pending if write.key not in rejected]
        groups = _grouped(pending, table, context.executor.topology)
        replies = await context.executor.call_all([_call(table, group) for group in groups])
        context.table(table.id)  # raises if it was deleted meanwhile
        pending = [write for pair in zip(groups, replies, strict=True) for write in _unwritten(*pair, rejected)]
        if pending:
            await asyncio.sleep(PAUSE_S)
    return rejected


def nth_operation_id(first: int, number: int) -> int:
    """Return the id with this number in a sequence that is spread over all 64 bits. It is never 0."""
    return (first + number * 0x9E3779B97F4A7C15) % (1 << 64) or 1


def _invalid(table: Table, writes: Iterable[BulkWrite]) -> dict[bytes, ApiError]:
    """Return the errors, by key, of the writes whose items do not fit the keys of the table's indexes."""
    errors = {}
    for write in writes:
        try:
            validate_index_keys(table, load(write.item or b"{}"))
        except ApiError as error:
            errors[write.key] = error.detached()
    return errors


def _grouped(writes: Iterable[BulkWrite], table: Table, topology: Topology) -> list[list[BulkWrite]]:
    """Divide the writes into calls, each for one partition and within the limits of a call."""
    groups: list[list[BulkWrite]] = []
    high, size = b"", 0
    for write in sorted(writes, key=lambda each: each.key):
        # `high` is where the current group's partition ends. It is empty at first, so the first write opens a group.
        if write.key >= high or len(groups[-1]) >= CALL_WRITES_MAX or size + len(write.item) > CALL_BYTES_MAX:
            groups.append([])
            high, size = topology.partition_for(table.id, write.key).high, 0
        groups[-1].append(write)
        size += len(write.item)
    return groups


def _call(table: Table, group: Sequence[BulkWrite]) -> Call:
    writes = storage_pb2.Writes(
        keys=[write.key for write in group],
        operation_ids=[write.operation_id for write in group],
        items=[write.item for write in group],
        sizes=[write.size for write in group],
        unmetered=True,
    )
    return Call(table, group[0].key, writes, group[0].operation_id, brief=True)


def _unwritten(
    group: list[BulkWrite], reply: storage_pb2.Reply | ApiError, rejected: dict[bytes, ApiError]
) -> list[BulkWrite]:
    """The writes to send again. Those that can never succeed are added to `rejected`."""
    if isinstance(reply, StalePlanError):
        return group
    if isinstance(reply, ApiError):
        raise reply
    if reply.HasField("failure"):
        raise error_of(reply.failure)
    again = []
    for write, result in zip(group, reply.transact.results, strict=False):  # no results: all succeeded
        if result.failure.type in CONFLICTS:
            write.operation_id = nth_operation_id(write.operation_id + 1, 0)  # the old id may replay the conflict
            again.append(write)
        # REPLY_TRIMMED is a success: an earlier try was applied, and only its reply is no longer stored.
        elif result.HasField("failure") and (error := error_of(result.failure)).reason is not Reason.REPLY_TRIMMED:
            if error.status >= 500:
                raise error
            rejected[write.key] = error
    return again
