"""Slows the commits of a cold replica, so that a compacted copy of its store can catch up with it.

The copy replays the log in rounds, each of which waits for pages. It is no faster than the replica, which uses the same
disk, and it can replace the store only after a round in which the replica has applied nothing. Only the entries that
are held for their pages (`replicas/cold_commits.py`) pass through here, so a store in memory is not slowed.
"""

import asyncio
from contextlib import suppress
from math import inf
from typing import Final

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.paging.fetcher import FetchPurpose
from trizone.storagenode.storage.store import WriteBatch

COMMITS_PER_REPLAY: Final = 0.5
"""The entries that the replica may apply for each one that the copy has replayed."""
WAIT_MAX_S: Final = 0.25
"""After this time a group of entries passes anyway, so that a copy which hangs cannot stop the writes."""


class CommitThrottle:
    """Limits how far a replica applies its log, until it is closed."""

    def __init__(self, hosted: HostedReplica) -> None:
        self._hosted = hosted
        self._position_max: float = hosted.replica.last_position
        self._raised = asyncio.Event()
        hosted.applying.mirrors.append(self._admit)

    def begin_round(self, entries: int, *, reaches_replica: bool) -> None:
        """Count the entries that the copy replays next. If they are all that it lacks, let no further ones pass."""
        if reaches_replica:
            self._position_max = self._hosted.partition.applied.position
        else:
            self._position_max += COMMITS_PER_REPLAY * entries
            self._raised.set()

    def close(self) -> None:
        """Let all entries pass."""
        self._hosted.applying.mirrors.remove(self._admit)
        self._position_max = inf
        self._raised.set()

    async def _admit(self, batch: WriteBatch) -> None:
        """Wait until the first held entries, which will write `batch`, may be applied."""
        hosted, pages = self._hosted, self._hosted.store.pages
        with suppress(TimeoutError):
            async with asyncio.timeout(WAIT_MAX_S):
                while (held := hosted.applying.held) and held[0].position > self._position_max:
                    self._raised.clear()
                    await self._raised.wait()
        if hosted.store.pages is not pages:  # the copy has replaced the file whose pages were fetched
            await hosted.pages.fetch(hosted.store, lambda probe: probe.expect_batch(batch), FetchPurpose.APPLY)
