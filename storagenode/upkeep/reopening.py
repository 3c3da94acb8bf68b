"""Verifies a store that is in doubt, and lets its replica go on from the store's checkpoint.

Such a store may be the node's only copy (`storage/custody.py`), so it is repaired where it lies. An empty *stand-in*
takes its place, with which the replica logs and votes. The store returns to its checkpoint, and its pages and rows are
read from the disk and verified. The replica then applies its log again. This heals all damage outside the checkpoint,
as from a failed sync, a damaged lock file or bad memory. `repair.py` tries other sources only if it fails.

After a crash by a signal, the start gives every such store a stand-in, and only its pages are checked. It does the same
for a store without a page table, whose rows must then be verified too.
"""

import logging
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

from trizone.cluster.runtime.pace import Pace
from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.core.log_errors import LogBroken, LogCorrupt
from trizone.storagenode.core.store_errors import (
    DAMAGE,
    PagesAltered,
    StoreError,
    StoreFull,
    StoreLocked,
    is_out_of_space,
    is_system_call_error,
)
from trizone.storagenode.replicas.health import LOG_FAULTS, Altered, Damage, Found, ReplicaHealth
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.replacer import HalfReplaced, Replacement
from trizone.storagenode.replicas.walking import RowsDamaged, require_whole
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.custody import Custody, Ids, base_position
from trizone.storagenode.storage.formats import StoreUnknown
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.swap import Staged

RELAPSE_S: Final = 600.0
"""A store that is damaged again so soon may have a flaw that the verification misses, so its peers are asked first."""

_log = logging.getLogger(__name__)


class _Reopened:
    """Owns a reopened store until the swap, and its stand-in afterwards."""

    def __init__(self) -> None:
        self._store: LmdbStore | None = None
        self.damage: BaseException | None = None
        self.is_altered = False

    def open(self, custody: Custody, ids: Ids, **options: bool) -> LmdbStore:
        self._store = custody.reopen(ids, **options)
        return self._store

    def choose(self) -> None:
        """Do nothing, since it is in the replica's own folder."""

    def keep(self) -> None:
        """Do nothing, since it is never deleted."""

    def swap(self, into: LmdbStore) -> None:
        assert self._store is not None
        into.take_over(self._store)

    def discard(self) -> None:
        store, self._store = self._store, None
        if store is not None:
            store.close()


