"""The lower layers of a node, on which the registry, snapshots, splits and upkeep are built."""

from collections.abc import Callable
from dataclasses import dataclass

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.net.transport import Transport
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.settings import StorageNodeSettings
from trizone.storagenode.core.identity import DowngradeGuard, Identity
from trizone.storagenode.core.load_level import LoadGauge
from trizone.storagenode.log.damaged_segments import DamagedSegments
from trizone.storagenode.log.node_log import NodeLog
from trizone.storagenode.log.reader import EntryReader
from trizone.storagenode.replicas.cold_commits import ColdCommits
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.hand_overs import HandOvers
from trizone.storagenode.replicas.node_keys import NodeKeys
from trizone.storagenode.replicas.peers import Peers
from trizone.storagenode.replicas.replacing.replacer import Replacer
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.space.plain_data import PlainData
from trizone.storagenode.storage.custody import Custody
from trizone.storagenode.storage.paging.fetcher import PageFetcher
from trizone.storagenode.storage.snapshot_folder import SnapshotFolder
from trizone.storagenode.storage.store import Stores


@dataclass(frozen=True, slots=True)
class NodeParts:
    """The bundle that `StorageNode` passes to the constructors of higher layers. Each keeps only the parts it needs."""

    settings: StorageNodeSettings
    identity: Identity
    copy: str  # names the last time at which its files were found to be copies; empty if they never were
    topology: Callable[[], Topology]  # returns the node's newest catalog of tables, partitions and nodes
    clock: Clock
    tasks: Tasks
    transport: Transport
    executor: BlockingExecutor
    pages: PageFetcher
    level: LoadGauge  # tells jobs when to yield to clients
    space: DiskSpace
    stores: Stores
    folder: SnapshotFolder
    custody: Custody  # decides whether a checkpoint or a store may go
    log: NodeLog
    reader: EntryReader
    flusher: Flusher
    damaged_segments: DamagedSegments
    cold_commits: ColdCommits
    replicas: ReplicaDirectory
    peers: Peers
    hand_overs: HandOvers  # transfers leadership
    keys: NodeKeys  # the tables' encryption keys
    plain: PlainData  # whether the disk may hold unencrypted items
    guard: DowngradeGuard  # keeps older releases away from data that they would destroy
    replacer: Replacer  # swaps a replica's store for a new one
