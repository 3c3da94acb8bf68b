"""Takes the checkpoints of a node's stores, as `storage.checkpoints.schedule` decides.

A checkpoint *pins* its pages, so the file grows while it is written. Near the bound of that growth, the replica's
writes are slowed until the next one is durable (`replicas/pins.py`). A store is *unsaved* if no checkpoint has its
latest writes.

One loop watches the stores. Another takes checkpoints, one at a time, so a slow sync does not hold up the first.
Between checkpoints, it writes back the pages of bulk loads and of large stores (`replicas/small_commits.py`), so that
they do not reach the disk all at once.
"""

import asyncio
from collections.abc import Awaitable
from dataclasses import dataclass
from itertools import cycle
from math import inf
from typing import Final

from trizone.storagenode.core.store_errors import StoreBroken, StoreFull
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.pins import PinBound
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.checkpoints.schedule import Schedule, Unsaved

CHECK_INTERVAL_S: Final = 0.2
ENTRIES_PER_CHECK: Final = 16
"""A replica that has applied fewer since it was last examined waits for a sweep."""
SWEEP_CHECKS: Final = 5
SWEPT_PER_CHECK: Final = 100
"""One check in `SWEEP_CHECKS` examines all replicas, or fewer checks if they would average more replicas than this."""
PAUSE_S: Final = 0.02
"""Between two checkpoints, so that thousands of them leave the disk to the log."""
RETRY_INTERVAL_S: Final = 5.0
BOUND_POLL_INTERVAL_S: Final = 0.01


@dataclass(slots=True)
class _Seen:
    """When a replica last changed."""

    position: int
    applied_at: float
    unsaved_since: float | None = None  # when it was first seen unsaved after the last checkpoint
    not_before: float = 0.0  # the time of the next attempt, after a failure
    logged_bytes: int = 0  # what the replica had logged when its last checkpoint began


