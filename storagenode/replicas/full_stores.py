"""Makes room for the committed entries that a full store has refused, while the event loop goes on.

The replica's queue is paused meanwhile. A *checkpoint* keeps a store from reusing its old pages, and its map from
growing. The *ballast* is a file that reserves disk space for such emergencies. Either remedy takes a sync.
"""

import asyncio
from typing import Final, Protocol

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.replication.replica import Replica
from trizone.storagenode.core.store_errors import SpaceLent, StoreBroken, StoreFull
from trizone.storagenode.replicas.apply_queue import ApplyQueue, RoomSearch
from trizone.storagenode.replicas.context import ReplicaContext
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.space.disk_space import RETRY_SECONDS, DiskSpace
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.lmdb_store import LmdbStore

POLL_INTERVAL_S: Final = 0.02
"""How often a store that waits for a running checkpoint looks at it."""


class PausedReplica(Protocol):
    """The part of `HostedReplica` that is used here."""

    applying: ApplyQueue
    partition_id: int
    replica: Replica
    store: LmdbStore

    def allows(self, purpose: StorePurpose) -> bool:
        """Return whether the replica's states allow this purpose."""
        ...

    def touch(self) -> None:
        """Have the replica's state reported."""
        ...


async def make_room(hosted: PausedReplica, context: ReplicaContext) -> None:
    """Try each remedy in turn, until the store takes the replica's entries or they are discarded."""
    queue, space, executor = hosted.applying, context.space, context.room_executor
    while queue.is_refused:
        if isinstance(queue.refusal, SpaceLent):
            await space.between_loans(queue.retry)
            continue
        position = hosted.store.applied().position
        await _retry_unpinned(hosted, context)
        if _may_borrow(hosted):
            await _retry_with_ballast(hosted, space, executor)
        if hosted.store.applied().position > position:  # a remedy has helped, so any refusal is of later entries
            queue.room_search = RoomSearch.TRYING
        elif queue.is_refused and not isinstance(queue.refusal, SpaceLent):
            queue.room_search = RoomSearch.WAITING
            hosted.touch()
            await asyncio.sleep(RETRY_SECONDS)
            queue.retry()
    queue.room_search = None


async def _retry_unpinned(hosted: PausedReplica, context: ReplicaContext) -> None:
    """Free the pages that the store's checkpoint pins, by a newer one."""
    checkpoints = hosted.store.checkpoints
    if checkpoints is None:
        return
    try:
        await _advance(hosted, checkpoints, context.room_executor)
    except StoreFull as error:
        context.space.write_failed(error)
    except StoreBroken as error:
        if hosted.applying.is_refused and checkpoints is hosted.store.checkpoints:
            hosted.applying.fail(error)
    else:
        hosted.applying.retry()


async def _advance(hosted: PausedReplica, checkpoints: Checkpoints, executor: BlockingExecutor) -> None:
    while not checkpoints.may_begin:  # noqa: ASYNC110  too rare for an event
        await asyncio.sleep(POLL_INTERVAL_S)
    is_in_use = checkpoints is hosted.store.checkpoints and hosted.allows(StorePurpose.CHECKPOINT)
    if is_in_use and checkpoints.pins_old_state:
        with checkpoints.suspended():
            await executor.run(checkpoints.begin(hosted.store.applied()))


async def _retry_with_ballast(hosted: PausedReplica, space: DiskSpace, executor: BlockingExecutor) -> None:
    """Use up to three quarters of the ballast, because reads wait for a leader's store.

    It is lent in pieces, since the program that has filled the disk may take whatever is freed.
    """
    async with space.store_turn:
        for keep in space.ballast.steps():
            if _may_borrow(hosted) and keep is not None and space.ballast_for_metadata <= keep < space.ballast.held:
                async with space.lend_ballast(executor, keep):
                    hosted.applying.retry()


def _may_borrow(hosted: PausedReplica) -> bool:
    """Return whether this is a leader whose store lacks disk space. No loan helps a full map."""
    return type(hosted.applying.refusal) is StoreFull and hosted.replica.role == "leader"