class Reopening:
    """Reopens the doubted stores of a node, one at a time. `pace` limits the verification."""

    def __init__(self, parts: NodeParts, pace: Pace) -> None:
        self._parts = parts
        self._pace = pace
        self._reopened_at: dict[int, float] = parts.replicas.notes()

    async def attempt(self, hosted: HostedReplica) -> None:
        """Try once to repair a damaged replica from its checkpoint, if it has one. Raises a lack of space.

        A store whose rows prove damaged is used all the same, so that it can serve the others if no peer has them.
        """
        parts = self._parts
        if hosted.dropped or not hosted.health.faults.isdisjoint(LOG_FAULTS):
            return
        if base_position(hosted.store) and hosted.health.is_worse_than_checkpoint:
            await self._stand_aside(hosted)
            if parts.clock.boottime() < self._reopened_at.pop(hosted.partition_id, -inf) + RELAPSE_S:
                return
        reopened = _Reopened()
        resumed = partial(self._resumed, hosted, reopened, hosted.health)

        def is_wanted() -> bool:
            return hosted.store.is_stand_in and hosted.health.faults.isdisjoint(LOG_FAULTS)

        build = partial(self._verify, hosted, reopened)
        try:
            if is_wanted():
                await parts.replacer.replace(hosted, Replacement(Cause.REOPENING, build, is_wanted, on_resumed=resumed))
        except HalfReplaced, StoreUnknown:
            raise
        except (OSError, StoreError, *DAMAGE) as error:
            if is_out_of_space(error):
                raise
            if not hosted.dropped:
                _log.error("partition %d cannot be rebuilt from its checkpoint: %s", hosted.partition_id, error)
            if is_system_call_error(error) or isinstance(error.__cause__, OSError):  # which proves no damage
                return
        finally:
            reopened.discard()
        if hosted.store.is_stand_in:
            hosted.lifecycle.change_health(Found(Damage.CHECKPOINT, ""))

    def _resumed(self, hosted: HostedReplica, reopened: _Reopened, before: ReplicaHealth) -> None:
        """Record the faults that remain, now that the replica goes on with the reopened store."""
        if not before.is_only_unchecked:
            self._reopened_at[hosted.partition_id] = self._parts.clock.boottime()
        if Damage.DIVERGED in before.faults:  # no verification can tell that
            hosted.lifecycle.change_health(Found(Damage.DIVERGED, before.reason))
        if reopened.is_altered:
            hosted.lifecycle.change_health(Altered(before.reason))
            hosted.lifecycle.change_health(Found(Damage.CHECKPOINT, ""))
        if (damage := reopened.damage) is not None:
            fault = Damage.ROW if isinstance(damage, CorruptItem) else Damage.STORE
            hosted.lifecycle.change_health(Found(fault, str(damage)))
            hosted.lifecycle.change_health(Found(Damage.CHECKPOINT, ""))

    async def _stand_aside(self, hosted: HostedReplica) -> None:
        """Close the store, so that nothing more is written to it, and go on with a stand-in."""
        old = self._parts.stores.stand_in(hosted.partition_id, hosted.replica.replica)
        try:
            hosted.lifecycle.stand_aside(old)
            await self._parts.executor.run(old.close)
        except BaseException:  # including cancellation: a store left open cannot be opened again
            old.close()
            raise

    async def _open(self, hosted: HostedReplica, reopened: _Reopened) -> LmdbStore:
        """Open the store at its checkpoint. If pages differ from their table, only its rows tell how bad that is."""
        parts, ids = self._parts, (hosted.partition_id, hosted.replica.replica)
        opening = partial(reopened.open, parts.custody, ids)
        if hosted.health.is_only_unchecked:
            with suppress(PagesAltered):  # only the disk can condemn the store
                return await parts.executor.run(partial(opening, trusts_cache=True))
        try:
            return await parts.executor.run(opening)
        except PagesAltered as error:
            hosted.lifecycle.change_health(Altered(str(error)))
        return await parts.executor.run(partial(opening, trusts_cache=True, ignores_table=True))

    async def _verify(self, hosted: HostedReplica, reopened: _Reopened) -> Staged:
        """Open the store at its checkpoint, and verify its rows if they are in doubt."""
        parts, store = self._parts, await self._open(hosted, reopened)
        reopened.is_altered = hosted.health.has_altered_pages
        if (position := store.applied().position) > hosted.replica.last_position:
            raise LogBroken(
                f"the log of partition {hosted.partition_id} ends before position {position}, which was applied, so "
                f"that the end of the log is lost: {LogCorrupt.REMEDY}"
            )
        store.keys = keys = hosted.store.keys
        if (row := store.row(layout.ENCRYPTION_KEY)) is not None:
            keys.learn_stored(row)
        if hosted.health.is_only_unchecked and store.is_proved:
            return Staged(reopened, store)
        if not parts.keys.is_unreachable:  # or each encrypted store would hold up the plain ones
            await parts.keys.wait_for(keys)
        try:
            await require_whole(store, parts.executor, hosted.pages, self._pace.take)
        except StoreLocked:  # the scrub verifies the rows later, and an unproved store comes back here
            return Staged(reopened, store)
        except RowsDamaged as error:
            reopened.damage = error.__cause__ or error
        if not store.is_proved and isinstance(reopened.damage, CorruptItem | None):
            await parts.executor.run(partial(_prove, store, saves=not (reopened.damage or reopened.is_altered)))
        return Staged(reopened, store)


def _prove(store: LmdbStore, *, saves: bool) -> None:
    """Accept the pages of a store whose rows are complete. If it `saves`, the next start has their table."""
    store.prove()
    if saves and store.checkpoints is not None:
        with suppress(StoreFull):
            store.checkpoints.begin(store.applied())()
