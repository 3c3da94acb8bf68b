"""One replica's part in its partition's split: copy the halves, open the children, and release their rows.

The leader asks for a *plan*: to copy the rows into one store for each of two *child* partitions. It then logs the
*seal*, which closes this partition; applying it sets `partition.split` and `lineage.seal`. The replica now opens the
children and *endows* them, which makes the copies their stores. Once those are durable (`children_durable`), it
*releases* its own items, and `lineage.released_at` is no longer 0. `participants.py` starts `run`, and passes the
leader's polls to `prepare` and `status`.

Every step follows from the replica's state. Copying before the seal only shortens the pause: a replica that was absent
or lost its copies takes the same steps later.
"""

import asyncio
import logging
from collections.abc import Awaitable
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.running_time import RunningTime
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.cluster.wire.replication_pb2 import SplitReply
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.core.store_errors import StoreError, StoreFull
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.live_copy import LiveCopy, SourceReplaced
from trizone.storagenode.replicas.replacing.replacer import HalfReplaced, has_room
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.splits.children import Children, SplitPlan, awaits_first_state, plan_of
from trizone.storagenode.splits.release import Release
from trizone.storagenode.state.lineage import SealCommand
from trizone.storagenode.state.locked import committed_seal
from trizone.storagenode.storage.range_copy import SourceDamaged

ABANDONED_SECONDS: Final = 10.0
"""Copies that no leader has asked for during this time are deleted."""
CHECK_SECONDS: Final = 0.5
RETRY_SECONDS: Final = 2.0
"""The pause after a step failed, such as on a full disk."""
REFILLS: Final = Backoff(RETRY_SECONDS, 600.0)
"""The pauses between copies for a child that is damaged again and again. It asks its peers meanwhile."""
COPIES: Final = 2
"""A split needs space for the partition this many times: for the children's stores, and for the pages that they pin."""

_log = logging.getLogger(__name__)


