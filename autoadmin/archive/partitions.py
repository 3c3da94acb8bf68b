"""Reads items or changes from a partition's leader, for the archive of backups.

On the wire, an `ArchiveRead` is part of a `Statistics` request, so the reply also has the partition's counts.
"""

from __future__ import annotations

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import Executor
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.checksum import crc32
from trizone.dynamo.errors import ApiError, unavailable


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
    if not reply.statistics.HasField("archive") or crc32(reply.statistics.archive.rows) != reply.statistics.archive.crc:
        raise unavailable(failure)
    return reply.statistics