class Checkpointing:
    """The node runs `run_checks` and `run_syncs`. Both raise StoreBroken if a store cannot be synced."""

    def __init__(self, parts: NodeParts, schedule: Schedule) -> None:
        self._parts = parts
        self._schedule = schedule
        self._touched = parts.replicas.watchlist(lambda _: False)  # lists the replicas with events since its last call
        self._seen: dict[int, _Seen] = parts.replicas.notes()
        self._due: dict[int, float] = parts.replicas.notes()  # by partition: its urgency
        self._unsent: dict[int, None] = parts.replicas.notes()  # the partitions whose stores await a write-back
        self._bounded: set[HostedReplica] = set()
        self._wanted = asyncio.Event()
        self.taken = 0
        self.last_taken_at: float | None = None
        parts.small_commits.on_unsent = self._queue_write_back

    def logged_since(self, partition: int) -> int:
        """Return the bytes that the partition has logged since its last checkpoint, or since the node started."""
        seen = self._seen.get(partition)
        return self._parts.log.appended_bytes(partition) - (0 if seen is None else seen.logged_bytes)

    async def run_checks(self) -> None:
        """Find the stores whose checkpoints are due, until cancelled."""
        checks = 0
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            examined = list(filter(self._is_busy, self._touched()))
            if (checks := checks + 1) >= max(SWEEP_CHECKS, len(self._parts.replicas.open) // SWEPT_PER_CHECK):
                checks, examined = 0, list(self._parts.replicas)
            for hosted in examined:
                if _is_unsaved(hosted) and (checkpoints := hosted.store.checkpoints) is not None:
                    with containing(hosted, ReplicaWork.CHECKPOINT):
                        self._check(hosted, checkpoints)

    def _is_busy(self, hosted: HostedReplica) -> bool:
        if (checkpoints := hosted.store.checkpoints) is not None and (checkpoints.has_loaded or checkpoints.is_wanted):
            return True
        seen = self._seen.get(hosted.partition_id)
        return seen is None or hosted.store.applied().position - seen.position >= ENTRIES_PER_CHECK

    def _check(self, hosted: HostedReplica, checkpoints: Checkpoints) -> None:
        """Note an unsaved store's progress, and queue its checkpoint if that is due."""
        now, position = self._parts.clock.boottime(), hosted.store.applied().position
        seen = self._seen.setdefault(hosted.partition_id, _Seen(position, now))
        if seen.position != position:
            seen.position, seen.applied_at = position, now
        if seen.unsaved_since is None:
            seen.unsaved_since = now
        if now >= seen.not_before and hosted.allows(StorePurpose.CHECKPOINT):
            self._decide(hosted, checkpoints, now - seen.unsaved_since, now - seen.applied_at)

    def _bound(self, hosted: HostedReplica, checkpoints: Checkpoints, limit_bytes: int, pinned_bytes: int) -> None:
        """Slow the replica's writes while its checkpoint pins nearly so much, and have the next one taken first."""
        if hosted not in self._bounded and not self._is_failing(hosted, checkpoints):
            bound = PinBound(self._parts, hosted, limit_bytes, is_gradual=False)
            bound.check(pinned_bytes)
            if bound.hurries:
                self._bounded.add(hosted)
                self._parts.tasks.essential(self._advance(hosted, checkpoints, bound))

    async def _advance(self, hosted: HostedReplica, checkpoints: Checkpoints, bound: PinBound) -> None:
        """Ask for checkpoints until the pin is far from its bound, or they fail."""
        try:
            while bound.hurries and checkpoints is hosted.store.checkpoints:
                if bound.holds:
                    hosted.applying.flush()  # these entries are answered, so a read would apply them
                is_stuck = not hosted.allows(StorePurpose.CHECKPOINT) or self._is_failing(hosted, checkpoints)
                if checkpoints.is_current or is_stuck:
                    break
                self._queue(hosted, inf)
                bound.check(checkpoints.pinned_bytes())
                await asyncio.sleep(BOUND_POLL_INTERVAL_S)
        except (StoreBroken, StoreFull) as error:
            self._cannot_read(hosted, error)
        finally:
            bound.close()
            checkpoints.delays_resize = False  # the next write resizes the map, or asks again
            self._bounded.remove(hosted)

    def _is_failing(self, hosted: HostedReplica, checkpoints: Checkpoints) -> bool:
        """Return whether the last attempt has failed, so that waiting for the next would stall the partition."""
        is_pausing = self._parts.clock.boottime() < self._seen[hosted.partition_id].not_before
        return is_pausing or checkpoints.has_failed or hosted.errors.is_failing(ReplicaWork.CHECKPOINT)

    def _queue(self, hosted: HostedReplica, urgency: float) -> None:
        self._due[hosted.partition_id] = urgency
        self._wanted.set()

    def _decide(self, hosted: HostedReplica, checkpoints: Checkpoints, age_s: float, idle_s: float) -> None:
        """Queue a checkpoint or a write-back for `run_syncs` if one is due, and bound the pin."""
        try:
            live, pinned = hosted.store.space().live, checkpoints.pinned_bytes()
        except (StoreBroken, StoreFull) as error:
            self._cannot_read(hosted, error)
            return
        # Deletes must not grow the file of a table that fills the disk, by the pages that a checkpoint pins.
        is_short = self._parts.space.short or hosted.table_id in self._parts.peers.blamed.own
        is_wanted = checkpoints.is_wanted or checkpoints.delays_resize or not checkpoints.is_settled
        if not checkpoints.base_position:  # a start would rebuild it, which takes time and space
            is_wanted |= is_short or hosted.store.is_large
        urgency = self._schedule.urgency(Unsaved(live, pinned, age_s, idle_s, is_wanted), short_of_space=is_short)
        if urgency is not None and checkpoints.may_begin:
            self._queue(hosted, urgency)
        self._bound(hosted, checkpoints, self._schedule.limit_bytes(live), pinned)
        if checkpoints.has_loaded:
            self._queue_write_back(hosted.partition_id)

    def _queue_write_back(self, partition: int) -> None:
        self._unsent[partition] = None
        self._wanted.set()

    async def run_syncs(self) -> None:
        """Take the checkpoints that are due, and write pages back, until cancelled.

        The most overdue store and the one that has waited longest take turns. A busy one is overdue again at once.
        """
        by_urgency = cycle((True, False))
        while True:
            await self._wanted.wait()
            self._wanted.clear()
            await self._write_back()
            while self._due:
                partition = max(self._due, key=self._due.__getitem__) if next(by_urgency) else next(iter(self._due))
                del self._due[partition]
                if (hosted := self._parts.replicas.get(partition)) is not None:
                    with containing(hosted, ReplicaWork.CHECKPOINT):
                        await self._take(hosted)
                    await asyncio.sleep(PAUSE_S)
                await self._write_back()

    async def _write_back(self) -> None:
        """Send the unsynced pages of the stores that await that to the disk, one store after another."""
        for partition in list(self._unsent):
            self._unsent.pop(partition, None)
            hosted = self._parts.replicas.get(partition)
            if hosted is None or partition not in self._seen or (checkpoints := hosted.store.checkpoints) is None:
                continue
            if not self._is_failing(hosted, checkpoints):
                with containing(hosted, ReplicaWork.CHECKPOINT):
                    await self._write_back_store(hosted, checkpoints)

    async def _write_back_store(self, hosted: HostedReplica, checkpoints: Checkpoints) -> None:
        parts, began_at = self._parts, self._parts.clock.boottime()
        if checkpoints.has_loaded:
            await self._await(hosted, parts.executor.run(checkpoints.write_back_load))
        elif checkpoints.pins_old_state and parts.small_commits.are_allowed(began_at):
            await self._await(hosted, parts.executor.run(checkpoints.write_back_commits))
            parts.small_commits.note_write_back(began_at, parts.clock.boottime())

    async def _take(self, hosted: HostedReplica) -> None:
        checkpoints = hosted.store.checkpoints
        if checkpoints is None or not checkpoints.is_unsaved or not hosted.allows(StorePurpose.CHECKPOINT):
            return
        if not checkpoints.may_begin:  # a later check finds it due again
            return
        try:
            finish = checkpoints.begin(hosted.store.applied())
        except (StoreBroken, StoreFull) as error:
            self._cannot_read(hosted, error)
            return
        seen, taken = self._seen[hosted.partition_id], checkpoints.taken
        seen.unsaved_since, logged_bytes = None, self._parts.log.appended_bytes(hosted.partition_id)
        with checkpoints.suspended():
            await self._await(hosted, self._parts.executor.run(finish))
        if checkpoints.taken > taken:
            self.taken, self.last_taken_at, seen.logged_bytes = (
                self.taken + 1,
                self._parts.clock.boottime(),
                logged_bytes,
            )
        if checkpoints.delays_resize and not hosted.dropped:
            # Only a current checkpoint lets the map grow. Few pages are unsynced now, so the wait is short.
            self._bound(hosted, checkpoints, 0, 0)

    def _cannot_read(self, hosted: HostedReplica, error: Exception) -> None:
        if isinstance(error, StoreFull):
            self._retry_later(hosted)
        else:
            hosted.found_damage(error)

    def _retry_later(self, hosted: HostedReplica) -> None:
        self._seen[hosted.partition_id].not_before = self._parts.clock.boottime() + RETRY_INTERVAL_S

    async def _await(self, hosted: HostedReplica, work: Awaitable[None]) -> None:
        """Await work that syncs. If that fails, the store is repaired, or the node stops.

        An error in a generation that was replaced meanwhile does not count, since its checkpoint was durable before.
        """
        checkpoints = hosted.store.checkpoints
        try:
            await work
        except StoreFull:
            if not hosted.dropped:
                self._retry_later(hosted)
        except StoreBroken as error:
            if checkpoints is hosted.store.checkpoints:
                await hosted.lifecycle.sync_failed(error, self._parts.executor)
                if hosted.allows(
                    StorePurpose.CHECKPOINT
                ):  # it was damaged before, so it stays until a peer's copy comes
                    self._retry_later(hosted)


def _is_unsaved(hosted: HostedReplica) -> bool:
    """Return whether the store should take a checkpoint some time. One that has applied nothing has nothing to save."""
    checkpoints = hosted.store.checkpoints
    if checkpoints is None or not checkpoints.is_unsaved or hosted.dropped:
        return False
    return hosted.store.applied().position > 0 or not checkpoints.is_settled
