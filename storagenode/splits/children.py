"""Opens the children of a sealed replica, and gives them their first state.

A split ends the *parent* partition with a *seal*, a log entry that names two *children*: the left one is *side* 0, and
the right one side 1. Each voter of the parent is a *founder*, which opens a replica of both children on its own node.
`founder.children` holds their replica ids, and `split.children` their partition ids.

A child's log continues the parent's after the seal, in the next *epoch* (Raft term). All founders begin with a vote for
the child on the sealing leader's node, so that one leads without an election.

`participant.py` calls `copy` to copy the parent's rows, `open` once the seal is committed, and then `endow`, which
makes the copied halves the children's stores.
"""

import asyncio
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Final, NamedTuple

from trizone.cluster.catalog.recoveries import is_being_recovered
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.key_range import KeyRange, Split
from trizone.replication.effects import HardState
from trizone.replication.membership import Member, Membership
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.orders import FIRST_VERSION
from trizone.storagenode.replicas.registry import ChildLog, Replicas
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.live_copy import Destination, LiveCopies, LiveCopy
from trizone.storagenode.replicas.replacing.replacer import HalfReplaced, Replacement
from trizone.storagenode.state.lineage import Birth, SealCommand, birth_batch
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.custody import base_position
from trizone.storagenode.storage.swap import Staged

INHERITED: Final = frozenset(layout.VERSIONS) - {layout.CHANGE}
"""The kinds of rows that children inherit."""


class SplitPlan(NamedTuple):
    """What one node copies: the halves of `keys`, for the children's `replicas` on it."""

    split: Split
    keys: KeyRange
    replicas: tuple[int, int]


def plan_of(seal: SealCommand, replica: int) -> SplitPlan | None:
    """The plan of this replica of a sealed partition. None if it did not vote at the time of the seal."""
    founder = seal.founder(replica)
    return None if founder is None else SplitPlan(seal.split, seal.keys, founder.children)


def awaits_first_state(child: HostedReplica, seal: SealCommand) -> bool:
    """Return whether the state at the seal would continue the child's log, and it has no other to go on from.

    That includes a child that is damaged before its first checkpoint, since no verification can repair it.
    """
    replica, store = child.replica, child.store
    if replica.first_position - 1 != seal.position:
        return False
    if child.health.is_damaged:
        return child.health.trusts_own_files and not (replica.log_only or store.is_stand_in or base_position(store))
    return replica.lacks_state and replica.wanted_snapshot == seal.position


