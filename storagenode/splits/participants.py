"""The replicas of a node that take part in a split, and the node's answers to their leaders.

The leader polls each replica with Peer/Split calls. A call with a cut starts a `Participant`, which copies the
replica's rows for the children. Later the leader seals the parent, and the participant *endows* the children: the
copies become their stores.
"""

from collections.abc import Callable
from typing import Final

from trizone.cluster.key_range import KeyRange, Split
from trizone.cluster.wire.replication_pb2 import SplitReply, SplitRequest
from trizone.storagenode.replicas.containment import retrying
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.splits.children import SplitPlan
from trizone.storagenode.splits.participant import COPIES, Participant

METHOD: Final = "Peer/Split"


class Participants:
    """Runs one `Participant` per splitting replica."""

    def __init__(self, parts: NodeParts, create: Callable[[HostedReplica], Participant]) -> None:
        self._identity = parts.identity
        self._replicas = parts.replicas
        self._space = parts.space
        self._tasks = parts.tasks
        self._create = create
        self._running: dict[HostedReplica, Participant] = {}

    def of(self, hosted: HostedReplica) -> Participant:
        """Return the replica's participant, and start one if none is running."""
        if hosted not in self._running:
            self._running[hosted] = self._create(hosted)
            self._tasks.essential(self._run(self._running[hosted]))
        return self._running[hosted]

    async def _run(self, participant: Participant) -> None:
        try:
            await retrying(participant.hosted, ReplicaWork.SPLIT, participant.run)
        finally:
            del self._running[participant.hosted]

    def plan(self, hosted: HostedReplica) -> SplitPlan | None:
        """The split that this replica prepares."""
        return self._running[hosted].plan if hosted in self._running else None

    def expects(self, partition: int) -> bool:
        """Whether this child is about to open here."""
        plans = [each.plan for each in self._running.values() if not each.hosted.splitting.children_durable]
        return any(plan is not None and partition in plan.split.children for plan in plans)

    def is_passing_rows(self, hosted: HostedReplica) -> bool:
        """Whether this is a child that gets its state from its parent on this node, or a parent that a child needs."""
        if hosted in self._running and self._running[hosted].is_needed_by_children:
            return True
        is_fetching = hosted.lifecycle.store_state.is_fetching  # a child's download that has begun goes on
        return not is_fetching and self.will_endow(hosted)

    def will_endow(self, child: HostedReplica) -> bool:
        """Whether this is a child that is about to get its state from its parent on this node."""
        return any(each.will_endow(child) for each in self._running.values())

    async def serve(self, message: bytes) -> bytes:
        """Answer a leader's Peer/Split call."""
        return self.answer(SplitRequest.FromString(message)).SerializeToString()

    def answer(self, request: SplitRequest) -> SplitReply:
        """Prepare the split if the request has a cut and the disk has space, and report the replica's progress."""
        hosted = self._replicas.get(request.partition)
        meant = (request.cluster_id, request.to_node) == (self._identity.cluster_id, self._identity.node)
        if (
            not meant
            or hosted is None
            or hosted.replica.replica != request.replica
            or not hosted.allows(StorePurpose.COPY)
        ):
            return SplitReply(state=SplitReply.ABSENT)
        if hosted.partition.split is not None:  # already sealed
            return self.of(hosted).status()
        if blocking_reason := self._lack_of_space(hosted):
            return SplitReply(state=SplitReply.BLOCKED, obstacle=blocking_reason)
        keys = KeyRange(request.low, request.high)
        if not keys.can_cut(request.cut):  # such as a poll without a cut, which only looks for obstacles
            return SplitReply(state=SplitReply.IDLE)
        participant = self.of(hosted)
        split = Split(request.cut, request.left, request.right)
        participant.prepare(SplitPlan(split, keys, (request.left_replica, request.right_replica)))
        return participant.status()

    def _lack_of_space(self, hosted: HostedReplica) -> str:
        """Return why the disk has no room for this split beside the node's other ones, or "" if it has.

        A split writes the partition `COPIES` times: for the children's stores, and for the pages that they pin.
        """
        needed = sum(each.bytes_to_write for each in self._running.values())
        if hosted not in self._running:
            needed += COPIES * hosted.store.space().live
        if self._space.request(needed, keep_reserve=True) and not self._space.short:
            return ""
        return f"lacks disk space: splitting needs {-(-needed // 2**20):,} MiB free beyond disk_reserve_bytes"
