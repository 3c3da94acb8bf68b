"""Reads old entries from the log for a follower that is far behind.

A leader keeps only recent entries in memory. For older ones, its Raft core gives the link to the follower's node a
`Fetch`, which the link passes here. The core turns the entries into an Append, and the link sends that on its *bulk
lane*, a separate stream that does not delay new writes.
"""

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
    """Runs these reads in the background, for all leaders of a node."""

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
            # The core knows of the trim by now, and sends an Append from where its log begins. A follower that rejects
            # it asks for a snapshot.
            entries, trimmed = (), True
        except LogError as error:
            if isinstance(error, LogCorrupt):
                self._damaged_segments.add(error)
                hosted.lifecycle.change_health(Blocked("its log is damaged in entries that a follower lacks"))
            else:
                _log.error("entries for a follower cannot be read: %s", error)
            entries, trimmed = (), False
        # Report even a failed read, since the core and the link send this follower nothing until then.
        link.fetched(hosted, hosted.replica.sending.fetched(fetch.peer, entries))
        if not (entries or trimmed):
            await asyncio.sleep(READ_AGAIN_SECONDS)  # then retry below, since no other event may ever do so
        if hosted.replica.has_append_for(fetch.peer):
            link.wake(hosted, fetch.peer)
