"""Decides which stores to compact. An LMDB file never shrinks, so a live copy builds a new generation.

A store that is being written is compacted once it is *wasteful*: mostly empty. One that *rests*, which means that it
has had no writes for a while, is also compacted if it is *sparse*: much larger than a compact file would be, as a
sample of its leaves shows (`storage/compact_size.py`). Random inserts leave pages half full. If writes keep undoing a
store's compactions, it must rest ever longer for the next one. On a disk that is short of space, any half-empty store
is compacted at once, since that may end the refusal of all tables' writes.

`replicas/replacing/live_copy.py` fills and swaps in the new store, and `storage/generations.py` moves its folder.
"""

import asyncio
import logging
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
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.live_copy import LiveCopies
from trizone.storagenode.replicas.replacing.replacer import HalfReplaced, NoRoom
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.storage.custody import is_settled
from trizone.storagenode.storage.store import StoreError

COMPACT_INTERVAL_S: Final = 5.0
"""How often to search for such stores."""
RETRY_INTERVAL_S: Final = 30.0
RETRY_INTERVAL_MAX_S: Final = 3600.0
"""The pause after a failed compaction doubles up to this."""
COMPACT_BYTES: Final = 16 << 20
"""Over half of a wasteful file, and over this much, is unused."""
SPARSE_FACTOR: Final = 1.35
SPARSE_BYTES: Final = 512 << 10
"""A sparse store exceeds its estimated compact size by both this factor and this many bytes."""
SAMPLE_CHANGE: Final = 0.05
"""A store is sampled again once one of its sizes has changed by this share."""
REST_S: Final = 10.0
BYTES_PER_REST_S: Final = 10 << 20
"""A sparse store must rest for `REST_S`, and a second for so many of its bytes, since a load may only be pausing."""
EXTRA_RESTS_S: Final = (0.0, 0.0, 60.0, 240.0, 900.0, 3600.0)
"""How long any store must rest, by the number of its compactions in a row."""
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
class _Known:
    """What is known of one replica's store."""

    position: int = -1
    written_at: float = 0.0
    """When its log was first seen to end at `position`."""
    sampled: _Sizes = _Sizes()  # noqa: RUF009
    compact_bytes: int = 0
    """The estimate from when it had the sizes `sampled`."""
    streak: int = 0
    compacted: _Sizes = _Sizes()  # noqa: RUF009
    compacted_at: float = -inf
    retry_at: float = 0.0
    tried_live: int = 0
    """The bytes of its rows at the last attempt that failed."""
    backoff: Backoff = field(default_factory=partial(Backoff, RETRY_INTERVAL_S, RETRY_INTERVAL_MAX_S))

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

    def note_compaction(self, sizes: _Sizes, now: float) -> None:
        """Record the result of a compaction, which is also the best estimate."""
        self.streak, self.compacted_at = self.streak + 1, now
        self.sampled = self.compacted = sizes
        self.compact_bytes, self.backoff = sizes.live, Backoff(RETRY_INTERVAL_S, RETRY_INTERVAL_MAX_S)


