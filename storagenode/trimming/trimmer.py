"""Trims the node's log: deletes the oldest segments once nothing needs them, by the rules in `rules.py`.

`trimming.py` calls it periodically and after releases. Its `leases` keep the entries that follow a file while a
peer fetches it. The flusher does the deletion, between two flushes.

The fuller the log, the less is kept. `KEEP_FOR_ALL` and `KEEP_FOR_LIVE` are the shares of its bound up to which entries
stay for all followers and for live ones.
"""

import sys
from functools import partial
from typing import Final

from trizone.cluster.settings import DEFAULT_LOG_BYTES_MAX
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.peers import is_live
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.space.growth import COPIES
from trizone.storagenode.trimming.leases import LogLeases
from trizone.storagenode.trimming.rules import KEEP_FOR_ALL, KEEP_FOR_LIVE, SegmentAges, adapted_bound, first_needed

URGENT_LOG_SHARE: Final = 1.5
"""Of its part of the disk (`space/growth.py`), which is half of what the disk can spare."""


class LogTrimmer:
    """Finds the oldest segment that any replica, follower or transfer needs."""

    def __init__(self, parts: NodeParts) -> None:
        self._settings = parts.settings
        self._clock = parts.clock
        self._log = parts.log
        self._flusher = parts.flusher
        self._space = parts.space
        self._custody = parts.custody
        self._replicas = parts.replicas
        self._peers = parts.peers
        self._damaged_segments = parts.damaged_segments
        self._ages = SegmentAges()
        self._released_to: dict[int, int] = parts.replicas.notes()
        """Partition → the last position that its log replica has released, even if that record is not flushed yet.

        An entry is removed when its replica is dropped.
        """
        self.leases = LogLeases(parts.clock, parts.replicas)
        self._adapt_bound(sys.maxsize, 0, sys.maxsize)  # nothing is measured yet

    def refresh(self) -> None:
        """Record which segments are full and what log replicas no longer need, then trim."""
        self._ages.observe(self._log.oldest_segment, self._log.current_segment, self._clock.boottime())
        if self._log.size > DEFAULT_LOG_BYTES_MAX // 4 or self._space.log_bound > DEFAULT_LOG_BYTES_MAX:
            # Only a rebuild needs a long log, and that of the largest store needs the longest.
            stores = [hosted.store for hosted in self._replicas if hosted.allows(StorePurpose.RELEASE)]
            largest, space = max((each.space().live for each in stores), default=0), self._space
            needed = max(space.budget.needed, COPIES * largest)  # the budget may be old
            spare = space.free + space.trash_bytes - self._settings.disk_reserve_bytes - needed
            self._adapt_bound(space.log_bound, largest, spare)
        self._release_log_replica_entries()
        self.trim()

    def _adapt_bound(self, before: int, stored_bytes: int, free_bytes: int) -> None:
        """Let the default bound follow the data. One that the operator has chosen is fixed."""
        if (least := self._settings.log_bytes_max) == DEFAULT_LOG_BYTES_MAX:
            self._space.log_bound = adapted_bound(
                least, before, log_bytes=self._log.size, stored_bytes=stored_bytes, free_bytes=free_bytes
            )

    def oldest_recent(self) -> int:
        """Return the oldest segment that may hold entries younger than `log_keep_seconds`, if there is room."""
        if self._space.log_yields:
            return self._log.current_segment
        since = self._clock.boottime() - self._settings.log_keep_seconds
        return self._ages.oldest_full_after(since, self._log.current_segment)

    def is_urgent(self) -> bool:
        """Return whether the log is so large that the work which holds it up takes priority."""
        return self.fullness() > KEEP_FOR_LIVE

    def fullness(self) -> float:
        """Return the log's size as a share of its bound; at least `KEEP_FOR_LIVE` if the disk lacks room for it.

        A shortage thus stops keeping entries for dead followers, but does not by itself make `is_urgent` true.
        A log that is about to cause one does.
        """
        share = self._log.size / self._space.log_bound
        if self._space.log_share > URGENT_LOG_SHARE and not self._space.short:
            return max(share, 1.0)
        return max(share, KEEP_FOR_LIVE) if self._space.short or self._space.log_yields else share

    def trim(self) -> None:
        """Trim the unneeded segments after the current flush."""
        if self._log.oldest_segment < self._log.current_segment:  # else spare the pass over every partition
            # The flusher calls the function again just before it trims: more may be needed by the end of the flush.
            self._flusher.trim_before(self._oldest_needed(), self._oldest_needed, self._on_trimmed)

    def _oldest_needed(self) -> int:
        """Return the oldest segment that is still needed.

        One pass over the partitions computes two bounds, and the higher one wins. `floor` is the usual one: it keeps
        recent segments, and what local replicas, followers and transfers need. `damage_floor` gets rid of
        damaged segments: it lies just after the newest, unless a local replica needs an older one. It ignores age,
        followers and transfers. Without damage it is at most 1.
        """
        log, fullness = self._log, self.fullness()
        floor = self.oldest_recent() if fullness <= KEEP_FOR_LIVE else log.current_segment
        replicas = {hosted.partition_id: hosted for hosted in self._replicas}
        damage_floor = self._damaged_segments.newest + 1
        # Says by node whether to keep the entries that its followers lack. None keeps them for no follower.
        for_live = partial(is_live, self._peers, self._clock.boottime())
        keeps_for = None if fullness > KEEP_FOR_LIVE else (for_live if fullness > KEEP_FOR_ALL else _every_node)
        for partition in log.partitions():
            hosted = replicas.get(partition)
            if hosted is None:  # it is being opened or dropped
                needed = log.snapshot_position(partition) + 1
            else:
                needed = first_needed(hosted, self._custody, self.leases.first_leased(hosted), keeps_for)
            segment = log.segment_needed(partition, needed)
            floor = floor if segment is None else min(floor, segment)
            own = needed if hosted is None else first_needed(hosted, self._custody, None, None)
            own_segment = log.segment_needed(partition, own)
            damage_floor = damage_floor if own_segment is None else min(damage_floor, own_segment)
        return max(floor, damage_floor)

    def _release_log_replica_entries(self) -> None:
        """Let log replicas trim the entries that every live full replica has, which are those up to `replica.held`.

        A log replica has no store, so it records a base that only its peers have.
        """
        log = self._log
        for hosted in self._replicas:
            replica = hosted.replica
            if not replica.log_only or replica.held <= max(replica.first_position - 1, self._released(hosted)):
                continue
            epoch = replica.epoch_at(replica.held)
            if epoch is not None and replica.held <= replica.durable:
                self._released_to[hosted.partition_id] = replica.held
                log.append_snapshot(hosted.partition_id, epoch, replica.held)

    def _released(self, hosted: HostedReplica) -> int:
        """Return the position up to which a log replica has already released its entries."""
        return max(self._released_to.get(hosted.partition_id, 0), self._log.snapshot_position(hosted.partition_id))

    def _on_trimmed(self, first_positions: dict[int, int]) -> None:
        """Notify each Raft replica of the first position that is left in its log."""
        for partition, first in first_positions.items():
            hosted = self._replicas.get(partition)
            if hosted is not None and first > hosted.replica.first_position:
                hosted.replica.snapshots.trimmed(first)


def _every_node(_node: int) -> bool:
    return True
