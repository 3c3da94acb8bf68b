"""Decides which stores to compact. An LMDB file never shrinks, so `copier` builds a new one from a snapshot.

A store that is being written is compacted once it is mostly empty. One that *rests*, which means that it has had no
writes for a while, is also compacted if it is *sparse*: much larger than its snapshot suggests. Random inserts leave
pages half full, and deletes log too little to cause a snapshot. The loop in `keeper.py` calls `Compactor.compact`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from trizone.dynamo.backoff import Backoff
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.snapshots.copier import SnapshotCopier, is_wasteful
from trizone.storagenode.storage.snapshot_folder import Snapshot

COMPACT_INTERVAL_S: Final = 10.0
"""How often to search for such stores."""
RETRY_INTERVAL_S: Final = 30.0
RETRY_INTERVAL_MAX_S: Final = 3600.0
"""The pause after a failed compaction doubles up to this."""
SPARSE_FACTOR: Final = 1.35
SPARSE_BYTES: Final = 512 << 10
"""A sparse store exceeds its estimated compact size by both this factor and this many bytes."""
EXPANSION: Final = 1.25
"""The size of a compact file per byte of its snapshot until one is measured: that of 1 KB items."""


@dataclass(slots=True)
class _Known:
    """What is known of one replica's store."""

    snapshot_position: int = -1
    item_bytes: int = 0
    """The size of its items when that snapshot was first seen."""
    retry_at: float = 0.0
    backoff: Backoff = field(default_factory=partial(Backoff, RETRY_INTERVAL_S, RETRY_INTERVAL_MAX_S))


class Compactor:
    """Compacts a node's stores. `rests` says whether a replica has had no writes for a while."""

    def __init__(self, parts: NodeParts, copier: SnapshotCopier, rests: Callable[[HostedReplica], bool]) -> None:
        self._clock = parts.clock
        self._replicas = parts.replicas
        self._folder = parts.folder
        self._copier = copier
        self._rests = rests
        self._known: dict[int, _Known] = parts.replicas.notes()
        self._search_at = 0.0

    async def compact(self, until: Callable[[], bool]) -> None:
        """Compact the stores that need it, if a search is due. Stop after one if `until` reports more urgent work."""
        if self._clock.boottime() < self._search_at:
            return
        for hosted in filter(_may_compact, self._replicas):
            if (known := self._known.get(hosted.partition_id)) is None:
                known = self._known[hosted.partition_id] = _Known()
            if not self._can_shrink(hosted, known):
                if known.retry_at:  # forget earlier failures
                    known.retry_at, known.backoff = 0.0, _Known().backoff
            elif known.retry_at <= self._clock.boottime() and (self._rests(hosted) or is_wasteful(hosted.store)):
                await self._compact(hosted, known)
                if until():
                    return
        self._search_at = self._clock.boottime() + COMPACT_INTERVAL_S

    async def _compact(self, hosted: HostedReplica, known: _Known) -> None:
        """Take a snapshot, and rebuild the store from it if that still saves space. Back off if it has not shrunk.

        This goes on even if a write ends the store's rest meanwhile, or the next rest would repeat the work.
        """
        await self._copier.take(hosted, partial(self._is_sparse, hosted, known))
        if _may_compact(hosted) and self._can_shrink(hosted, known):
            known.retry_at = self._clock.boottime() + known.backoff.next()

    def _can_shrink(self, hosted: HostedReplica, known: _Known) -> bool:
        snapshot = self._newest(hosted)
        return (snapshot is not None and self._is_sparse(hosted, known, snapshot)) or is_wasteful(hosted.store)

    def _is_sparse(self, hosted: HostedReplica, known: _Known, snapshot: Snapshot) -> bool:
        """Return whether the store is sparse. Its rows are taken to shrink and grow as its items do."""
        item_bytes = hosted.partition.applied.size
        if known.snapshot_position != snapshot.position:
            known.snapshot_position, known.item_bytes = snapshot.position, item_bytes
        expansion = self._copier.expansions.get(hosted.partition_id, EXPANSION)
        compact = expansion * snapshot.manifest.content_bytes * (item_bytes + 1) / (known.item_bytes + 1)
        return hosted.store.space().file > max(SPARSE_FACTOR * compact, compact + SPARSE_BYTES)

    def _newest(self, hosted: HostedReplica) -> Snapshot | None:
        return self._folder.newest(hosted.partition_id, hosted.replica.replica)


def _may_compact(hosted: HostedReplica) -> bool:
    """Return whether the store may be compacted now. A split or a repair writes a new file anyway."""
    if not hosted.allows(StorePurpose.COMPACT):
        return False
    # `observers` are running copies of the store, as for a split. The others forbid the swap.
    return not (hosted.partition.observers or hosted.unverified_copies) and hosted.partition.split is None