class Participant:
    """The task of one splitting replica. `plan` is the split that it prepares or carries out."""

    def __init__(
        self, hosted: HostedReplica, children: Children, release: Release, space: DiskSpace, clock: Clock
    ) -> None:
        self.hosted = hosted
        self.plan: SplitPlan | None = None
        self._children = children
        self._release = release
        self._space = space
        self._time = RunningTime(clock, RETRY_SECONDS)
        self._asked_at = self._time.now()
        self._copy: LiveCopy | None = None
        self._ready: SplitPlan | None = None  # the plan whose copy is complete and verified
        self._failure = ""  # the last error's text, only during the pause after it
        self._woken = asyncio.Event()

    def prepare(self, plan: SplitPlan) -> None:
        """Start copying for this plan, or keep its copies."""
        self._asked_at = self._time.now()
        if plan != self.plan:
            self.plan = plan
            self.wake()

    def wake(self) -> None:
        """Take the next step now."""
        self._woken.set()

    @property
    def bytes_to_write(self) -> int:
        """The disk space that the split will still take."""
        if self.hosted.dropped or self.hosted.splitting.children_durable:
            return 0
        live = self.hosted.store.space().live
        if self._copy is not None:
            return max(COPIES * live - self._copy.rows.copied_bytes, live)
        return COPIES * live if self.hosted.partition.split is None else live

    def status(self) -> SplitReply:
        """Return the answer to the leader's poll."""
        hosted, copy = self.hosted, self._copy
        if hosted.partition.split is not None:
            return SplitReply(state=SplitReply.RELEASED if self._release.is_complete(hosted) else SplitReply.SEALED)
        if self._failure:
            return SplitReply(state=SplitReply.BLOCKED, obstacle=f"cannot copy the partition ({self._failure})")
        if copy is None:
            return SplitReply(state=SplitReply.COPYING)
        ready = self._ready is not None and self._ready == self.plan and copy.valid
        state = SplitReply.READY if ready else SplitReply.COPYING
        return SplitReply(state=state, copied_bytes=copy.rows.passed_bytes(hosted.store.space().live))

    def will_endow(self, child: HostedReplica) -> bool:
        """Whether the child gets its state from this replica, and so needs no snapshot from its leader."""
        lineage = self.hosted.partition.lineage
        if lineage.seal is None or lineage.released_at or self._failure or not self.hosted.allows(StorePurpose.COPY):
            return False
        return child in self._children.hosted(self.hosted, lineage.seal) and awaits_first_state(child, lineage.seal)

    @property
    def is_needed_by_children(self) -> bool:
        """Whether this replica holds rows of which a child on this node has no durable copy yet."""
        hosted, lineage = self.hosted, self.hosted.partition.lineage
        if lineage.seal is None or lineage.released_at or not hosted.allows(StorePurpose.COPY):
            return False
        return not self._release.are_secure(self._children.hosted(hosted, lineage.seal))

    async def run(self) -> None:
        """Take steps until the split is complete or abandoned on this node."""
        hosted = self.hosted
        while not hosted.dropped:
            seal = committed_seal(hosted.partition)
            if seal is None and self._current_plan() is None:
                return
            # Open the children even if the seal cannot be applied yet for lack of encryption keys. Children without a
            # quorum would keep other nodes from trimming their logs.
            if seal is not None:
                await self._children.open(hosted, seal)
            if hosted.allows(StorePurpose.COPY):
                await self._step(seal)
            if self._release.is_complete(hosted):
                return
            await self._wait()

    async def _step(self, seal: SealCommand | None) -> None:
        """Do what comes next: copy and endow, wait for the children's checkpoints, or shrink the store."""
        hosted, release = self.hosted, self._release
        children = [] if seal is None else self._children.hosted(hosted, seal)
        if (waiting := list(filter(self.will_endow, children))) or seal is None:
            if (refills := max((each.lifecycle.swaps for each in waiting), default=0) - 1) >= 2:
                await self._pause_after("a child keeps failing", REFILLS.delay(refills - 2))
            if all(map(self.will_endow, waiting)):
                await self._attempt(self._copy_halves())
            return
        are_durable = self._children.are_open(hosted, seal) and await release.secure(children)
        hosted.splitting.note_children(are_durable=are_durable)
        if not are_durable:
            await asyncio.sleep(RETRY_SECONDS)
        elif hosted.partition.lineage.released_at:
            await release.await_checkpoints([hosted])
        elif not hosted.partition.readers.needs_items:  # a backfill may still have to read them
            await self._attempt(release.shrink_store(hosted))

    async def _attempt(self, copying: Awaitable[None]) -> None:
        """Await a copy, which `run` repeats if it fails. Only a half-replaced store is raised, to stop the node."""
        try:
            await copying
        except HalfReplaced:
            raise
        except SourceReplaced:
            return
        except SourceDamaged as error:
            self.hosted.found_damage(error)
        except (OSError, StoreError, CorruptItem) as error:
            if not self._space.short:
                _log.warning("partition %d cannot be copied for its split: %s", self.hosted.partition_id, error)
            await self._pause_after(str(error), RETRY_SECONDS)
        except Exception as error:
            self.hosted.contain(ReplicaWork.SPLIT, error)
            await self._pause_after(f"unforeseen {type(error).__name__}", self.hosted.errors.pause_s(ReplicaWork.SPLIT))

    async def _pause_after(self, failure: str, seconds: float) -> None:
        self._failure = failure
        await asyncio.sleep(seconds)
        self._failure = ""

    def _current_plan(self) -> SplitPlan | None:
        """Update and return `plan`. A seal fixes it. Before that, a silent leader or a lack of space cancels it."""
        if (seal := self.hosted.partition.lineage.seal) is not None:
            self.plan = plan_of(seal, self.hosted.replica.replica)
        elif self._time.now() - self._asked_at > ABANDONED_SECONDS or self._space.short:
            self.plan = None
        return self.plan

    async def _copy_halves(self) -> None:
        if (plan := self._current_plan()) is None:
            return
        if not has_room(self._space, Cause.CHILD, self.hosted.store.space().live):
            raise StoreFull("the disk has no space for the halves")
        async with self._children.copy(self.hosted, plan) as copy:
            self._copy = copy
            try:
                await self._follow(plan, copy)
            finally:
                self._copy = self._ready = None

    async def _follow(self, plan: SplitPlan, copy: LiveCopy) -> None:
        """Complete the copy, and keep it until the seal is applied or the plan changes."""
        hosted = self.hosted
        while self._current_plan() == plan and not hosted.partition.lineage.released_at:
            copy.check()
            if (seal := hosted.partition.lineage.seal) is not None:
                await self._children.open(hosted, seal)
            if not copy.rows.complete:
                await copy.advance()
            elif seal is not None:
                await self._children.endow(hosted, seal, copy)
                return
            else:
                copy.rows.verify()
                self._ready = plan
                await self._wait()
        self.wake()

    async def _wait(self) -> None:
        await wait_at_most(self._woken, CHECK_SECONDS)
        self._woken.clear()
