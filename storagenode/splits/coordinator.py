"""A leader's part in a split: choose the cut, wait for the members' copies, seal, and report when the parent may go.

1. Auto-admin puts an *order* to split into the partition's catalog record. It names the two child partitions, and may
   name the *cut*, the row key that divides them. If its cut is empty, the leader searches for one.
2. The leader polls the replicas until all that answer, and at least a majority, have copied their rows for the
   children.
3. It logs the *seal*, the entry that closes the parent. Once that is applied, `hosted.partition.split` is set.
4. Each replica *releases* (deletes) the parent's items. When nothing needs the parent any more, the leader reports it
   as `retirable`, and auto-admin drops it.

A row key begins with the hash of its partition key. So a cut that is longer than a hash divides an item collection.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from trizone.cluster.catalog.convert import split_to_wire
from trizone.cluster.catalog.recoveries import RepeatedSplit, force_order
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.key_range import Split
from trizone.cluster.wire.node_pb2 import SplitReport
from trizone.cluster.wire.replication_pb2 import SplitReply
from trizone.dynamo.keys import HASH_SIZE
from trizone.replication.quorum import is_majority
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.replicas.containment import retrying
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.splits.children import SplitPlan
from trizone.storagenode.splits.cuts import CutSearch
from trizone.storagenode.splits.members import MemberCalls
from trizone.storagenode.splits.sealing import Sealing
from trizone.storagenode.state.lineage import Founder, SealCommand, encode_seal

POLL_SECONDS: Final = 0.05
WAIT_SECONDS: Final = 0.5
"""The polling interval while a split is blocked, and after the seal."""
WAIT_SECONDS_MAX: Final = 5.0
"""The interval grows to this as a sealed partition ages. One with a stream stays for a day."""
SEARCH_PAUSE_SECONDS: Final = 0.002

OUTSIDE: Final = "The cut is not inside the partition's key range."
ONE_COLLECTION: Final = "An item collection cannot be divided in a table with local secondary indexes."
TOO_FEW_ITEMS: Final = "The partition holds part of one item collection, and fewer than two items."
MEMBERS_CHANGE: Final = "The partition's replicas are being moved."
NO_MAJORITY: Final = "Too few of the partition's replicas are available."


class SplitCoordinator:
    """Runs one task per leader whose partition has an order to split or is sealed."""

    def __init__(self, parts: NodeParts, members: MemberCalls, sealing: Sealing) -> None:
        self._members = members
        self._sealing = sealing
        self._topology = parts.topology
        self._clock = parts.clock
        self._tasks = parts.tasks
        self._retry_seconds = parts.settings.log_keep_seconds  # so long a parent's log answers retried writes
        self._running: set[HostedReplica] = set()

    def consider(self, hosted: HostedReplica) -> None:
        """Start the replica's task if it has work. Call this when its role, state or catalog record has changed."""
        if hosted not in self._running and self._has_work(hosted):
            self._running.add(hosted)
            self._tasks.essential(self._run(hosted))

    def _has_work(self, hosted: HostedReplica) -> bool:
        return hosted.replica.role == "leader" and (hosted.partition.split or self._order(hosted)) is not None

    def _order(self, hosted: HostedReplica) -> Split | None:
        record = self._topology().partition(hosted.partition_id)
        if record is not None and record.state is PartitionState.ACTIVE:
            return record.split
        repeated = self._repeated(hosted)
        return None if repeated is None else repeated.split

    def _repeated(self, hosted: HostedReplica) -> RepeatedSplit | None:
        """Return the split that a recovery wants this survivor to repeat."""
        order = force_order(self._topology(), hosted.partition_id)
        return order.repeats if order is not None and order.replica == hosted.replica.replica else None

    def _founders(self, hosted: HostedReplica, split: Split) -> tuple[Founder, ...]:
        """Return the children's first voters: each voter of the parent, with the ids of its two child replicas."""
        membership, repeated = hosted.replica.membership, self._repeated(hosted)
        ids = [repeated.replicas] if repeated else map(split.replica_ids, range(len(membership.voters)))
        return tuple(
            Founder(voter, hosted.node_of(voter), membership.is_log_only(voter), children)
            for voter, children in zip(membership.voters, ids, strict=True)
        )

    def _is_due(self, hosted: HostedReplica, order: Split) -> bool:
        """Return whether the order still stands, and the replica is an intact, serving leader that is not sealed."""
        return hosted.owns_keys and hosted.allows(StorePurpose.COPY) and self._order(hosted) == order

    async def _run(self, hosted: HostedReplica) -> None:
        await retrying(hosted, ReplicaWork.SPLIT, partial(self._take_steps, hosted))
        self._running.remove(hosted)

    async def _take_steps(self, hosted: HostedReplica) -> None:
        while self._has_work(hosted):
            if hosted.partition.split is not None:
                await self._retire(hosted)
            elif (order := self._order(hosted)) is not None and self._is_due(hosted, order):
                await self._carry_out(hosted, order)
            _report(hosted, None)
            await asyncio.sleep(POLL_SECONDS)

    # --- before the seal ---

    async def _carry_out(self, hosted: HostedReplica, order: Split) -> None:
        """Split at a valid cut. Without one, report the split as impossible for as long as the order stands."""
        assert hosted.partition.schema is not None
        divisible = not hosted.partition.schema.local_indexes
        cut = order.cut or await self._choose_cut(hosted, order, inside_collections=divisible)
        if cut is None:
            reason = TOO_FEW_ITEMS if divisible else ONE_COLLECTION
        elif not hosted.keys.can_cut(cut):
            reason = OUTSIDE
        elif len(cut) > HASH_SIZE and not divisible:
            reason = ONE_COLLECTION
        else:
            await self._prepare(hosted, order, replace(order, cut=cut))
            return
        while self._is_due(hosted, order):
            _report(hosted, SplitReport(split=split_to_wire(order), obstacle=reason, impossible=True))
            await asyncio.sleep(WAIT_SECONDS)

    async def _choose_cut(self, hosted: HostedReplica, order: Split, *, inside_collections: bool) -> bytes | None:
        """Return a cut near the middle of the data, or None if there is no cut, or the order is no longer due."""
        plan = self._members.local.plan(hosted)
        if plan is not None and plan.split.children == order.children:
            return plan.split.cut  # of the previous leader, so the members keep their copies
        hosted.applying.flush()
        search = CutSearch(hosted.store, hosted.keys, inside_collections=inside_collections)
        try:
            while True:
                await hosted.pages.fetch(hosted.store, search.expect_step)
                if not self._is_due(hosted, order):
                    break
                if search.step():
                    return search.cut
                await asyncio.sleep(SEARCH_PAUSE_SECONDS)
        except DAMAGE as error:
            hosted.found_damage(error)
        return None

    async def _prepare(self, hosted: HostedReplica, order: Split, split: Split) -> None:
        """Have the members copy their rows, report the progress, and seal when they are ready.

        `split` is `order` with its final cut. The first poll carries no plans, so that no member starts to copy before
        it is known that nothing blocks the split.
        """
        copying = False
        while self._is_due(hosted, order):
            founders = self._founders(hosted, split)
            plans = {each.replica: SplitPlan(split, hosted.keys, each.children) for each in founders if copying}
            replies = await self._members.poll(hosted, plans)
            if not self._is_due(hosted, order) or founders != self._founders(hosted, split):
                continue
            present = {voter: reply for voter, reply in replies.items() if reply.state != SplitReply.ABSENT}
            blocking_reason = self._blocking_reason(hosted, present)
            are_ready = all(reply.state == SplitReply.READY for reply in present.values())
            if are_ready and not blocking_reason and self._clock.may_stamp():  # the seal stores the wall time
                replica, wall_ms = hosted.replica, int(self._clock.wall() * 1000)
                seal = SealCommand(
                    split,
                    hosted.keys,
                    founders,
                    replica.replica,
                    hosted.proposals.next_position,
                    replica.epoch,
                    wall_ms,
                )
                await self._sealing.seal(hosted, seal)
                return
            done = min((reply.copied_bytes for reply in present.values()), default=0)
            total = max(done, hosted.store.space().live)
            _report(hosted, SplitReport(split=split_to_wire(split), done=done, total=total, obstacle=blocking_reason))
            copying = not blocking_reason
            await asyncio.sleep(POLL_SECONDS if copying else WAIT_SECONDS)

    def _blocking_reason(self, hosted: HostedReplica, present: Mapping[int, SplitReply]) -> str:
        """Return why the split must wait, as a sentence for the operator, or "" if nothing blocks it."""
        for voter, reply in present.items():
            if reply.state == SplitReply.BLOCKED:
                place = self._topology().nodes.get(hosted.node_of(voter))
                return f"Node {hosted.node_of(voter) if place is None else place.name} {reply.obstacle}."
        replica = hosted.replica
        if (
            replica.membership.learners
            or hosted.is_lazy  # it began with one replica, and its followers have yet to join
            or not replica.reconfiguration.may_change()
            or replica.replica not in replica.membership.voters
        ):
            return MEMBERS_CHANGE
        return "" if is_majority(replica.membership, present) else NO_MAJORITY

    # --- after the seal ---

    async def _retire(self, hosted: HostedReplica) -> None:
        """Poll until all members have released the children's rows, and report when nothing needs the partition."""
        began, released_by = self._clock.boottime(), None  # the membership in which all were seen to have released
        while hosted.replica.role == "leader" and (seal := hosted.partition.lineage.seal) is not None:
            if released_by != (membership := hosted.replica.membership):
                states = {reply.state for reply in (await self._members.poll(hosted, {})).values()}
                if states == {SplitReply.RELEASED}:
                    released_by = membership
                elif SplitReply.NEEDS_ENTRY in states and hosted.serving:
                    # A member of release 0.7.0 needs a new log position for its snapshot. The seal provides one again.
                    hosted.propose(encode_seal(seal))
            age = self._clock.boottime() - began
            # `drained`: no index, stream, other region or archive needs the parent's changes any more.
            unused = age >= self._retry_seconds and hosted.partition.readers.drained
            _report(hosted, SplitReport(retirable=unused and released_by == membership and hosted.serving))
            await asyncio.sleep(min(WAIT_SECONDS + age / 50, WAIT_SECONDS_MAX))


def _report(hosted: HostedReplica, report: SplitReport | None) -> None:
    """Set what the next periodic report to auto-admin says about the split. None clears it."""
    if hosted.splitting.set_report(report):
        hosted.touch()
