"""Fills a page from a range of row keys, partition by partition, for Query, Scan and SELECT."""

from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.failures import error_of
from trizone.cluster.requests.call import Call, PartitionSplitError, StalePlanError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext
from trizone.router.reads.pages import Page


async def read_range(context: RequestContext, table: Table, query: storage_pb2.Query, page: Page) -> bool:
    """Add the rows of `query` to the page until it is full (True) or the range ends (False). Raises ApiError.

    Each partition gets what is left of the page's limits, so the page ends at the same row wherever the table is cut.
    `table` has the rows: an index's own where one is read.
    """
    executor = context.executor
    start, end, after, reverse = query.start, query.end, query.after, query.reverse
    # The id of the partition that last reported a split, or 0. If the topology still leads to it, its children are
    # unknown here, and the gateway must plan the request again.
    split = 0
    while True:
        partition = first_partition(executor.topology, table, start, end, after, reverse=reverse)
        if partition.id == split:
            raise PartitionSplitError
        part = storage_pb2.Query()
        part.CopyFrom(query)
        part.start, part.end, part.after = max(start, partition.low), min(end, partition.high), after
        # `admitted` says that another partition has begun the page, so this one must not throttle it.
        part.limit, part.max_bytes, part.admitted = page.limit_left, page.bytes_left, page.admitted
        try:
            reply = await executor.call(query_call(context, table, part, partition, brief=page.brief))
        except PartitionSplitError:
            split = partition.id
            continue
        if reply.HasField("failure"):
            raise error_of(reply.failure)
        if page.add(reply.query):
            return True
        start, end, after = (start, partition.low, b"") if reverse else (partition.high, end, b"")
        if start >= end:
            return False


def first_partition(
    topology: Topology, table: Table, start: bytes, end: bytes, after: bytes, *, reverse: bool
) -> Partition:
    """The partition in which a read of the range begins. Raises StalePlanError if the table is gone."""
    try:
        if reverse and not after and start < end:
            return topology.partition_before(table.id, end)
        return topology.partition_for(table.id, after or start)
    except LookupError:
        raise StalePlanError from None


def query_call(
    context: RequestContext, table: Table, query: storage_pb2.Query, partition: Partition, *, brief: bool = False
) -> Call:
    """Return the call for a query whose range lies in `partition`. Any replica may answer unless it is consistent.

    `brief` says that the client wants no consumed capacity, so the node need not work out the cost of vectors.
    """
    brief = brief and bool(table.vector_indexes)  # it changes no other read
    return Call(table, query.start, query, 0, not query.consistent, context.request_id, 0.0, partition.id, brief)
