"""The lower layers of a node, on which the registry, transfers, splits and upkeep are built."""

from dataclasses import dataclass
from random import Random

from trizone.cluster.flush_counts import FlushCounts
from trizone.cluster.net.transport import Transport
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.migration.snapshot_folder import SnapshotFolder
from trizone.replication.timing import Timing
from trizone.storagenode.core.identity import Identity
from trizone.storagenode.core.load_level import LoadGauge
from trizone.storagenode.log.damaged_segments import DamagedSegments
from trizone.storagenode.log.reader import EntryReader
from trizone.storagenode.replicas.cold_commits import ColdCommits
from trizone.storagenode.replicas.context import ReplicaContext
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.hand_overs import HandOvers
from trizone.storagenode.replicas.peers import Peers
from trizone.storagenode.replicas.replacing.replacer import Replacer
from trizone.storagenode.storage.lmdb_stores import LmdbStores


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeParts(ReplicaContext):
    """The node's one bundle for the constructors of higher layers. Each keeps only the parts it needs."""

    identity: Identity
    copy: str  # names the last time at which its files were found to be copies; empty if they never were
    timing: Timing
    random: Random
    transport: Transport
    executor: BlockingExecutor
    level: LoadGauge  # tells jobs when to yield to clients
    stores: LmdbStores
    old_snapshots: SnapshotFolder
    reader: EntryReader
    counts: FlushCounts
    damaged_segments: DamagedSegments
    cold_commits: ColdCommits
    replicas: ReplicaDirectory
    peers: Peers
    hand_overs: HandOvers  # transfers leadership
    replacer: Replacer  # swaps a replica's store for a new one
