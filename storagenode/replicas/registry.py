"""A node's replicas: recovered from disk at the start, then opened and dropped as the catalog orders.

Absence from the catalog never drops a replica. That takes an order that names the partition, replica and membership
version, and the store goes to the trash first. The lazy partitions of a single process are the one exception.

The start calls `recover` for each replica in the log, and catalog updates call `follow`. Terms used here:

- A *place* is the catalog's record of a replica on a node.
- A *lazy* partition, in a test cluster, has a single founder, which opens only at the first request.
- A split *seals* (closes) a *parent* partition, whose replicas then open its two *children* with `open_child`.
- A new store may *begin* in memory (`stores.begin`); `young` moves it to the disk later.

`_changing` has the partitions that are being opened or dropped. Further orders for them wait until `_changed`.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from trizone.cluster.catalog.topology import Partition, PartitionState, ReplicaPlace, Topology
from trizone.cluster.runtime.tasks import TurnLimit
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.replication.contact import NodeContact
from trizone.replication.effects import FIRST_EPOCH, HardState
from trizone.replication.lease import NEVER
from trizone.replication.log import LogSummary
from trizone.replication.membership import UNKNOWN, Membership
from trizone.replication.replica import Replica
from trizone.storagenode.core.log_errors import LogBroken, LogCorrupt
from trizone.storagenode.core.store_errors import DAMAGE, StoreBroken, StoreFull, is_out_of_space, is_system_call_error
from trizone.storagenode.log.node_log import RecoveredReplica
from trizone.storagenode.log.recovered import (
    founding_membership,
    log_summary,
)
from trizone.storagenode.replicas.context import ReplicaEvents
from trizone.storagenode.replicas.health import WHOLE, Damage, Found, Unchecked, after_restart, step
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.last_copies import LastCopies
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.orders import (
    InitialState,
    first_hard_state,
    founders,
    is_being_created,
    is_log_only,
    should_drop,
)
from trizone.storagenode.replicas.partners import inherit_doubt
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.replicas.young_stores import YoungStores
from trizone.storagenode.space.disk_space import RETRY_SECONDS
from trizone.storagenode.state.locked import committed_seal
from trizone.storagenode.storage.custody import base_position
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store
from trizone.storagenode.storage.store import StoreError

OPENS_PER_TURN = 32
"""A node that returns may open thousands of replicas. Heartbeats must pass between them."""
NO_PAGE_TABLE = "its store has no page table yet"

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class ChildLog:
    """The beginning of a child's log: it continues its parent's after the entry at `position`, of `epoch`."""

    partition: int
    replica: int
    position: int
    epoch: int
    hard_state: HardState
    membership: Membership


class Replicas:
    """Opens and drops the replicas in a node's directory."""

    def __init__(
        self,
        parts: NodeParts,
        events: ReplicaEvents[HostedReplica],
        before_drop: Callable[[], Awaitable[object]],
    ) -> None:
        """`before_drop` waits until the catalog, with its order to drop a replica, is saved on this node."""
        self._directory = parts.replicas
        self._parts = parts
        self._events = events
        self._node = parts.identity.node
        self._stores = parts.stores
        self._custody = parts.custody
        self._executor = parts.executor
        self._peers = parts.peers
        self._timing = parts.timing
        self._random = parts.random
        self._hosted, self._changing = parts.replicas.open, parts.replicas.changing
        self._topology = parts.topology
        self._before_drop = before_drop
        self._last_copies = LastCopies(parts, self.follow_again)
        self._opening = TurnLimit(OPENS_PER_TURN)
        self.young = YoungStores(parts.clock, parts.space)

    # --- from disk ---

    def recover(self, found: RecoveredReplica, topology: Topology) -> None:
        """Host a replica that was found in the log, in doubt about whether the disk has lost writes. Blocks."""
        summary = log_summary(found)
        membership = founding_membership(found)
        place = topology.partition(found.partition)
        log_only = any(each.is_log_only(found.replica) for each in [membership, *dict(summary.memberships).values()])
        log_only = log_only or is_log_only(place, found.replica)
        attester = self._parts.attester
        doubt, out = attester.roll_call.new_doubt(), attester.out.get(found.partition, frozenset())
        origin = InitialState(
            membership, found.hard_state, summary, is_new=False, log_only=log_only, doubt=doubt, out=out
        )
        if log_only:
            self._add(found.partition, found.replica, place, origin, memory_store())
        else:
            # It may be the child of a recent split: the catalog does not list it yet, or still lists its parent.
            is_young = place is None or topology.partition(place.parent) is not None
            self._recover_full(found, place, origin, is_young=is_young)

    def _recover_full(
        self, found: RecoveredReplica, place: Partition | None, origin: InitialState, *, is_young: bool
    ) -> None:
        """Host a full replica with its store. A stand-in or an empty store takes the place of a damaged one."""
        ids = found.partition, found.replica
        health = self._parts.health_file.saved.get(found.replica, WHOLE)
        is_in_doubt = Damage.STORE in health.faults or after_restart(health, None).is_worse_than_checkpoint
        if is_in_doubt and self._custody.is_kept(ids):
            self._custody.set_aside(ids, health.reason)
        while (hosted := self._add_if_readable(found, place, origin, store := self._custody.open(ids))) is None:
            if not store.is_proved:
                health = step(health, Unchecked(NO_PAGE_TABLE))
        is_lost = not store.applied().position
        if store.is_stand_in:
            reason = self._custody.suspects.pop(ids)
            health = health if health.is_only_unchecked else step(health, Found(Damage.STORE, reason))
            hosted.lifecycle.lose_state()
        elif hosted.replica.lacks_state and is_young and is_lost:
            _log.info("partition %d gets its first state from its parent or its leader", found.partition)
            health = WHOLE if health.trusts_own_files else health  # the store that had these faults is gone
        elif hosted.replica.lacks_state:
            _log.error(
                "partition %d has lost its state, and its log begins at %d: it waits for another replica's snapshot, "
                "or after a split for its parent",
                found.partition,
                origin.log.first_position,
            )
        log = hosted.replica.log
        hosted.lifecycle.set_health(after_restart(health, (log.last_epoch, log.last_position) if is_lost else None))

    def _add_if_readable(
        self, found: RecoveredReplica, place: Partition | None, origin: InitialState, store: LmdbStore
    ) -> HostedReplica | None:
        """Add the replica. If the store is not proved, or its machine meets damage, set it aside and return None."""
        try:
            if (applied := store.applied().position) > found.last_position:
                raise LogBroken(
                    f"the log ends at position {found.last_position} of partition {found.partition}, but position "
                    f"{applied} was applied, so that the end of the log is lost: {LogCorrupt.REMEDY}"
                )
            if not store.is_proved:
                raise StoreBroken(NO_PAGE_TABLE)
            return self._add(found.partition, found.replica, place, origin, store)
        except BaseException as error:
            store.close()
            if not isinstance(error, DAMAGE) or is_system_call_error(error) or not store.applied().position:
                raise
            self._custody.set_aside((found.partition, found.replica), error)
            return None

    def finish_drops(self, orders: Iterable[tuple[int, int]]) -> None:
        """Remove the files of each (partition, replica) whose drop a crash interrupted. Blocks."""
        for partition, replica in orders:
            if not self._directory.holds(partition, replica):
                self._custody.retire((partition, replica))

    # --- from the catalog ---

    def follow(self, partition: Partition, topology: Topology) -> None:
        """Open or drop this partition's replica as the catalog requires."""
        hosted = self._hosted.get(partition.id)
        if hosted is None and partition.is_lazy():
            return  # also after laziness has ended: a saved catalog may list lazy partitions that were deleted since
        if hosted is None and self._parts.lazy_partitions and partition.began_lazy():
            hosted = self.find_or_open(partition.id)
        place = self._place(partition)
        for member in partition.replicas if place is not None or hosted is not None else ():
            self._peers.meet(member.node)
        if hosted is not None:
            hosted.learn_range(partition.keys)
            hosted.learn(partition.table, {member.replica: member.node for member in partition.replicas})
            if (table := topology.table(partition.table)) is not None:
                hosted.want_schema(table)
        if partition.id in self._changing:
            return
        if hosted is not None and should_drop(hosted, partition, place) and self._last_copies.may_go(hosted, partition):
            self._changing[partition.id] = hosted.replica.replica
            self._parts.tasks.essential(self._drop(hosted))
        elif hosted is None and place is not None and self._is_to_open(partition, place):
            self._changing[partition.id] = place.replica
            self._parts.tasks.essential(self._open(partition, place))

    def is_unused(self, partition_id: int) -> bool:
        """Return whether this node is the only founder of the partition, and has never opened its replica."""
        partition = self._topology().partition(partition_id)
        if partition is None or partition.state is not PartitionState.ACTIVE or not partition.began_lazy():
            return False
        is_founder = (place := self._place(partition)) is not None and place.replica == partition.first_leader
        return is_founder and not self._stores.has_begun(partition_id, partition.first_leader)

    def find_or_open(self, partition_id: int) -> HostedReplica | None:
        """Return this node's replica. One that `is_unused` is opened, and serves at once."""
        if partition_id in self._hosted or partition_id in self._changing or not self.is_unused(partition_id):
            return self._hosted.get(partition_id)
        partition = self._topology().partitions[partition_id]
        place, table = self._place(partition), self._topology().tables[partition.table].table
        assert place is not None
        origin = self._log_opening(partition, place, founders(partition))
        hosted = self._add(
            partition_id, place.replica, partition, origin, self._stores.begin(partition_id, place.replica)
        )
        self.young.add(hosted)
        hosted.want_schema(table)
        hosted.raft.perform(hosted.replica.elections.lead_first_epoch(FIRST_EPOCH, self._parts.clock.boottime()))
        # These entries hold only the schema, and the flush that a write waits for includes them.
        hosted.raft.log_flushed(hosted.replica.last_position, FIRST_EPOCH)
        hosted.applying.flush()
        return hosted

    def drop_lazy(self, partition: int) -> None:
        """Drop the replica of a lazy partition that has left the catalog, if it was ever opened."""
        if (hosted := self._hosted.get(partition)) is not None and hosted.is_lazy and partition not in self._changing:
            self._changing[partition] = hosted.replica.replica
            self._parts.tasks.essential(self._drop(hosted))

    def follow_again(self, partitions: Iterable[int]) -> None:
        """As `follow`, with the newest records of these partitions."""
        for latest in filter(None, map(self._topology().partition, partitions)):
            self.follow(latest, self._topology())

    def _is_to_open(self, partition: Partition, place: ReplicaPlace) -> bool:
        """Return whether `follow` should open this replica.

        A child's founder is left to the parent's replica here, unless that replica will never open it.
        """
        if partition.state is PartitionState.DROPPED:
            return False
        if not partition.parent or place.replica not in partition.founders:
            return True
        if (parent := self._hosted.get(partition.parent)) is None:
            return partition.parent not in self._changing
        seal = committed_seal(parent.partition)
        return parent.replica.log_only or (seal is not None and seal.founder(parent.replica.replica) is None)

    def _place(self, partition: Partition) -> ReplicaPlace | None:
        """The replica that this node should hold: the newest, if there are several."""
        places = [place for place in partition.replicas if place.node == self._node]
        return max(places, key=lambda place: place.replica, default=None)

    def _changed(self, partition_id: int) -> None:
        """An open or drop has finished. Check the catalog again for newer orders."""
        del self._changing[partition_id]
        if (latest := self._topology().partition(partition_id)) is not None:
            self.follow_again((partition_id, *latest.children))

    async def open_child(self, child: ChildLog) -> None:
        """Open a child of a sealed replica, without a state. Does nothing if the disk is full or it is there."""
        partition, log = child.partition, self._parts.log
        if partition in self._hosted or partition in self._changing:
            return
        self._changing[partition] = child.replica
        try:
            store = await self._opened(partition, child.replica)
        except OSError, StoreError:  # the split tries again
            del self._changing[partition]
            raise
        if store is not None:
            log.open_partition(partition, child.replica)
            log.append_hard_state(partition, child.hard_state)
            log.restart_partition(partition, child.epoch, child.position)
            log.append_membership(partition, child.position, child.membership.encode())
            await self._flushed(store)
            summary = LogSummary(child.position, ((child.epoch, child.position),), child.position + 1)
            origin = InitialState(child.membership, child.hard_state, summary, is_new=True)
            hosted = self._add(partition, child.replica, self._topology().partition(partition), origin, store)
            self._peers.opened(hosted)
            self._events.role_changed(hosted)
        self._changed(partition)

    async def _flushed(self, store: LmdbStore | None) -> None:
        """Wait for the records of a new replica. If the node stops first, close its store."""
        try:
            await self._parts.flusher.flushed()
            await self._opening.take()
        except asyncio.CancelledError:
            if store is not None:
                store.close()
            raise

    async def _open(self, partition: Partition, place: ReplicaPlace) -> None:
        """Create a replica's store, log its first records durably, host it, and let it lead or campaign if it should.

        `store` stays None if it is to begin in memory, which happens only after the flush.
        """
        await self._opening.take()
        founds = place.replica in partition.founders and not partition.parent  # a child never begins empty
        store: LmdbStore | None = memory_store() if place.log_only else None
        is_small = founds or partition.began_lazy()
        if store is None and not (is_small and self._may_begin_in_memory(partition.id, place.replica)):
            store = await self._opened(partition.id, place.replica)
            if store is None:
                await asyncio.sleep(RETRY_SECONDS)
                self._changed(partition.id)  # tries again, unless the catalog has withdrawn the replica
                return
        origin = self._log_opening(partition, place, founders(partition) if founds else UNKNOWN)
        await self._flushed(store)  # or it could open as new after a crash, and lead or promise a second time
        topology = self._topology()  # changes of the table alone did not reach this replica while it opened
        opened = self._stores.begin(partition.id, place.replica) if store is None else store
        hosted = self._add(partition.id, place.replica, partition, origin, opened)
        if store is None:
            self.young.add(hosted)
        if (table := topology.table(partition.table)) is not None:
            hosted.want_schema(table)
        if founds and self._parts.identity.incarnation > 1 and not is_being_created(partition, topology):
            inherit_doubt(self._parts, hosted)
        self._peers.opened(hosted)
        # Founders that begin with a vote for a first leader (a nonzero epoch) skip the election, but only if nobody can
        # have led before: the table is still being created, and this node no longer waits for its peers to confirm
        # that its disk is no older copy (`admits`). `lead_first_epoch` does nothing on the other founders.
        if origin.hard_state.epoch and is_being_created(partition, topology) and self._peers.admits(hosted):
            hosted.raft.perform(hosted.replica.elections.lead_first_epoch(FIRST_EPOCH, self._parts.clock.boottime()))
        elif founds and partition.preferred_leader in (0, place.replica):
            hosted.raft.perform(hosted.replica.elections.start_election(self._parts.clock.boottime()))
        self._events.role_changed(hosted)
        self._changed(partition.id)

    def _log_opening(self, partition: Partition, place: ReplicaPlace, membership: Membership) -> InitialState:
        """Append a new replica's first records to the log, and return its initial state."""
        log, hard_state = self._parts.log, first_hard_state(partition, place)
        log.open_partition(partition.id, place.replica)
        if hard_state.epoch:  # before the membership, without which a replica does not campaign
            log.append_hard_state(partition.id, hard_state)
        if membership is not UNKNOWN:
            log.append_membership(partition.id, 0, membership.encode())
        return InitialState(membership, hard_state, LogSummary(), is_new=True, log_only=place.log_only)

    def _may_begin_in_memory(self, partition: int, replica: int) -> bool:
        """Return whether the disk has space, and no trace of an earlier store. `_opened` handles the other cases."""
        stores, parts = self._stores, self._parts
        parts.space.measure(log_is_short=parts.flusher.short_of_space)
        return not (parts.short_of_space or stores.has_begun(partition, replica) or stores.exists(partition, replica))

    def _create_store(self, partition: int, replica: int) -> LmdbStore:
        existed = self._stores.exists(partition, replica)
        try:
            return self._custody.open((partition, replica))
        except OSError, StoreFull:
            if not existed:
                self._custody.discard_new((partition, replica))
            raise

    async def _opened(self, partition: int, replica: int) -> LmdbStore | None:
        """The store of a new replica; None if there is no space for it. Raises LogBroken if it is an old one."""
        if self._stores.has_begun(partition, replica):
            raise _log_lost(partition, "its replica was opened before")
        try:
            store = await self._executor.run(partial(self._create_store, partition, replica))
        except (OSError, StoreFull) as error:
            if not is_out_of_space(error):
                raise
            self._parts.space.write_failed(error)
            return None
        if applied := store.applied().position:
            store.close()
            raise _log_lost(partition, f"position {applied} was applied")
        return store

    async def _drop(self, hosted: HostedReplica) -> None:
        # Persist the order first. Otherwise, after a crash, the older catalog would reopen the replica.
        await self._before_drop()
        await self._drop_unlisted_children(hosted)
        del self._hosted[hosted.partition_id]
        hosted.drop()
        self._parts.log.drop_partition(hosted.partition_id, hosted.replica.replica)
        durable = asyncio.Event()
        self._parts.flusher.after_flush(durable.set)
        try:
            # A full log waits for the very space that the files hold. After a crash the saved order repeats the drop.
            while not (durable.is_set() or self._parts.flusher.full):
                await wait_at_most(durable, RETRY_SECONDS)
        finally:  # a node that stops closes only the stores that it still lists
            hosted.store.close()
        ids = hosted.partition_id, hosted.replica.replica
        if self._stores.exists(*ids):
            await self._executor.run(partial(self._custody.retire, ids))
        else:  # it was only in memory, so nothing blocks
            self._custody.retire(ids)
        await durable.wait()
        self._forget(hosted)
        self._events.gone(hosted)
        self._changed(hosted.partition_id)

    def _forget(self, hosted: HostedReplica) -> None:
        """Remove what the node remembers of a dropped replica, and break its reference cycles.

        A node rarely collects old garbage, and never what it had at its start.
        """
        self._directory.forget(hosted.partition_id)
        self._parts.stale_reads.forget(hosted.store)
        hosted.replica.release_parts()

    async def _drop_unlisted_children(self, parent: HostedReplica) -> None:
        """Drop the children of a split if the table was deleted before auto-admin heard of it: no order names them."""
        record = self._topology().partition(parent.partition_id)
        if record is None or record.state is not PartitionState.DROPPED or record.children:
            return
        split = record.split if (seal := committed_seal(parent.partition)) is None else seal.split
        for partition in () if split is None else split.children:
            while partition in self._changing:  # noqa: ASYNC110  too rare for an event
                await asyncio.sleep(RETRY_SECONDS)
            if (child := self._hosted.get(partition)) is not None:
                self._changing[partition] = child.replica.replica
                await self._drop(child)

    def _add(
        self, partition_id: int, replica_id: int, partition: Partition | None, origin: InitialState, store: LmdbStore
    ) -> HostedReplica:
        """Host a replica. A damaged store that has applied nothing is replaced once, which blocks briefly."""
        host = partial(self._host, partition_id, replica_id, partition, origin)
        try:
            return host(store)
        except DAMAGE as damage:
            if is_system_call_error(damage) or store.applied().position:
                raise
            store.close()
            try:
                self._custody.set_aside((partition_id, replica_id), damage)
                return host(self._custody.open((partition_id, replica_id)))
            except (OSError, StoreFull) as error:  # the log has the replica, so only a restart can try again
                raise damage from error

    def _host(
        self, partition_id: int, replica_id: int, partition: Partition | None, origin: InitialState, store: LmdbStore
    ) -> HostedReplica:
        nodes = {} if partition is None else {member.replica: member.node for member in partition.replicas}
        nodes[replica_id] = self._node
        now = self._parts.clock.boottime()
        replica = Replica(
            replica=replica_id,
            membership=origin.membership,
            timing=self._timing,
            random=self._random,
            hard_state=origin.hard_state,
            log=origin.log,
            applied=store.applied().position,
            now=now,
            restarted_at=NEVER if origin.is_new else now,
            contact=NodeContact(partition_id, nodes, self._peers.leads, self._peers.follows, self._peers.meet),
            log_only=origin.log_only,
            doubt=origin.doubt,
            out=origin.out,
        )
        for member in replica.membership.members:
            nodes.setdefault(member.replica, member.node)
        table_id = 0 if partition is None else partition.table
        hosted = HostedReplica(
            self._parts, self._events, self._parts.cold_commits, partition_id, table_id, replica, store, nodes
        )
        if partition is not None:
            hosted.learn_range(partition.keys)
        self._hosted[partition_id] = hosted
        hosted.touch()
        self._events.watch(hosted)
        return hosted

    def sync(self) -> bool:
        """Give every store a checkpoint of its newest state, the largest first. Blocks. Raises StoreBroken.

        Return False if the next start must treat the stop as a crash, because it would find an older state.
        """
        is_clean = True
        for hosted in sorted(self._hosted.values(), key=lambda each: -each.store.applied().size):
            try:
                is_clean &= _save(hosted)
            except StoreError as error:
                hosted.store.close()
                raise self._custody.discard_unsynced((hosted.partition_id, hosted.replica.replica), error) from error
        return is_clean


def _save(hosted: HostedReplica) -> bool:
    """Make a store durable, and return whether a start may take it as it finds it. Raises StoreBroken."""
    store = hosted.store
    with suppress(StoreFull):  # the next start applies the log again
        store.persist()
    if (checkpoints := store.checkpoints) is None or not checkpoints.is_unsaved:
        return True
    if not hosted.allows(StorePurpose.CHECKPOINT):  # the next start verifies it at its checkpoint, if it has one
        return checkpoints.is_settled and base_position(store) > 0
    with suppress(StoreFull):
        if checkpoints.is_settled and not store.applied().position:  # an empty store needs no checkpoint
            store.sync()
        else:
            checkpoints.begin(store.applied())()
        return True
    return False


def _log_lost(partition: int, evidence: str) -> LogBroken:
    return LogBroken(
        f"the log holds nothing of partition {partition}, but {evidence}, so that the log is lost: {LogCorrupt.REMEDY}"
    )