class Children:
    """Acts on the children of any sealed replica of a node."""

    def __init__(self, parts: NodeParts, registry: Replicas, copies: LiveCopies) -> None:
        self._replicas = parts.replicas
        self._registry = registry
        self._replacer = parts.replacer
        self._copies = copies
        self._topology = parts.topology
        self._clock = parts.clock

    def copy(self, parent: HostedReplica, plan: SplitPlan) -> AbstractAsyncContextManager[LiveCopy]:
        """Return a context that copies both halves of the parent's rows, and keeps up with its writes."""
        halves = zip(plan.split.children, plan.replicas, plan.keys.cut(plan.split.cut), strict=True)
        return self._copies.open(parent, [Destination(*half) for half in halves], INHERITED)

    def hosted(self, parent: HostedReplica, seal: SealCommand) -> list[HostedReplica]:
        """The open replicas that descend from this replica."""
        founder = seal.founder(parent.replica.replica)
        found = filter(None, map(self._replicas.get, seal.split.children))
        return [child for child in found if founder is not None and child.replica.replica in founder.children]

    def unopened(self, parent: HostedReplica, seal: SealCommand) -> list[ChildLog]:
        """The children that this replica has yet to open."""
        founder, leader = seal.founder(parent.replica.replica), seal.founder(seal.leader)
        if founder is None or leader is None:
            return []
        return [
            ChildLog(
                child,
                founder.children[side],
                seal.position,
                seal.epoch,
                HardState(seal.epoch + 1, leader.children[side]),
                _membership(seal, side),
            )
            for side, child in enumerate(seal.split.children)
            if self._replicas.get(child) is None and self._is_wanted(parent, child, founder.children[side])
        ]

    def are_open(self, parent: HostedReplica, seal: SealCommand) -> bool:
        """Return whether no more children will open. During a recovery, the catalog may yet want others."""
        replica = parent.replica
        is_undecided = is_being_recovered(
            self._topology(), parent.partition_id, replica.voters, replica.membership.version
        )
        return not (is_undecided or self.unopened(parent, seal))

    def _is_wanted(self, parent: HostedReplica, child: int, replica: int) -> bool:
        """Return whether the catalog still wants this replica of a child, or does not know of the seal yet.

        A dropped replica has forgotten its votes and must never open again. The node saves its catalog before each
        drop, so this check holds after a restart too.
        """
        topology = self._topology()
        if (record := topology.partition(child)) is not None:
            return record.state is not PartitionState.DROPPED and record.replica(replica) is not None
        record = topology.partition(parent.partition_id)
        return record is None or record.state is PartitionState.ACTIVE

    async def open(self, parent: HostedReplica, seal: SealCommand) -> None:
        """Open the missing children without a state. They vote and log from then on."""
        await asyncio.gather(*map(self._registry.open_child, self.unopened(parent, seal)))
        for child in self.hosted(parent, seal):
            if not child.table_id:  # the catalog does not list it yet
                child.learn(parent.table_id, {})
                if parent.proposals.wanted_schema is not None:
                    child.want_schema(parent.proposals.wanted_schema)
        if seal.founder(parent.replica.replica) is None:
            # This replica is no founder, so the registry must open any child that the catalog places on this node.
            self._registry.follow_again(seal.split.children)

    async def endow(self, parent: HostedReplica, seal: SealCommand, copy: LiveCopy) -> None:
        """Make the halves of a complete copy the states of the children that await one. Raises StoreError."""
        copy.check()
        assert copy.rows.complete, "children would lack rows"
        assert parent.partition.applied.position >= seal.position, "children would lack writes from before the seal"
        assert not parent.partition.lineage.released_at, "the parent no longer has the children's rows"
        copy.rows.verify()
        copy.detach()
        # Side by side, so that the second child does not wait for the clean-up of the first.
        both = [self._endow(parent, seal, copy, child) for child in self.hosted(parent, seal)]
        for error in filter(None, await asyncio.gather(*both)):
            raise error

    async def _endow(
        self, parent: HostedReplica, seal: SealCommand, copy: LiveCopy, child: HostedReplica
    ) -> Exception | None:
        """Give one child its half. An error is returned, since the copy must stay until the other child is done."""
        side = seal.split.children.index(child.partition_id)
        birth = Birth(parent.partition_id, seal.position, seal.wall_ms, seal.keys.cut(seal.split.cut)[side])

        async def build() -> Staged:
            batch = birth_batch(copy.staged[side].store, birth, seal.epoch, parent.partition.applied.stamp)
            return copy.finish(batch, side)

        def lead() -> None:
            # Leadership ends with the process, so no earlier run can have led the child's first epoch.
            if parent.replica.role == "leader" and parent.replica.epoch == seal.epoch:
                child.raft.perform(child.replica.elections.lead_first_epoch(seal.epoch + 1, self._clock.boottime()))

        is_wanted = partial(awaits_first_state, child, seal)
        try:
            await self._replacer.replace(
                child, Replacement(Cause.CHILD, build, is_wanted, parent=parent.partition, on_resumed=lead)
            )
        except HalfReplaced:
            raise
        except Exception as error:
            return error
        return None


def _membership(seal: SealCommand, side: int) -> Membership:
    members = tuple(Member(each.children[side], each.node, each.log_only) for each in seal.founders)
    return Membership(tuple(member.replica for member in members), FIRST_VERSION, members)
