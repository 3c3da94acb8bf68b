"""Replaces a running replica's store with a newly built one, for a repair, a compaction, a split or a snapshot.

The caller passes a `Replacement` to `Replacer.replace`. That takes the node's lock, checks for space, builds the store,
checks that it is still wanted, *swaps* it in, resumes the replica, and deletes the store that is left over. The `RULES`
in `causes.py` say how these steps differ by cause, and `hosted.lifecycle.store_state` tracks how far they have come.

A peer's snapshot has one more step: it is *recorded* in the log before the swap, after which there is no way back. A
`Swap` owns the files of the store that is not in use: the new one before the swap, and the old one after it.
*Operation ids* are what a state machine remembers of recent writes, to recognise their retries.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from typing import Final

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.storagenode.core.store_errors import StoreError, is_out_of_space
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.replacing.causes import RULES, Cause, Resumption, Room
from trizone.storagenode.space.disk_space import RETRY_SECONDS, DiskSpace
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.writes.deduplication import STEP_IDS, IdReader, expect_ids
from trizone.storagenode.storage.custody import Custody
from trizone.storagenode.storage.snapshot_manifest import Manifest
from trizone.storagenode.storage.store import Staged, Store, StoreBroken, StoreFull, Swap

SWAP_TIMEOUT_S: Final = 30.0
"""How long a recorded snapshot's swap waits for space. A restart may help after that, as it can free the old store."""


class NoRoom(StoreFull):
    """The new store would take more space than its cause may. No write has failed."""


class HalfReplaced(StoreBroken):
    """A replica can go on with neither store. The node must stop, and its next start recovers as after a crash."""


@dataclass(frozen=True, slots=True)
class Replacement:
    """A request to replace a store: why, how to build the new one, and whether it is still needed."""

    cause: Cause
    build: Callable[[], Awaitable[Staged | None]]
    """Returns the verified new store, or None if there is none."""
    is_wanted: Callable[[], bool]
    """Asked before the build, and again before the swap."""
    size: int = 0
    """The bytes that the build writes. With 0, space is not checked here; the caller may have asked `has_room`."""
    catch_up: Callable[[Store], Awaitable[object]] | None = None
    """Applies to the new store what the replica has applied during the build."""
    manifest: Manifest | None = None
    """The description of the peer's snapshot that is being installed. None for all other causes."""
    parent: PartitionMachine | None = None
    """The machine whose operation ids a child inherits."""
    on_resumed: Callable[[], object] = lambda: None
    """Runs before the clean-up, which can take seconds."""


class Replacer:
    """Replaces the stores of a node's replicas. Snapshots take `lock` too, so a node copies one store at a time."""

    def __init__(self, space: DiskSpace, flusher: Flusher, executor: BlockingExecutor, custody: Custody) -> None:
        self.lock = asyncio.Lock()
        self._space = space
        self._flusher = flusher
        self._executor = executor
        self._custody = custody

    async def replace(self, hosted: HostedReplica, replacement: Replacement) -> bool:
        """Build a store and swap it in. Return False if it is not wanted any more, or none was built.

        Raises HalfReplaced. After any other StoreError or OSError the replica is unchanged. Only a recorded snapshot
        waits for space here, because waiting blocks the snapshots that free some.
        """
        if not RULES[replacement.cause].locks:
            return _is_wanted(hosted, replacement) and await self._build_and_swap(hosted, replacement)
        async with self.lock:
            if not _is_wanted(hosted, replacement):
                return False
            with hosted.lifecycle.replacing_store(replacement.cause):
                return await self._build_and_swap(hosted, replacement)

    async def _build_and_swap(self, hosted: HostedReplica, replacement: Replacement) -> bool:
        if replacement.size and not has_room(self._space, replacement.cause, replacement.size):
            raise NoRoom(f"the disk has no space for a store of {replacement.size} bytes")
        async with AsyncExitStack() as until_swapped:
            if RULES[replacement.cause].live:
                if not self._custody.stop_relying(hosted):
                    return False
                await until_swapped.enter_async_context(self._without_checkpoint(hosted, replacement.cause))
            if not _is_wanted(hosted, replacement) or (staged := await replacement.build()) is None:
                return False
            async with self._discarding(staged.restoration):
                if replacement.manifest is not None:
                    return await self._record_and_swap(hosted, replacement, replacement.manifest, staged)
                return await self._catch_up_and_swap(hosted, replacement, staged)

    async def _catch_up_and_swap(self, hosted: HostedReplica, replacement: Replacement, staged: Staged) -> bool:
        """Swap in a store that was built on this node. Return whether it has passed the last check."""
        if not _may_swap(hosted, replacement):  # the old store then keeps its checkpoint
            return False
        if RULES[replacement.cause].destroys and not self._custody.stop_relying(hosted):
            return False
        async with self._without_checkpoint(hosted, replacement.cause):
            if replacement.catch_up is not None:
                await replacement.catch_up(staged.store)
            ids = await _read_ids(hosted, replacement, staged.store)
            is_allowed = partial(_passes_last_check, hosted, replacement, staged.store)
            return await self._swap(hosted, replacement, staged.restoration, ids, is_allowed)

    async def _record_and_swap(
        self, hosted: HostedReplica, replacement: Replacement, manifest: Manifest, staged: Staged
    ) -> bool:
        """Record a peer's snapshot in the log, durably, and swap. Return whether it was still wanted."""
        ids = await _read_ids(hosted, replacement, staged.store)
        if not _passes_last_check(hosted, replacement, staged.store):
            return False
        with _without_way_back(hosted):
            hosted.lifecycle.record_snapshot(manifest)
        await self._flusher.flushed()
        waited_s = 0.0
        with _without_way_back(hosted, HalfReplaced):
            while not hosted.dropped:
                self._custody.stop_relying(hosted, is_replaced=True)
                try:
                    async with self._without_checkpoint(hosted, replacement.cause):
                        return await self._swap(hosted, replacement, staged.restoration, ids, lambda: True)
                except OSError as error:
                    if not is_out_of_space(error) or waited_s >= SWAP_TIMEOUT_S:
                        raise
                    self._space.write_failed(error)
                await asyncio.sleep(RETRY_SECONDS)
                waited_s += RETRY_SECONDS
        return False

    async def _swap(
        self,
        hosted: HostedReplica,
        replacement: Replacement,
        restoration: Swap,
        ids: IdReader | None,
        is_allowed: Callable[[], bool],
    ) -> bool:
        """Check, swap and resume in one turn of the event loop, which is repeated if it needs the ballast."""

        def attempt() -> bool:
            if hosted.dropped or not is_allowed():
                return False
            with _without_way_back(hosted, OSError, StoreError):
                hosted.lifecycle.swap_store(replacement.cause, restoration.swap)
            with _without_way_back(hosted):
                _resume(hosted, replacement, ids)
            replacement.on_resumed()
            return True

        if RULES[replacement.cause].ballast:
            return await self._space.write_on_loop(self._executor, attempt)
        return attempt()

    @asynccontextmanager
    async def _without_checkpoint(self, hosted: HostedReplica, cause: Cause) -> AsyncIterator[None]:
        """Revoke the old store's checkpoint, and let none begin during the block. Without one, await nothing."""
        checkpoints, rules = hosted.store.checkpoints, RULES[cause]
        with nullcontext() if checkpoints is None else checkpoints.suspended():
            if rules.destroys:
                write = self._space.write_metadata if rules.ballast else None
                await self._custody.clear_for_swap(hosted, self._executor, write)
            yield

    @asynccontextmanager
    async def _discarding(self, restoration: Swap) -> AsyncIterator[None]:
        """Delete the store that is left over after the block, in a thread: freeing a large file takes seconds."""
        try:
            yield
            await self._executor.run(restoration.discard)
        except BaseException:  # including cancellation: a store left open cannot be recreated
            restoration.discard()
            raise


