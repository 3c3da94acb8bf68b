"""The life of one replica's store: its health, its replacement, and the state machine that runs over it.

`health` is `WHOLE` unless the store is damaged or being rebuilt. A *locked* replica stores committed entries without
applying them: it lacks its table's encryption keys, or an unforeseen error has *halted* it. Each transition derives the
replica's states anew, and `states.py` says what they allow.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Protocol
from weakref import WeakSet

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.replication.membership import Membership
from trizone.storagenode.core.store_errors import DAMAGE, StoreBroken, StoreError
from trizone.storagenode.replicas.apply_queue import ApplyQueue
from trizone.storagenode.replicas.context import ReplicaContext, ReplicaEvents
from trizone.storagenode.replicas.errors import ReplicaErrors
from trizone.storagenode.replicas.health import WHOLE, Damage, Event, Found, Reached, Rebuilt, ReplicaHealth, step
from trizone.storagenode.replicas.incidents import DECIDES_WRITES, ReplicaWork
from trizone.storagenode.replicas.proposals import Proposals
from trizone.storagenode.replicas.raft_driver import RaftDriver
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.state import StoreState
from trizone.storagenode.replicas.states import ReplicaState, core_states, health_states
from trizone.storagenode.state.locked import LockedMachine, committed_seal, halted_machine
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.writes.deduplication import IdReader
from trizone.storagenode.storage.custody import Held
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.snapshot_manifest import Manifest


class StoreOwner(Held, Protocol):
    """The part of `HostedReplica` that its lifecycle needs."""

    applying: ApplyQueue
    raft: RaftDriver
    proposals: Proposals

    def follow_lifecycle(self) -> None:
        """Take over the lifecycle's state machine and states."""

    def refuse_waiting(self) -> None:
        """Refuse the pending writes."""

    def touch(self) -> None:
        """Have the replica's state reported."""


