"""Assembles a node's background work."""

from collections.abc import Callable

from trizone.cluster.requests.executor import Executor
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.pace import Pace
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.live_copy import LiveCopies
from trizone.storagenode.splits.participants import Participants
from trizone.storagenode.storage.checkpoints.schedule import Schedule
from trizone.storagenode.transfer.transfers import Transfers
from trizone.storagenode.trimming.trimmer import LogTrimmer
from trizone.storagenode.upkeep.checkpointing import Checkpointing
from trizone.storagenode.upkeep.compactor import Compactor
from trizone.storagenode.upkeep.halts import Halts
from trizone.storagenode.upkeep.locking import Locking
from trizone.storagenode.upkeep.region_start import RegionStart
from trizone.storagenode.upkeep.repair import Repairs
from trizone.storagenode.upkeep.retry_expiry import RetryExpiry
from trizone.storagenode.upkeep.rewinding import Rewinding
from trizone.storagenode.upkeep.scrub import Scrub
from trizone.storagenode.upkeep.settling import TransactionResolver
from trizone.storagenode.upkeep.stale_items import StaleItemGuard
from trizone.storagenode.upkeep.ttl import TimeToLive


class NodeUpkeep:
    """The maintenance jobs of one node, which runs each function in `loops` as a task.

    `calls` sends requests to other partitions. `schedule` decides when stores are synced. `pace` limits repairs.
    `before_write` precedes the deletes of expired items.
    """

    def __init__(
        self,
        parts: NodeParts,
        trimmer: LogTrimmer,
        pace: Pace,
        transfers: Transfers,
        copies: LiveCopies,
        participants: Participants,
        calls: Executor,
        disk: Disk,
        schedule: Schedule,
        before_write: Callable[[HostedReplica, int], None],
    ) -> None:
        self.repairs = Repairs(parts, pace, transfers.installer, participants)
        self.scrub = Scrub(parts, self.repairs, disk)
        self.compactor = Compactor(parts, copies)
        self.settling = TransactionResolver(parts, calls)
        self.region_start = RegionStart(parts)
        self.stale_items = StaleItemGuard(parts, self.region_start)
        self.expiry = TimeToLive(
            parts.clock, parts.replicas, parts.settings.ttl_sweep_interval, self.stale_items.may_expire, before_write
        )
        self.halts = Halts(parts, transfers.installer, trimmer)
        self.locking = Locking(parts, transfers.installer, self.halts)  # of replicas that lack their encryption keys
        self.rewinding = Rewinding(parts)  # of partitions' clocks that are in the future
        self.loops = [self.scrub.run, self.scrub.run_comparing, self.settling.run, self.expiry.run, self.locking.run]
        self.loops += [self.rewinding.run, RetryExpiry(parts).run]
        if self.region_start.is_under_way:
            self.loops.append(self.region_start.run)
        self.checkpointing = Checkpointing(parts, schedule)
        self.loops += [self.checkpointing.run_checks, self.checkpointing.run_syncs, self.compactor.run]