@contextmanager
def _without_way_back(hosted: HostedReplica, *harmless: type[Exception]) -> Iterator[None]:
    """Turn any error but the `harmless` ones into HalfReplaced, which no caller contains."""
    try:
        yield
    except harmless:
        raise
    except Exception as error:
        raise HalfReplaced(f"the store of partition {hosted.partition_id} could not be replaced: {error}") from error


def has_room(space: DiskSpace, cause: Cause, size: int, *, freed: int = 0) -> bool:
    """Return whether this cause may write `size` bytes once `freed` are deleted. If not, have trash deleted."""
    room = RULES[cause].room
    if room is Room.UNCHECKED or space.request(size, keep_reserve=room is Room.ABOVE_RESERVE, freed=freed):
        return True
    return room is Room.ALL and size <= space.free + freed


def _is_wanted(hosted: HostedReplica, replacement: Replacement) -> bool:
    """Return whether the replacement may go on.

    `unverified_copies` are jobs that have read the store and will check it for damage. After a silent swap they would
    check the new file instead.
    """
    would_hide_damage = (
        RULES[replacement.cause].resumption is Resumption.SAME_ROWS and hosted.lifecycle.unverified_copies
    )
    return not (hosted.dropped or would_hide_damage) and replacement.is_wanted()


def _may_swap(hosted: HostedReplica, replacement: Replacement) -> bool:
    return hosted.lifecycle.store_state.may_swap(replacement.cause) and _is_wanted(hosted, replacement)


def _passes_last_check(hosted: HostedReplica, replacement: Replacement, new: Store) -> bool:
    """Return whether the swap is still allowed and wanted, and the replica can go on from the new store's position."""
    if not _may_swap(hosted, replacement):
        return False
    if RULES[replacement.cause].resumption in (Resumption.SAME_ROWS, Resumption.NEW_MACHINE):
        return new.applied().position == hosted.store.applied().position
    return new.applied().position >= hosted.replica.first_position - 1  # the log may have been trimmed meanwhile


async def _read_ids(hosted: HostedReplica, replacement: Replacement, new: Store) -> IdReader | None:
    """Read in steps the operation ids that the replica's next state machine would otherwise load in one turn."""
    starts_over = RULES[replacement.cause].resumption in (Resumption.REPLAY, Resumption.INSTALL)
    if not starts_over or replacement.parent is not None:
        return None
    try:
        await hosted.pages.fetch(new, expect_ids)
        ids = IdReader(new)
        while not ids.step(new, STEP_IDS):  # noqa: ASYNC110  it waits for nothing
            await asyncio.sleep(0)
    except Exception:  # the state machine meets it again, and has the replica repaired or halted
        return None
    return ids


def _resume(hosted: HostedReplica, replacement: Replacement, ids: IdReader | None) -> None:
    match RULES[replacement.cause].resumption:
        case Resumption.NEW_MACHINE:
            hosted.lifecycle.state_replaced()
        case Resumption.REPLAY:
            hosted.lifecycle.lose_state()
            hosted.lifecycle.state_restored(replacement.parent, ids)
        case Resumption.INSTALL:
            hosted.lifecycle.state_replaced(ids=ids)
            hosted.raft.perform(hosted.replica.snapshots.installed())
