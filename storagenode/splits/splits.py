"""Assembles a node's parts in splits: the leader's coordinator, and each replica's participant."""

from collections.abc import Callable

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.replicas.replacing.live_copy import LiveCopies
from trizone.storagenode.splits.children import Children
from trizone.storagenode.splits.coordinator import SplitCoordinator
from trizone.storagenode.splits.members import MemberCalls
from trizone.storagenode.splits.participant import Participant
from trizone.storagenode.splits.participants import Participants
from trizone.storagenode.splits.release import Release
from trizone.storagenode.splits.sealing import Sealing


class Splits:
    """The parts of one node that split partitions. `StorageNode` builds it.

    `registry` returns the node's replica registry. It is a function because the registry is built later: its replicas
    send their events to these parts. `beat_soon` sends an early heartbeat.
    """

    def __init__(
        self,
        parts: NodeParts,
        copies: LiveCopies,
        registry: Callable[[], Replicas],
        beat_soon: Callable[[], None],
    ) -> None:
        release = Release(parts, copies)

        def participant(hosted: HostedReplica) -> Participant:
            return Participant(hosted, Children(parts, registry(), copies), release, parts.space, parts.clock)

        self.participants = Participants(parts, participant)
        sealing = Sealing(parts.replicas, parts.clock, beat_soon)
        self.coordinator = SplitCoordinator(parts, MemberCalls(parts, self.participants), sealing)
