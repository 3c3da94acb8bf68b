"""Copies a replica's rows into staged stores while the replica keeps applying its log.

A *staged* store is a new generation that no replica uses yet. A split fills two, one for each half of the keys.
Compacting or encrypting a store, or shrinking it after a split, fills one.
Existing rows are copied in steps, and the replica's new writes are
*mirrored* into the copy meanwhile.

`LiveCopies.rewrite` replaces a store by a copy of all its rows. Any other caller
enters `LiveCopies.open`, calls `advance` until `rows.complete`, and then calls `finish` for each store that it
wants to put in place. Two limits slow the steps: `pace` in bytes per second, and `share` as a part of the node's time.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final, NamedTuple

from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.pace import Pace, TimeShare
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.replacer import NoRoom, Replacement, has_room
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.paging.fetcher import FetchPurpose
from trizone.storagenode.storage.paging.probe import Forecast
from trizone.storagenode.storage.range_copy import STEP_BYTES, RangeCopy, SourceDamaged, Target
from trizone.storagenode.storage.store import StoreError, WriteBatch
from trizone.storagenode.storage.swap import Staged

SYNC_BYTES: Final = 8 << 20
"""Bytes between two syncs. Many unsynced pages would delay the log's flushes."""
STEP_COST_MIN: Final = STEP_BYTES // 2
"""A step of small rows counts as this many bytes against the rate limit."""
GROWTH_FACTOR: Final = 4
"""For each byte that the replica grows, this many are copied outside the rate limit, so that the copy ends."""
STEPS_AT_ONCE: Final = 8


class Destination(NamedTuple):
    """The replica that a staged store is for, and its range."""

    partition: int
    replica: int
    keys: KeyRange


class SourceReplaced(StoreError):  # noqa: N818
    """The replica was dropped, damaged or locked, or got another state, during the copy."""


class LiveCopy:
    """One running copy. `staged` is in the order of its destinations."""

    def __init__(
        self,
        hosted: HostedReplica,
        staged: Sequence[Staged],
        rows: RangeCopy,
        executor: BlockingExecutor,
        pace: Pace,
        share: TimeShare,
    ) -> None:
        self.staged = staged
        self.rows = rows
        self._hosted = hosted
        self._use = hosted.begin_use(StorePurpose.COPY)
        self._executor = executor
        self._pace = pace
        self._share = share
        self._failure: Exception | None = None
        self._unpaced_bytes = self._synced_bytes = 0
        self._use.machine.observers.append(self._mirror)
        hosted.applying.mirrors.append(self._fetch_mirrored)

    @property
    def valid(self) -> bool:
        """Whether the staged stores have every write of the replica."""
        return self._failure is None and self._use.is_valid

    def check(self) -> None:
        """Raise SourceReplaced, or the error of a mirrored write, unless the copy is valid."""
        if not self.valid:
            raise self._failure or SourceReplaced("the replica's state was replaced")

    async def advance(self) -> None:
        """Copy some rows, and wait for the rate limit and for clients. Raises StoreError."""
        rows, share = self.rows, self._share
        waited_s = await self._fetch_step(partial(rows.expect_step, scaled=share.step_size))
        began = share.clock.boottime()
        cost = max(rows.step(share.step_size), share.step_size(STEP_COST_MIN))
        share.record(began, share.clock.boottime())
        # A growing replica could outrun the limits. Until `owed` bytes are copied, take extra steps and do not pause.
        owed = GROWTH_FACTOR * rows.grown_bytes()
        for _ in range(STEPS_AT_ONCE - 1):
            if self._unpaced_bytes < owed:
                await self._fetch_step(rows.expect_step)
                self._unpaced_bytes += rows.step()
        sync_bytes = SYNC_BYTES if self._unpaced_bytes < owed else share.step_size(SYNC_BYTES)
        if rows.complete or rows.copied_bytes - self._synced_bytes >= sync_bytes:
            self._synced_bytes = rows.copied_bytes
            for each in self.staged:
                await self._executor.run(each.store.sync)
        if rows.complete or self._unpaced_bytes < owed:
            await asyncio.sleep(0)
        else:
            # The next step will wait about as long for the disk, which is rest too. If not, the rest after it grows.
            rest_s = max(self._pace.charge(cost), share.rest_s(share.clock.boottime()))
            await asyncio.sleep(max(0.0, rest_s - waited_s))

    async def _fetch_step(self, forecast: Forecast) -> float:
        """Fetch the pages of a step, and return the seconds that this has waited. Searching for them is no waiting."""
        pages, clock = self._hosted.pages, self._share.clock
        began, searched_s = clock.boottime(), pages.total_search_s
        await pages.fetch(self._hosted.store, forecast)
        self.check()
        return max(0.0, clock.boottime() - began - (pages.total_search_s - searched_s))

    async def _fetch_mirrored(self, batch: WriteBatch) -> None:
        for side, each in enumerate(self.staged):
            await self._hosted.pages.fetch(
                each.store, partial(self.rows.expect_mirror, batch, side), FetchPurpose.APPLY
            )

    def detach(self) -> None:
        """Stop following the replica's writes."""
        with suppress(ValueError):
            self._use.machine.observers.remove(self._mirror)
            self._hosted.applying.mirrors.remove(self._fetch_mirrored)

    def finish(self, last: WriteBatch, side: int = 0) -> Staged:
        """Stop following the replica, and return the complete store of destination number `side`.

        The write `last` gives that store its applied log position. Raises StoreError.
        """
        self.check()
        self.detach()
        self.staged[side].store.write(last)
        return self.staged[side]

    def _mirror(self, batch: WriteBatch) -> None:
        """Repeat a write of the replica in the copy. An error is kept for `check`, so that the replica goes on."""
        if batch.encrypts and not all(each.store.encrypted for each in self.staged):
            self._failure = SourceReplaced("the replica was empty, and its first schema has encryption")
        if self._failure is None:
            try:
                self.rows.mirror(batch)
            except Exception as error:
                self._failure = error


