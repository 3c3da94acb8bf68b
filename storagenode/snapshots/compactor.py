"""Decides which stores to compact. An LMDB file never shrinks, so `copier` builds a new one from a snapshot.

A store that is being written is compacted once it is mostly empty. One that *rests*, which means that it has had no
writes for a while, is also compacted if it is *sparse*: much larger than a compact file would be. Random inserts leave
pages half full, and deletes log too little to cause a snapshot. On a disk that is short of space, any half-empty store
is compacted at once, since that may end the refusal of all tables' writes.
The loop in `keeper.py` calls `Compactor.compact`.

A small store's snapshot tells its compact size. A large one has none, so a sample of its leaves is read
(`storage/compact_size.py`). If writes keep undoing its compactions, it must rest ever longer for the next one.
Its snapshot can take many minutes, in which each write grows the file, so the compaction is given up at a limit.
"""

import logging
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from math import inf
from typing import Final, NamedTuple

from trizone.dynamo.backoff import Backoff
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.snapshots.copier import COMPACT_BYTES, SnapshotCopier, is_wasteful
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.snapshot_folder import Snapshot
from trizone.storagenode.storage.store import StoreError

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
SAMPLE_CHANGE: Final = 0.05
"""A large store is sampled again once one of its sizes has changed by this share."""
EXTRA_RESTS_S: Final = (0.0, 0.0, 60.0, 240.0, 900.0, 3600.0)
"""How much longer a large store must rest, by the number of its compactions in a row."""
BYTES_PER_REST_S: Final = 10 << 20
"""A sparse large store must also rest a second for so many of its bytes: about as long as its compaction takes."""
SPARSE_FILE_MAX, WASTEFUL_FILE_MAX = 1.125, 3.0
"""How large the file of a large store may grow during that compaction, as a multiple of its pages in use."""
STREAK_S: Final = 86_400.0
STREAK_SHARE: Final = 0.75
"""That count begins anew after so long without a compaction, or when the store's content falls below this share."""

_log = logging.getLogger(__name__)


class _Sizes(NamedTuple):
    """The bytes of a store's file, of its pages in use, and of its items."""

    file: int = 0
    live: int = 0
    items: int = 0

    def is_near(self, other: _Sizes) -> bool:
        return all(abs(own - others) <= SAMPLE_CHANGE * others for own, others in zip(self, other, strict=True))


@dataclass(slots=True)
class _Large:
    """What is known of a large store."""

    position: int = -1
    written_at: float = 0.0
    """When its log was first seen to end at `position`."""
    sampled: _Sizes = _Sizes()  # noqa: RUF009
    compact_bytes: int = 0
    """The estimate from when it had the sizes `sampled`."""
    streak: int = 0
    compacted: _Sizes = _Sizes()  # noqa: RUF009
    compacted_at: float = -inf

    def has_waited(self, position: int, sizes: _Sizes, now: float) -> bool:
        """Note the store's present state, and return whether it has rested as long as earlier compactions demand."""
        if position != self.position:
            self.position, self.written_at = position, now
        has_shrunk = (
            sizes.live < STREAK_SHARE * self.compacted.live or sizes.items < STREAK_SHARE * self.compacted.items
        )
        if has_shrunk or now - self.compacted_at > STREAK_S:
            self.streak = 0
        return now - self.written_at >= EXTRA_RESTS_S[min(self.streak, len(EXTRA_RESTS_S) - 1)]

    def has_rested_for_its_size(self, sizes: _Sizes, now: float) -> bool:
        """Return whether the rest is long enough to expect that a compaction ends before the next writes."""
        return now - self.written_at >= sizes.live // BYTES_PER_REST_S

    def note_compaction(self, sizes: _Sizes, now: float) -> None:
        """Record the result of a compaction, which is also the best estimate."""
        self.streak, self.compacted_at = self.streak + 1, now
        self.sampled = self.compacted = sizes
        self.compact_bytes = sizes.live


@dataclass(slots=True)
class _Known:
    """What is known of one replica's store."""

    snapshot_position: int = -1
    item_bytes: int = 0
    """The size of its items when that snapshot was first seen."""
    retry_at: float = 0.0
    tried_live: int = 0
    """The bytes of its rows at the last attempt on a disk that was short of space."""
    backoff: Backoff = field(default_factory=partial(Backoff, RETRY_INTERVAL_S, RETRY_INTERVAL_MAX_S))
    large: _Large | None = None