class StoreLifecycle:
    """Every change of a replica's store, health or state machine is one of these transitions."""

    def __init__(self, hosted: Callable[[], StoreOwner], context: ReplicaContext, events: ReplicaEvents[Any]) -> None:
        self._hosted = hosted
        self._replica, self._store = hosted().replica, hosted().store
        self._queue, self._raft, self._proposals = hosted().applying, hosted().raft, hosted().proposals
        self._context = context
        self._events = events
        self.errors = ReplicaErrors(hosted().partition_id, context.clock, context.errors)
        self.machine = self._new_machine(None, None)
        self.health = WHOLE
        self.dropped = False
        self.has_failed_sync = False
        """Whether the store was closed after a failed sync. The node stops, and its next start rebuilds the store."""
        self.unverified_copies: WeakSet[object] = WeakSet()
        """Transfers that read the store's file, or have yet to verify it. Until then, no compaction may replace it."""
        self.store_state = StoreState()
        self.turn = asyncio.Lock()
        """Held for `replacing_store`."""
        self.swaps = 0  # how often the store has got another file
        self.own_states = self._derive_states()
        """The states that only these transitions change."""

    @property
    def locked(self) -> bool:
        """Whether the state machine stores entries without applying them."""
        return isinstance(self.machine, LockedMachine)

    @property
    def states(self) -> frozenset[ReplicaState]:
        """The states that the replica is in: those of its own transitions, and those of its Raft core."""
        if self.dropped:
            return self.own_states
        applied, is_fetching = self._store.applied().position, self.store_state.is_fetching
        return self.own_states | core_states(self._replica, self.health, applied, is_fetching=is_fetching)

    @property
    def awaits_verification(self) -> bool:
        """Whether this replica runs on a stand-in, and its own store or its whole log may yet prove intact."""
        has_whole_log = self._replica.first_position == 1 and self.health.trusts_own_files
        return self._store.is_stand_in and (Damage.CHECKPOINT not in self.health.faults or has_whole_log)

    def _derive_states(self) -> frozenset[ReplicaState]:
        states = health_states(self.health)
        if self.has_failed_sync:
            states.add(ReplicaState.CLOSED)
        if self.errors.halt is not None:
            states.add(ReplicaState.HALTED)
        if self.locked:
            states.add(ReplicaState.LOCKED)
        return frozenset({ReplicaState.DROPPED} if self.dropped else states)

    def _update_states(self) -> None:
        """Derive the states from the fields. Every transition that changes one of those calls this."""
        self.own_states = self._derive_states()
        self._hosted().follow_lifecycle()

    def lose_state(self) -> None:
        """Stop leading and applying until the store is replaced. The log supplies the queued entries again."""
        self._queue.clear()
        self._raft.perform(self._replica.snapshots.lose_state(self._context.clock.boottime()))

    def state_restored(self, parent: PartitionMachine | None = None, ids: IdReader | None = None) -> None:
        """Resume applying the log after a local rebuild of the store. The arguments are those of `PartitionMachine`."""
        self.state_replaced(parent, ids)
        self._raft.perform(self._replica.snapshots.restored(self._store.applied().position))

    def state_replaced(self, parent: PartitionMachine | None = None, ids: IdReader | None = None) -> None:
        """Start over with a new state machine, now that the store holds a peer's or a rebuilt state."""
        self._queue.clear()
        self.errors.store_replaced()
        self.change_health(Rebuilt(self._replica.epoch_at(self._replica.commit) or 0, self._replica.commit))
        self._replace_machine(parent, ids)

    def begin_fetching(self) -> None:
        """Begin to wait for a peer's file."""
        self.store_state = self.store_state.fetching(is_fetching=True)

    def end_fetching(self) -> None:
        """End that wait, with or without success."""
        self.store_state = self.store_state.fetching(is_fetching=False)

    @contextmanager
    def replacing_store(self, cause: Cause) -> Iterator[None]:
        """Mark the block as a replacement of the store that holds the node's lock."""
        self.store_state = self.store_state.begin(cause)
        try:
            yield
        finally:
            self.store_state = self.store_state.end()

    def record_snapshot(self, manifest: Manifest) -> None:
        """Record a peer's snapshot in the log. The replica has no state until that snapshot is swapped in."""
        self.store_state = self.store_state.record()
        self.lose_state()  # a leader steps down, since its new machine would not know the writes in flight
        membership = Membership.decode(manifest.membership)
        self._raft.perform(self._replica.snapshots.install(manifest.position, manifest.epoch, membership))

    def swap_store(self, cause: Cause, swap: Callable[[LmdbStore], None]) -> None:
        """Have `swap` give the store its new contents. If it raises, the replica is unchanged."""
        swapped = self.store_state.swap(cause)
        swap(self._store)
        self.store_state, self.swaps = swapped, self.swaps + 1

    def stand_aside(self, stand_in: LmdbStore) -> None:
        """Go on without a state, while the damaged store is verified. Afterwards `stand_in` has the old contents."""
        self.lose_state()
        self._store.take_over(stand_in)
        self.swaps += 1
        self.change_health(Found(Damage.STORE, ""))
        self._replace_machine(None)

    async def sync_failed(self, error: StoreError, executor: BlockingExecutor) -> None:
        """Give up the store's newest state, whose pages the kernel may have dropped, unless a drop explains the error.

        A store with a checkpoint is repaired. Any other is discarded, and StoreBroken stops the node, whose next start
        rebuilds it from the whole log or from a split's parent.
        """
        custody = self._context.custody
        if self.dropped:
            return
        if custody.survives_failed_sync(self._hosted()):
            self._events.damaged(self._hosted(), Damage.STORE, f"its store could not be made durable ({error})")
            return
        self.has_failed_sync = True
        self._update_states()
        self._store.close()
        discard = partial(custody.discard_unsynced, (self._hosted().partition_id, self._replica.replica), error)
        raise await executor.run(discard) from error

    def drop(self) -> None:
        """Enter the last state, in which nothing is allowed."""
        self.dropped = True
        self._update_states()
        self._context.health_file.note(self._replica.replica, WHOLE)  # removes its entry from the file

    def change_health(self, event: Event) -> None:
        """Take one step of the health's state machine."""
        self.set_health(step(self.health, event))

    def set_health(self, health: ReplicaHealth) -> None:
        """Save and report this health. A replay ends if the store has already reached its end."""
        applied = self._store.applied()
        health = step(health, Reached(applied.epoch, applied.position))
        if health != self.health and not self.dropped:
            self.health = health
            self._update_states()
            self._context.health_file.note(self._replica.replica, health)
            self._hosted().touch()

    def contain(self, work: ReplicaWork, error: Exception, position: int = 0) -> None:
        """Record an unforeseen error of some work, at the applied position by default. Raise it if the node must stop.

        An error in applying halts the replica. After one in deciding a write, the state machine is loaded anew.
        """
        was_halted = ReplicaState.HALTED in self.own_states
        self.errors.add(work, error, position or self._store.applied().position)
        if self.dropped:
            return
        if work is ReplicaWork.APPLYING and was_halted:
            self.lose_state()  # the store does not even take deferred entries, so the log keeps them
        elif work is ReplicaWork.APPLYING:
            self._replace_machine(None)
            self._hosted().refuse_waiting()
            self._events.apply_later(self._hosted(), soon=True)
        elif work in DECIDES_WRITES:
            self._reload_machine()
        self._hosted().touch()
        self._events.failed(self._hosted())

    def _reload_machine(self) -> None:
        """Discard the changes in flight. The replica is locked until the entries that it has proposed are applied."""
        self._proposals.propose_gathered()
        if not self.locked:
            self.machine.abandon()
            self._replace_machine(self.machine, locks=True)

    def lock_if_keyless(self) -> None:
        """Lock the replica if it lacks its encryption keys. Writes already proposed are answered when they commit."""
        if self._store.keys.missing and not self.locked:
            self._replace_machine(self.machine)

    def unlock(self) -> None:
        """Serve again. The keys are in memory, no entry is deferred, and a leader has applied its whole log."""
        self._replace_machine(self.machine)
        self._events.role_changed(self._hosted())
        self._proposals.propose_schema()

    def _new_machine(self, parent: PartitionMachine | None, ids: IdReader | None) -> PartitionMachine:
        """Return a state machine over the store. An unforeseen error in loading it halts the replica."""
        if self.errors.halt is None:
            try:
                return self._context.machine(self._store, parent, ids)
            except (StoreError, OSError, *DAMAGE):
                raise
            except Exception as error:
                if not self._store.is_proved:  # its rows may be anything until they have been verified
                    raise StoreBroken(f"a row cannot be read: {error!r}") from error
                self.errors.add(ReplicaWork.APPLYING, error, self._store.applied().position)
        return halted_machine(self._store)

    def _replace_machine(
        self, parent: PartitionMachine | None, ids: IdReader | None = None, *, locks: bool = False
    ) -> None:
        """Create a new state machine over the store, and notify those that depend on the old one."""
        self._hosted().touch()
        try:
            self.machine = LockedMachine(self._store, parent) if locks else self._new_machine(parent, ids)
        except DAMAGE as error:  # the old machine stays, and neither serves nor applies until the repair
            self._queue.paused = True
            self._update_states()
            self._events.damaged(self._hosted(), Damage.STORE, str(error))
            return
        self._update_states()
        if self.locked:
            self._events.locked(self._hosted())
        elif not (self._store.is_proved or self.health.hides_rows):
            self._events.damaged(self._hosted(), Damage.STORE, "its rows have yet to be verified")
        self._events.changed(self._hosted())
        self._queue.notify_watchers()
        if committed_seal(self.machine) is not None:
            self._events.sealed(self._hosted())
