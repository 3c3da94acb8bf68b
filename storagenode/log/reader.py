"""Reads the node's log off the event loop."""

from functools import partial

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.replication.messages import Entry
from trizone.storagenode.log.node_log import NodeLog


class EntryReader:
    """Runs `NodeLog.read` in a thread."""

    def __init__(self, log: NodeLog, executor: BlockingExecutor) -> None:
        self._log = log
        self._executor = executor

    async def read(self, partition: int, first_position: int, max_bytes: int) -> tuple[Entry, ...]:
        """A partition's entries from `first_position` on, up to any damage. Raises LogTrimmed, LogCorrupt."""
        return await self._executor.run(
            partial(self._log.read, partition, first_position, max_bytes, up_to_damage=True)
        )