class Compactor:
    """Compacts a node's stores. `rests` says whether a replica has had no writes for a while."""

    def __init__(self, parts: NodeParts, copier: SnapshotCopier, rests: Callable[[HostedReplica], bool]) -> None:
        self._clock = parts.clock
        self._replicas = parts.replicas
        self._folder = parts.folder
        self._executor = parts.executor
        self._space = parts.space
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
            if self._space.short and _is_half_empty(hosted):
                await self._free_space(hosted, known)
            elif hosted.store.is_known_large and hosted.store.space().file > SPARSE_BYTES:
                if await self._tend_large(hosted, known) and until():
                    return
            elif not self._can_shrink(hosted, known):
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

    async def _free_space(self, hosted: HostedReplica, known: _Known) -> None:
        """Compact a store on a disk that is short of space. Try again after a pause, or once its rows have halved."""
        live, now = hosted.store.space().live, self._clock.boottime()
        if known.retry_at <= now or 2 * live < known.tried_live:
            await self._copier.take(hosted, lambda _: True)
            known.retry_at, known.tried_live = now + RETRY_INTERVAL_S, live

    async def _tend_large(self, hosted: HostedReplica, known: _Known) -> bool:
        """Sample and compact a large store, as far as either is due. Return whether that may have taken time."""
        large = known.large = known.large or _Large()
        now, sizes = self._clock.boottime(), _sizes_of(hosted)
        has_waited = large.has_waited(hosted.replica.last_position, sizes, now)
        if now < known.retry_at or not (has_waited or self._space.short):
            return False
        # The limit follows the pages in use, so that a further attempt adds only the small margin to the file.
        file_bytes_max = max(sizes.file, WASTEFUL_FILE_MAX * sizes.live) + COMPACT_BYTES
        if not is_wasteful(hosted.store):
            file_bytes_max = max(sizes.file, SPARSE_FILE_MAX * sizes.live) + SPARSE_BYTES
            if not (self._rests(hosted) and (self._space.short or large.has_rested_for_its_size(sizes, now))):
                return False
            if is_outdated := not sizes.is_near(large.sampled):
                large.sampled, large.compact_bytes = sizes, await self._sample(hosted) or sizes.file
            if not (_exceeds(sizes.file, large.compact_bytes) and _may_compact(hosted)):
                return is_outdated
        compacted = self._copier.compacted
        await self._copier.take(hosted, lambda _: True, file_bytes_max)
        if self._copier.compacted == compacted:
            known.retry_at = self._clock.boottime() + known.backoff.next()
        elif _may_compact(hosted):
            known.backoff = _Known().backoff
            large.note_compaction(_sizes_of(hosted), self._clock.boottime())
        return True

    async def _sample(self, hosted: HostedReplica) -> int | None:
        """Return a large store's estimated compact size, or None after an error. Damage is left to the scrub."""
        store = hosted.store
        assert isinstance(store, LmdbStore), "no other store is large"
        with containing(hosted, ReplicaWork.SNAPSHOT):
            try:
                with closing(store.pin()) as pinned:
                    return await self._executor.run(partial(pinned.compact_bytes, store.conversion()))
            except (OSError, StoreError, *DAMAGE) as error:
                _log.info("the compact size of partition %d cannot be estimated: %s", hosted.partition_id, error)
        return None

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
        return _exceeds(hosted.store.space().file, compact)

    def _newest(self, hosted: HostedReplica) -> Snapshot | None:
        return self._folder.newest(hosted.partition_id, hosted.replica.replica)


def _exceeds(file_bytes: int, compact_bytes: float) -> bool:
    return file_bytes > max(SPARSE_FACTOR * compact_bytes, compact_bytes + SPARSE_BYTES)


def _is_half_empty(hosted: HostedReplica) -> bool:
    file, live = hosted.store.space()
    return file - live > max(live, SPARSE_BYTES)


def _sizes_of(hosted: HostedReplica) -> _Sizes:
    space = hosted.store.space()
    return _Sizes(space.file, space.live, hosted.partition.applied.size)


def _may_compact(hosted: HostedReplica) -> bool:
    """Return whether the store may be compacted now. A split or a repair writes a new file anyway."""
    if not hosted.allows(StorePurpose.COMPACT):
        return False
    # `observers` are running copies of the store, as for a split. The others forbid the swap.
    return not (hosted.partition.observers or hosted.lifecycle.unverified_copies) and hosted.partition.split is None
