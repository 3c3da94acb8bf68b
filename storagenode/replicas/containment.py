"""Keeps an unforeseen error in one replica's background work from ending a task that the node needs.

The work is never skipped: its loop, or `retrying`, begins it again from what the replica has stored. The errors that
must stop the node (`error_log.py`) pass through.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork


@contextmanager
def containing(hosted: HostedReplica, work: ReplicaWork) -> Iterator[None]:
    """Report an error of the block to the replica, and go on after the block."""
    try:
        yield
    except Exception as error:
        hosted.contain(work, error)


async def retrying(hosted: HostedReplica, work: ReplicaWork, attempt: Callable[[], Awaitable[None]]) -> None:
    """Call `attempt`, with growing pauses, until it returns or the replica is dropped."""
    while not hosted.dropped:
        with containing(hosted, work):
            await attempt()
            return
        await asyncio.sleep(hosted.errors.pause_s(work))
