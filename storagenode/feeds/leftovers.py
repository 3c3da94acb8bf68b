"""Deletes the change rows that all readers have passed, where no client's write does.

Each write to a store deletes only a few such rows. So many are left when a stream is discarded or a backlog ends, and
the leader then proposes empty READ entries, which delete more.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.pace import TimeShare
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.commands.indexes import encode_read

SEARCH_INTERVAL_S: Final = 5.0
STEP_INTERVAL_S: Final = 0.01


async def delete_leftovers(clock: Clock, replicas: Callable[[], Iterable[HostedReplica]], share: TimeShare) -> None:
    """Tend the partitions that this node leads until cancelled, within its `share` of time for jobs."""
    while True:
        await asyncio.sleep(SEARCH_INTERVAL_S)
        while leaders := [hosted for hosted in replicas() if _has_leftovers(hosted)]:
            for hosted in leaders:
                began = clock.boottime()
                hosted.applying.flush()
                is_quiet = hosted.partition.applied.position == hosted.replica.last_position
                if is_quiet and _has_leftovers(hosted):
                    hosted.propose(encode_read({}))
                share.record(began, now := clock.boottime())
                await asyncio.sleep(max(STEP_INTERVAL_S, share.rest_s(now)))


def _has_leftovers(hosted: HostedReplica) -> bool:
    return hosted.partition.has_leftovers and hosted.serving and not hosted.out_of_space
