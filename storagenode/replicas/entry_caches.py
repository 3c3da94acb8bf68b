"""Bounds the entries that a node's leaders keep in memory for followers that lag or are away.

Each keeps up to 4 MB, which with a thousand tables and a zone down would be gigabytes. The log has them too.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Final

from trizone.replication.replica import Replica
from trizone.storagenode.replicas.directory import ReplicaDirectory

CACHED_BYTES_MAX: Final = 64 << 20
CHECK_SECONDS: Final = 0.5


def shrink_caches(replicas: Iterable[Replica], bytes_max: int = CACHED_BYTES_MAX) -> None:
    """If the caches together exceed `bytes_max`, cut each to an equal share. Entries not yet applied stay."""
    holding = [replica for replica in replicas if replica.log.memory_bytes]
    if sum(replica.log.memory_bytes for replica in holding) > bytes_max:
        for replica in holding:
            replica.log.shrink(bytes_max // len(holding), replica.applied)


async def bound_caches(replicas: ReplicaDirectory, written_bytes: Callable[[], int]) -> None:
    """Shrink the caches until cancelled. Nothing is looked at until the log has grown by a part of the bound."""
    written_at_check = 0
    while True:
        await asyncio.sleep(CHECK_SECONDS)
        if written_bytes() - written_at_check >= CACHED_BYTES_MAX // 8:
            written_at_check = written_bytes()
            shrink_caches(hosted.replica for hosted in replicas)
