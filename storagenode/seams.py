"""What a storage node is given of its machine, so that the simulation and `trizone.Cluster` can replace it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from trizone.cluster.encryption.key_ring import KeyRing
from trizone.cluster.net.transport import Transport
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.cpu import CpuUse
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.random_source import RandomSource
from trizone.storagenode.storage.checkpoints.schedule import Schedule
from trizone.storagenode.storage.store import Stores


@dataclass(frozen=True)
class Seams:
    """The node's injected dependencies. `log_executor` has one thread for the log, or none in an ephemeral node."""

    clock: Clock
    disk: Disk
    stores: Stores
    transport: Transport
    random: RandomSource
    log_executor: BlockingExecutor
    executor: BlockingExecutor
    cpu: Callable[[], CpuUse] = CpuUse
    ring: KeyRing | None = None
    search_executor: BlockingExecutor | None = None
    search_threads: int = 1
    counts_executor: BlockingExecutor | None = None
    """Syncs the counts of flushes beside the log. Votes wait for it, so it must not share a thread with long work."""
    checkpoints: Schedule = field(default_factory=Schedule)
    restored_at_start_bytes: int = 32 << 20
    """Stores beyond this sum are restored while the node serves."""
    lazy_partitions: bool = False
    """Whether a lazy partition's replica opens at its first request. Only a cluster in a single process sets it."""
    cpu_seconds: Callable[[], float] = lambda: 0.0
    """Returns the CPU time of the process, which tells a busy node from one that is kept from running."""
