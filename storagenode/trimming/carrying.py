"""Writes a stuck replica's entries again at the end of the node's log, so that it does not pin the log of all.

The log is trimmed from its start, and only where checkpoints cover it (`rules.py`). A replica is *stuck* if it
has no usable store, as when that refuses even unapplied entries, or if its checkpoints fail.
All entries that it needs are *carried* forward in one frame, which a crash leaves either whole or not at all.
No later record is written before that frame, so it must fit on the disk for certain.
"""

from collections.abc import Callable
from typing import Final

from trizone.replication.messages import Entry
from trizone.storagenode.core.log_errors import LogCorrupt, LogTrimmed
from trizone.storagenode.log.records import HEADER_BYTES
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.state.commands.encrypted import may_show_items
from trizone.storagenode.trimming.rules import first_needed

CARRIED_BYTES_MAX: Final = 64 << 20
FREED_PER_BYTE: Final = 2
"""Entries are carried only past this many times their size of log."""
RETRY_GROWTH: Final = 9 / 8
"""If they were too large for that, the next try waits until the pinned log has grown by this factor."""


class EntryCarrier:
    """Carries the entries of a node's stuck replicas. `trimming.py` calls it while the log is over half full."""

    def __init__(self, parts: NodeParts, trim: Callable[[], None]) -> None:
        self._parts = parts
        self._trim = trim
        self._carried = 0  # the bytes of this pass, which the measured free space may not show yet
        self._log = parts.log
        self._tried: dict[int, tuple[int, int]] = parts.replicas.notes()  # the first position, and the pinned bytes

    async def carry(self) -> None:
        """Carry the entries of each stuck replica for which that pays and fits, and have the log trimmed after each."""
        self._carried = 0
        for hosted in list(filter(_is_stuck, self._parts.replicas)):
            if not hosted.dropped and await self._carry(hosted):
                await self._parts.flusher.flushed()
                self._trim()

    def _room(self) -> int:
        """Return the size of the largest frame that leaves as much room again for deletes."""
        parts = self._parts
        if parts.flusher.full:
            return 0
        spare = 0 if parts.space.short else parts.space.free - parts.settings.disk_reserve_bytes - self._carried
        return min(max(self._log.allocated_room, spare) // 2, CARRIED_BYTES_MAX)

    async def _carry(self, hosted: HostedReplica) -> bool:
        log, partition = self._log, hosted.partition_id
        if (start := self._start(hosted)) is None:
            return False
        first, pinned = start
        tried_first, tried_bytes = self._tried.get(partition, (0, 0))
        if first == tried_first and pinned < min(RETRY_GROWTH * tried_bytes, tried_bytes + 8 * CARRIED_BYTES_MAX):
            return False
        self._tried[partition] = start
        try:
            entries = await self._parts.reader.read(partition, first, min(pinned // FREED_PER_BYTE, self._room()))
        except LogTrimmed, LogCorrupt:  # the scrub reports the damage
            return False
        size = sum(HEADER_BYTES + len(entry.payload) for entry in entries)
        if hosted.dropped or not 0 < size <= self._room() or not self._is_whole_tail(hosted, entries):
            return False
        self._carried += size
        del self._tried[partition]
        plain = self._parts.plain
        if plain.is_watched and any(map(may_show_items, entries)) and plain.found():
            self._parts.flusher.before_next_write(plain.remove_marker)
        log.rewrite_entries(partition, entries)
        return True

    def _start(self, hosted: HostedReplica) -> tuple[int, int] | None:
        """Return the first position that the replica needs, and the bytes that it pins. None if those are few."""
        log, partition = self._log, hosted.partition_id
        if not log.knows(partition):
            return None
        first = max(first_needed(hosted, self._parts.custody, None, None), log.first_position(partition))
        if (segment := log.segment_needed(partition, first)) is None:
            return None
        offsets = log.segment_offsets()
        pinned = offsets[log.current_segment] - offsets[segment]
        return (first, pinned) if 2 * pinned > offsets[log.current_segment] else None

    def _is_whole_tail(self, hosted: HostedReplica, entries: tuple[Entry, ...]) -> bool:
        """Return whether the replica's log ends with these entries. A leader may have replaced some during the read."""
        replica, last = hosted.replica, entries[-1]
        is_kept = max(self._log.first_position(hosted.partition_id), replica.first_position) <= entries[0].position
        is_last = replica.last_position == replica.durable == last.position
        return is_kept and is_last and all(replica.epoch_at(each.position) == each.epoch for each in entries)


def _is_stuck(hosted: HostedReplica) -> bool:
    checkpoints = hosted.store.checkpoints
    is_failing = hosted.errors.is_failing(ReplicaWork.CHECKPOINT) or (
        checkpoints is not None and checkpoints.has_failed
    )
    return not hosted.replica.log_only and (is_failing or not hosted.allows(StorePurpose.RELEASE))
