"""Replaces a running replica's store with a newly built one, for a repair, a compaction, a split or a snapshot.

The caller passes a `Replacement` to `Replacer.replace`. That takes the node's lock, checks for space, builds the store,
checks that it is still wanted, *swaps* it in, resumes the replica, and closes the store that is left over. The `RULES`
in `causes.py` say how these steps differ by cause, and `hosted.lifecycle.store_state` tracks how far they have come.

A live copy (`live_copy.py`) and a peer's file are filled before that call, so their `build` only finishes or returns
them. Of these, a peer's file and a split's child do not wait for the node's lock.

A peer's snapshot has one more step: it is *recorded* in the log before the swap, after which there is no way back. A
`Swap` owns the store that is not in use: the new one before the swap, and the former one after it.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext
from dataclasses import dataclass

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.storagenode.core.store_errors import StoreError
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.replacing.causes import RULES, Cause, Resumption, Room
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.writes.deduplication import STEP_IDS, IdReader, expect_ids
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.snapshot_manifest import Manifest
from trizone.storagenode.storage.store import StoreBroken, StoreFull
from trizone.storagenode.storage.swap import Staged, Swap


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
    manifest: Manifest | None = None
    """The description of the peer's snapshot that is being installed. None for all other causes."""
    parent: PartitionMachine | None = None
    """The machine whose operation ids a child inherits."""
    on_resumed: Callable[[], object] = lambda: None
    """Runs before the clean-up, which can take seconds."""


class Replacer:
    """Replaces the stores of a node's replicas. With `lock`, a node builds or verifies one store at a time."""

    def __init__(self, space: DiskSpace, flusher: Flusher, executor: BlockingExecutor) -> None:
        self.lock = asyncio.Lock()
        self._space = space
        self._flusher = flusher
        self._executor = executor

    async def replace(self, hosted: HostedReplica, replacement: Replacement) -> bool:
        """Build a store and swap it in. Return False if it is not wanted any more, or none was built.

        Raises HalfReplaced. After any other StoreError or OSError the replica is unchanged.
        """
        if not RULES[replacement.cause].locks:
            return _is_wanted(hosted, replacement) and await self._build_and_swap(hosted, replacement)
        async with nullcontext() if RULES[replacement.cause].is_built else self.lock, hosted.lifecycle.turn:
            if not _is_wanted(hosted, replacement):
                return False
            with hosted.lifecycle.replacing_store(replacement.cause):
                return await self._build_and_swap(hosted, replacement)

    async def _build_and_swap(self, hosted: HostedReplica, replacement: Replacement) -> bool:
        if replacement.size and not has_room(self._space, replacement.cause, replacement.size):
            raise NoRoom(f"the disk has no space for a store of {replacement.size} bytes")
        if (staged := await replacement.build()) is None:
            return False
        async with self._discarding(staged.generation):
            ids = None
            if not RULES[replacement.cause].live:
                ids = await _read_ids(hosted, staged.store)
                if not _passes_last_check(hosted, replacement, staged.store):
                    return False
                await self._choose(staged.generation)
            if not _passes_last_check(hosted, replacement, staged.store):
                return False
            if replacement.manifest is not None:
                staged.generation.keep()
                with _without_way_back(hosted):
                    hosted.lifecycle.record_snapshot(replacement.manifest)
                await self._flusher.flushed()
                if hosted.dropped:
                    return False
            with _without_way_back(hosted):
                hosted.lifecycle.swap_store(replacement.cause, staged.generation.swap)
                _resume(hosted, replacement, ids)
            hosted.touch()  # its next checkpoint is wanted
            replacement.on_resumed()
            return True

    async def _choose(self, generation: Swap) -> None:
        """Choose a generation before its swap. Raises OSError, since a failure proves no damage in its rows."""
        try:
            await self._executor.run(generation.choose)
        except StoreError as error:
            cause = error.__cause__
            raise cause if isinstance(cause, OSError) else OSError(str(error)) from None

    @asynccontextmanager
    async def _discarding(self, generation: Swap) -> AsyncIterator[None]:
        """Discard the store that is left over after the block, in a thread: freeing a large file takes seconds."""
        try:
            try:
                yield
            except Exception:
                await self._executor.run(generation.discard)
                raise
            await self._executor.run(generation.discard)
        except BaseException:  # including cancellation: a store left open cannot be recreated
            generation.discard()
            raise


@contextmanager
def _without_way_back(hosted: HostedReplica) -> Iterator[None]:
    """Turn any error into HalfReplaced, which no caller contains."""
    try:
        yield
    except Exception as error:
        raise HalfReplaced(f"the store of partition {hosted.partition_id} could not be replaced: {error}") from error


def has_room(space: DiskSpace, cause: Cause, size: int) -> bool:
    """Return whether this cause may write `size` bytes. If not, have trash deleted."""
    room = RULES[cause].room
    return room is Room.UNCHECKED or space.request(size, keep_reserve=room is Room.ABOVE_RESERVE)


def _is_wanted(hosted: HostedReplica, replacement: Replacement) -> bool:
    """Return whether the replacement may go on.

    `unverified_copies` are transfers that need the store's present file. After a silent swap they would find another.
    """
    would_hide_damage = (
        RULES[replacement.cause].resumption is Resumption.SAME_ROWS and hosted.lifecycle.unverified_copies
    )
    return not (hosted.dropped or would_hide_damage) and replacement.is_wanted()


def _passes_last_check(hosted: HostedReplica, replacement: Replacement, new: LmdbStore) -> bool:
    """Return whether the swap is still allowed and wanted, and the replica can go on from the new store's position."""
    if not (hosted.lifecycle.store_state.may_swap(replacement.cause) and _is_wanted(hosted, replacement)):
        return False
    if RULES[replacement.cause].resumption in (Resumption.SAME_ROWS, Resumption.NEW_MACHINE):
        return new.applied().position == hosted.store.applied().position
    return new.applied().position >= hosted.replica.first_position - 1  # the log may have been trimmed meanwhile


async def _read_ids(hosted: HostedReplica, new: LmdbStore) -> IdReader | None:
    """Read in steps the operation ids that the replica's next state machine would otherwise load in one turn."""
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
