"""Assembles the parts that take snapshots and trim the log."""

from trizone.cluster.runtime.pace import Pace
from trizone.cluster.settings import DEFAULT_SNAPSHOT_BYTES_PER_SECOND
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.bases import CheckpointBases
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.snapshots.keeper import SnapshotKeeper
from trizone.storagenode.snapshots.slowest import SlowestReplicas
from trizone.storagenode.snapshots.trimmer import LogTrimmer


class Snapshots:
    """The snapshot parts of one node, which runs each function in `loops` as a task.

    They share one rate limit, `pace`. An idle node is limited only if the operator has chosen a rate.
    """

    def __init__(self, parts: NodeParts) -> None:
        self.trimmer = LogTrimmer(parts)
        rate = parts.settings.snapshot_bytes_per_second
        self.pace = Pace(
            rate,
            parts.clock,
            lambda: parts.level.slows(NodeJob.SNAPSHOTS),
            NodeJob.SNAPSHOTS.rate,
            is_urgent=self.trimmer.is_urgent,
            limits_idle=rate != DEFAULT_SNAPSHOT_BYTES_PER_SECOND,
        )
        bases = CheckpointBases(parts, self.trimmer)
        self.copier = SnapshotCopier(parts, self.pace, bases)
        self.slowest = SlowestReplicas(parts)
        self.keeper = SnapshotKeeper(parts, self.copier, self.trimmer, self.slowest)
        self.loops = [self.keeper.run, bases.run]
