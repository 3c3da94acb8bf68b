"""Reads items or changes from a partition's leader, for the archive of backups.

On the wire, an `ArchiveRead` is part of a `Statistics` request, so the reply also has the partition's counts.
"""

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import Executor
from trizone.cluster.requests.pages import RangePage, read_page
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.checksum import crc32
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.table import Table


async def read_partition(
    calls: Executor, partition: Partition, request: storage_pb2.ArchiveRead
) -> storage_pb2.StatisticsReply:
    """Send the request to the partition's leader, and return the reply if its rows pass their checksum.

    Raises ApiError otherwise. There is no timeout here, because the executor decides when a node is silent.
    """
    # Only the text is shared: an exception kept in a local would form a reference cycle through its traceback.
    failure = f"Partition {partition.id} does not answer"
    table = calls.topology.live_table(partition.table)
    if table is None:
        raise unavailable(failure)
    try:
        reply = await calls.call(Call.to(partition, table, storage_pb2.Statistics(archive=request)))
    except ApiError as error:
        raise unavailable(failure) from error
    return _checked(reply, partition)


async def read_items(calls: Executor, table_id: int, start: bytes, *, verifies: bool) -> RangePage:
    """Read a page of items from this key on, or have the key's store take a step of verification. Raises ApiError."""

    def table() -> Table:
        if (found := calls.topology.live_table(table_id)) is None:
            raise unavailable("The table was deleted")
        return found

    def request(keys: KeyRange) -> storage_pb2.Statistics:
        read = storage_pb2.ArchiveRead(verify=True) if verifies else storage_pb2.ArchiveRead(items_from=keys.low)
        return storage_pb2.Statistics(archive=read)

    try:
        page = await read_page(calls, table, KeyRange(start, ALL_KEYS.high), request)
    except ApiError as error:
        raise unavailable(f"Partition {calls.topology.partition_for(table().id, start).id} does not answer") from error
    _checked(page.reply, page.partition)
    return page


def _checked(reply: storage_pb2.Reply, partition: Partition) -> storage_pb2.StatisticsReply:
    if not reply.statistics.HasField("archive") or crc32(reply.statistics.archive.rows) != reply.statistics.archive.crc:
        raise unavailable(f"Partition {partition.id} does not answer")
    return reply.statistics
