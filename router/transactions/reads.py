"""Runs TransactGetItems by reading every item twice.

If no item was marked in either round and none changed, the values form a consistent snapshot of the moment between the
rounds. Within one partition, a single round is enough.

An item is *marked* while a write transaction has locked it. A *part* is the reads that go to one partition.
"""

from collections.abc import Sequence

from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.router.core.context import RequestContext
from trizone.router.transactions.requests import Part, Read, judge_reads, parts_of, throttled_reads


async def read_together(context: RequestContext, reads: Sequence[Read]) -> list[storage_pb2.ItemReply]:
    """A consistent snapshot of the items, in order. Raises ApiError: `TransactionCanceledException` for conflicts, or a
    retryable error.
    """
    parts = parts_of(reads, context.executor.topology)
    first = await _look(context, parts, versions_only=False)
    second = await _look(context, parts, versions_only=True) if len(parts) > 1 else []
    items = judge_reads(parts, first, second)
    if isinstance(items, ApiError):
        raise items
    return items


async def _look(
    context: RequestContext, parts: Sequence[Part[Read]], *, versions_only: bool
) -> list[storage_pb2.Reply]:
    """Read all parts once. With `versions_only`, the nodes return no items. Raises ApiError if any part fails."""
    replies = []
    results = await context.executor.call_all([_call(context, part, versions_only) for part in parts])
    if (throttled := throttled_reads(parts, results)) is not None:
        raise throttled
    for result in results:
        if isinstance(result, ApiError):
            raise result
        replies.append(result)
    return replies


def _call(context: RequestContext, part: Part[Read], versions_only: bool) -> Call:
    gets = [
        storage_pb2.Get(key=read.row, consistent=True, projection=b"" if versions_only else read.projection)
        for read in part.members
    ]
    operation = storage_pb2.TransactGet(gets=gets, versions_only=versions_only)
    return Call(part.table, part.key, operation, request_id=context.request_id)