class LiveCopies:
    """Starts the live copies of a node."""

    def __init__(self, parts: NodeParts, pace: Pace) -> None:
        self._stores, self._space, self._replacer = parts.stores, parts.space, parts.replacer
        self._executor = parts.executor
        self._pace = pace
        self._share = parts.level.shares[NodeJob.LIVE_COPIES]
        self._rewriting = asyncio.Lock()  # a node keeps room for one at a time
        self._encrypts: dict[tuple[int, int], bool] = {}  # by the partition and replica of each staged store

    @property
    def has_plain(self) -> bool:
        """Whether a staged store is not encrypted."""
        return not all(self._encrypts.values())

    async def rewrite(self, hosted: HostedReplica, cause: Cause, is_wanted: Callable[[], bool]) -> bool:
        """Copy all rows into a new generation, and swap it in. Return False once that is not wanted or possible.

        Damage in the source starts its repair. Raises NoRoom, HalfReplaced, and the disk's OSError or StoreError.
        """
        async with self._rewriting:
            if not (hosted.allows(StorePurpose.COPY) and is_wanted()):
                return False
            if not has_room(self._space, cause, hosted.store.space().live):
                raise NoRoom("the disk has no space for a copy")
            destination = Destination(hosted.partition_id, hosted.replica.replica, ALL_KEYS)
            copying = self.open(hosted, [destination], layout.VERSIONS, encrypts=cause is Cause.ENCRYPTION)
            try:
                async with copying as copy:
                    while not copy.rows.complete and is_wanted():
                        await copy.advance()
                    replacement = Replacement(cause, partial(_finish_whole, hosted, copy), is_wanted)
                    return copy.rows.complete and await self._replacer.replace(hosted, replacement)
            except SourceDamaged as error:
                hosted.found_damage(error)
            except SourceReplaced:
                pass
            return False

    @asynccontextmanager
    async def open(
        self,
        hosted: HostedReplica,
        destinations: Sequence[Destination],
        kinds: Iterable[bytes],
        *,
        encrypts: bool = False,
    ) -> AsyncIterator[LiveCopy]:
        """Yield a new copy of the rows whose keys begin with one of `kinds`. Raises OSError, StoreError.

        Its stores are deleted at the end, unless they were put in place. They are encrypted if the source is, or
        with `encrypts`.
        """
        ids, encrypts = [(each.partition, each.replica) for each in destinations], encrypts or hosted.store.encrypted
        if not self._encrypts.keys().isdisjoint(ids):
            raise SourceReplaced("another copy is about to replace the store")
        self._encrypts.update(dict.fromkeys(ids, encrypts))
        generations: list[LmdbGeneration] = []

        def stage() -> list[Staged]:
            generations.extend(self._stores.stage(each.partition, each.replica) for each in destinations)
            return [Staged(generation, generation.open_empty()) for generation in generations]

        def discard() -> None:
            """Pop and discard until none is left. After a cancellation, two threads may run this at once."""
            with suppress(IndexError):
                while True:
                    generations.pop().discard()

        try:
            try:
                staged = await self._executor.run(stage)
                if not hosted.allows(StorePurpose.COPY) or (hosted.store.encrypted and not encrypts):
                    raise SourceReplaced("the replica's state was replaced")
                for each in staged:
                    each.store.is_large = hosted.store.is_large
                for each in staged if encrypts else ():
                    each.store.keys = hosted.store.keys
                    each.store.write(WriteBatch(encrypts=True))
                targets = [Target(each.store, to.keys) for each, to in zip(staged, destinations, strict=True)]
                rows = RangeCopy(hosted.store, targets, kinds)
                copy = LiveCopy(hosted, staged, rows, self._executor, self._pace, self._share)
                try:
                    yield copy
                finally:
                    copy.detach()
            except Exception:
                await self._executor.run(discard)  # deleting gigabytes would block the event loop
                raise
            await self._executor.run(discard)
        finally:
            discard()  # after a cancellation
            for each_id in ids:
                del self._encrypts[each_id]


async def _finish_whole(hosted: HostedReplica, copy: LiveCopy) -> Staged:
    """Verify the copy, and give it the store's position and any record that a split has deleted its items."""
    copy.check()
    copy.rows.verify()
    released = {layout.RELEASED_KEY: hosted.store.row(layout.RELEASED_KEY)}
    return copy.finish(WriteBatch(hosted.store.applied(), rows=released))
