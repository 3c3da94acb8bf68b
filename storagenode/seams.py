"""What a storage node is given of its machine, so that the simulation and `trizone.Cluster` can replace it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from trizone.cluster.encryption.folder_encryption import FolderEncryption
from trizone.cluster.encryption.key_ring import KeyRing
from trizone.cluster.net.transport import Transport
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.cpu import CpuUse
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.wire.common_pb2 import ExpiringCertificate
from trizone.replication.roll_call import WAIT_SECONDS
from trizone.storagenode.replicas.error_log import tell_tests
from trizone.storagenode.storage.checkpoints.schedule import Schedule
from trizone.storagenode.storage.lmdb_stores import LmdbStores


@dataclass(frozen=True)
class Seams:
    """The node's injected dependencies. `log_executor` has one thread for the log, or none in an ephemeral node."""

    clock: Clock
    disk: Disk
    stores: LmdbStores
    transport: Transport
    random: RandomSource
    log_executor: BlockingExecutor
    executor: BlockingExecutor
    cpu: Callable[[], CpuUse] = CpuUse
    """Returns the CPU use, for reports to auto-admin and for batching. The default measures nothing."""
    ring: KeyRing | None = None
    """Fetches and caches the tables' encryption keys. None without a key service."""
    search_executor: BlockingExecutor | None = None
    """Runs vector searches. With None, they use `executor`, as all other blocking work does."""
    search_threads: int = 1
    counts_executor: BlockingExecutor | None = None
    """Syncs the file that counts the log's flushes, by which a node detects that its disk has lost writes.

    Votes wait for it, so it must not share a thread with long work. With None, `executor` is used.
    """
    checkpoints: Schedule = field(default_factory=Schedule)
    """Decides when a store saves a state to which it can return after a power cut."""
    on_error: Callable[[Exception], None] = tell_tests
    """Hears of each unforeseen error that the node has kept to one replica."""
    room_executor: BlockingExecutor | None = None
    """Makes room for a full store. Clients wait for that, so it must not queue behind long work. None: `executor`."""
    page_executor: BlockingExecutor | None = None
    """Reads the stores' pages into memory. With None, `executor` is used."""
    page_faults: Callable[[], int] = lambda: 0
    """Counts how often the process has waited for a mapped page. Pages are fetched only once it has."""
    loop_page_faults: Callable[[], int] = lambda: 0
    """The same for the event loop's thread, on which it is called."""
    memory_bytes: Callable[[], int] = lambda: 0
    """Returns the memory that the process and its page cache may take."""
    core_wait_seconds: Callable[[], float] = lambda: 0.0
    """Returns for how long the event loop's thread has waited for a core."""
    lazy_partitions: bool = False
    """Whether a new partition may stay unopened until its first request. Only a single-process cluster sets it."""
    cpu_seconds: Callable[[], float] = lambda: 0.0
    """Returns the CPU time of the process, which tells a busy node from one that is kept from running."""
    expiring_certificates: Callable[[], list[ExpiringCertificate]] = list
    """Returns the certificates of the process whose renewal is due."""
    needs_mincore: bool = False
    """Whether a filter of system calls keeps the process from fetching pages."""
    roll_call_s: float = WAIT_SECONDS
    """How long the node waits after a restart for a peer that is not known to be out, nor to have been its partner."""
    list_sizes: Callable[[str], Mapping[str, int]] | None = None
    """Returns the bytes on disk of all that a folder holds, by relative path. With None, the disk use is unknown."""
    folder: FolderEncryption | None = None
    """Has the kernel encrypt the files that `disk` creates. It is unlocked already."""
