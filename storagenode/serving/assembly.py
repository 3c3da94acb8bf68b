"""Assembles the read and write paths."""

from collections.abc import Callable

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.storagenode.connections.load import ServingLoad
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.feeds.archive_feed import ArchiveFeeds
from trizone.storagenode.feeds.feeds import Feeds
from trizone.storagenode.impairment.assembly import Impairment
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.serving.dispatch import Dispatcher
from trizone.storagenode.serving.eventual_reads import EventualReads
from trizone.storagenode.serving.grouped_reads import GroupedReads
from trizone.storagenode.serving.growth_gate import GrowthGate
from trizone.storagenode.serving.reads import ReadHandler
from trizone.storagenode.serving.stream_waits import StreamWaits
from trizone.storagenode.serving.vector_searches import VectorSearches
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.upkeep.upkeep import NodeUpkeep


class Serving:
    """Requests enter at `dispatcher`. `expects` tells whether a split is about to open a partition here."""

    def __init__(
        self,
        parts: NodeParts,
        load: ServingLoad,
        registry: Replicas,
        impairment: Impairment,
        upkeep: NodeUpkeep,
        feeds: Feeds,
        expects: Callable[[int], bool],
        search_executor: BlockingExecutor,
        search_threads: int,
    ) -> None:
        clock, find, stale_items = parts.clock, parts.replicas.get, upkeep.stale_items

        def threads() -> int:
            return 1 if parts.level.slows(NodeJob.SEARCHES) else search_threads

        self.stream_waits = StreamWaits(clock)
        self.searches = VectorSearches(clock, parts.tasks, search_executor, threads, parts.settings.vector_cache_bytes)
        archive, eventual = ArchiveFeeds(parts, feeds.loop, impairment.blame), EventualReads(parts)
        confirmations = parts.peers.confirmations
        reads = ReadHandler(
            load, feeds.regions, feeds.indexes, archive, self.stream_waits, self.searches, eventual, confirmations
        )
        gate, log = GrowthGate(impairment.blame, feeds.indexes), parts.log
        writes = WriteHandler(
            parts, impairment.pressure, gate, lambda: log.pending_bytes, upkeep.rewinding, feeds.rollover
        )
        lazy = registry if parts.lazy_partitions else None
        groups = GroupedReads(parts, find if lazy is None else lazy.find_or_open, eventual, stale_items)
        self.dispatcher = Dispatcher(find, expects, reads, groups, writes, stale_items, parts.space, clock, load, lazy)
