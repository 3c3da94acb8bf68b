"""Reads old entries from the log for a follower that is far behind."""

from __future__ import annotations

import asyncio
import logging

from trizone.cluster.runtime.tasks import Tasks
from trizone.replication.effects import Fetch
from trizone.storagenode.core.log_errors import LogCorrupt, LogError, LogTrimmed
from trizone.storagenode.log.damaged_segments import DamagedSegments
from trizone.storagenode.log.reader import EntryReader
from trizone.storagenode.replicas.health import Blocked
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import PeerLink

READ_AGAIN_SECONDS = 0.5
"""The pause after a failed read."""

_log = logging.getLogger(__name__)


class EntryFetcher:
    """Hands the entries to the link's bulk lane."""

    def __init__(self, tasks: Tasks, reader: EntryReader, damaged_segments: DamagedSegments) -> None:
        self._tasks = tasks
        self._reader = reader
        self._damaged_segments = damaged_segments

    def fetch(self, link: PeerLink, hosted: HostedReplica, fetch: Fetch) -> None:
        """Start the read."""
        self._tasks.essential(self._fetch(link, hosted, fetch))

    async def _fetch(self, link: PeerLink, hosted: HostedReplica, fetch: Fetch) -> None:
        try:
            entries = await self._reader.read(hosted.partition_id, fetch.first_position, fetch.max_bytes)
            trimmed = False
        except LogTrimmed:
            entries, trimmed = (), True  # the core knows of the trim by now and sends its lowest Append
        except LogError as error:
            if isinstance(error, LogCorrupt):
                self._damaged_segments.add(error)
                hosted.change_health(Blocked("its log is damaged in entries that a follower lacks"))
            else:
                _log.error("entries for a follower cannot be read: %s", error)
            entries, trimmed = (), False
        link.fetched(hosted, hosted.replica.sending.fetched(fetch.peer, entries))
        if not (entries or trimmed):
            await asyncio.sleep(READ_AGAIN_SECONDS)  # nothing else may ever wake the follower's lane
        if hosted.replica.has_append_for(fetch.peer):
            link.wake(hosted, fetch.peer)
