"""Reads committed entries that are not in memory from the node's log, as after a restart, so that they are applied."""

from trizone.cluster.runtime.tasks import Tasks
from trizone.storagenode.core.log_errors import LogCorrupt, LogTrimmed
from trizone.storagenode.log.reader import EntryReader
from trizone.storagenode.replicas.hosted import HostedReplica

LOAD_BYTES = 1 << 20
"""How much of the log is read, and applied in one go."""


class EntryLoader:
    """Performs `Effects.load` for all replicas of a node."""

    def __init__(self, tasks: Tasks, reader: EntryReader) -> None:
        self._tasks = tasks
        self._reader = reader

    def load(self, hosted: HostedReplica, first_position: int, last_position: int) -> None:
        """Read the first of these entries in the background, and pass them to the replica's core."""
        self._tasks.essential(self._load(hosted, first_position, last_position))

    async def _load(self, hosted: HostedReplica, first_position: int, last_position: int) -> None:
        try:
            entries = await self._reader.read(hosted.partition_id, first_position, LOAD_BYTES)
        except LogCorrupt as error:
            hosted.events.log_damaged(hosted, error)
            entries = ()
        except LogTrimmed:
            # A snapshot may have come instead of these entries, or an order to drop the replica.
            if not hosted.dropped and hosted.replica.first_position <= first_position:
                raise
            entries = ()
        if hosted.dropped:
            return
        hosted.raft.perform(hosted.replica.loaded(tuple(entry for entry in entries if entry.position <= last_position)))