class Compactor:
    """Compacts a node's stores, one at a time. `compacted` counts them."""

    def __init__(self, parts: NodeParts, copies: LiveCopies) -> None:
        self._parts = parts
        self._copies = copies
        self._known: dict[int, _Known] = parts.replicas.notes()
        self.compacted = 0

    async def run(self) -> None:
        """Search and compact until cancelled."""
        while True:
            await asyncio.sleep(COMPACT_INTERVAL_S)
            # A compaction that nobody waits for would share its rate limit with a peer's rebuild.
            is_rebuilding = any(hosted.replica.sending.installing_peers for hosted in self._parts.replicas)
            for hosted in filter(_may_begin, self._parts.replicas):
                with containing(hosted, ReplicaWork.SNAPSHOT):
                    if hosted.store.space().file > SPARSE_BYTES:
                        await self._tend(hosted, tends_sparse=not (is_rebuilding or _awaits_encryption(hosted)))

    async def _tend(self, hosted: HostedReplica, *, tends_sparse: bool) -> None:
        """Sample and compact a store, as far as either is due."""
        if (known := self._known.get(hosted.partition_id)) is None:
            known = self._known[hosted.partition_id] = _Known()
        now, sizes, is_short = self._parts.clock.boottime(), _sizes_of(hosted), self._parts.space.short
        has_waited = known.has_waited(hosted.replica.last_position, sizes, now) or is_short
        if not has_waited or (now < known.retry_at and not (is_short and 2 * sizes.live < known.tried_live)):
            return
        if sizes.file - sizes.live <= max(sizes.live, SPARSE_BYTES if is_short else COMPACT_BYTES):
            rest_s = max(REST_S, 0 if is_short else sizes.live // BYTES_PER_REST_S)
            if not tends_sparse or now - known.written_at < rest_s:
                return
            if not sizes.is_near(known.sampled):
                known.sampled, known.compact_bytes = sizes, await self._sample(hosted) or sizes.file
            if sizes.file <= max(SPARSE_FACTOR * known.compact_bytes, known.compact_bytes + SPARSE_BYTES):
                return
        if await self._compact(hosted):
            _log.info("partition %d: a file of %d bytes was compacted", hosted.partition_id, sizes.file)
            if _may_compact(hosted):
                known.note_compaction(_sizes_of(hosted), self._parts.clock.boottime())
        else:
            pause_s = RETRY_INTERVAL_S if is_short else known.backoff.next()
            known.retry_at, known.tried_live = self._parts.clock.boottime() + pause_s, sizes.live

    async def _compact(self, hosted: HostedReplica) -> bool:
        """Replace the store by a compact copy, and return whether that has worked."""
        try:
            if await self._copies.rewrite(hosted, Cause.COMPACTION, partial(_may_compact, hosted)):
                self.compacted += 1
                return True
        except HalfReplaced:
            raise
        except (OSError, StoreError) as error:
            if not (hosted.dropped or (isinstance(error, NoRoom) and self._parts.space.short)):
                _log.warning("partition %d cannot be compacted: %s", hosted.partition_id, error)
        except Exception as error:
            hosted.contain(ReplicaWork.SNAPSHOT, error)
        return False

    async def _sample(self, hosted: HostedReplica) -> int | None:
        """Return a store's estimated compact size, or None after an error. Damage is left to the scrub."""
        store = hosted.store
        with containing(hosted, ReplicaWork.SNAPSHOT):
            try:
                with closing(store.pin()) as pinned:
                    return await self._parts.executor.run(partial(pinned.compact_bytes, store.conversion()))
            except (OSError, StoreError, *DAMAGE) as error:
                _log.info("the compact size of partition %d cannot be estimated: %s", hosted.partition_id, error)
        return None


def _sizes_of(hosted: HostedReplica) -> _Sizes:
    space = hosted.store.space()
    return _Sizes(space.file, space.live, hosted.partition.applied.size)


def _awaits_encryption(hosted: HostedReplica) -> bool:
    """Return whether the store is about to be copied anyway, which packs its rows just as well."""
    schema = hosted.partition.applied_schema
    return schema is not None and schema.encryption is not None and not hosted.store.encrypted


def _may_compact(hosted: HostedReplica) -> bool:
    """Return whether a compaction may go on. A split or a repair writes a new file anyway."""
    return hosted.allows(StorePurpose.COMPACT) and hosted.partition.split is None


def _may_begin(hosted: HostedReplica) -> bool:
    """Return whether the store is on the disk in one generation, and no other job is copying or has read it."""
    is_being_read = hosted.partition.observers or hosted.lifecycle.unverified_copies
    is_alone = hosted.store.checkpoints is not None and is_settled(hosted.store)
    return is_alone and not is_being_read and _may_compact(hosted)
