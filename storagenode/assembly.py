"""Assembles the folders of one node over its `NodeParts`, from the lowest layer up."""

from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from trizone.cluster.blocks.scratch import Scratch
from trizone.cluster.catalog.topology import NodePlace
from trizone.cluster.clients.accepted_loss import NODE_METHOD as ACCEPT_LOSS_METHOD
from trizone.cluster.disk_use import METHOD as DISK_USE_METHOD
from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.net.link_probes import NODE_PROBE
from trizone.cluster.net.transport import UnaryHandler
from trizone.cluster.requests.executor import Executor as RequestExecutor
from trizone.cluster.requests.pushed_catalog import PushedCatalog
from trizone.cluster.runtime.pace import Pace
from trizone.cluster.settings import DEFAULT_SNAPSHOT_BYTES_PER_SECOND
from trizone.storagenode.connections.load import ServingLoad
from trizone.storagenode.control.accepted_loss import accept_loss
from trizone.storagenode.control.assembly import Control
from trizone.storagenode.control.catalog_updates import CatalogUpdates
from trizone.storagenode.control.catalog_writer import CatalogWriter
from trizone.storagenode.control.rejoining import RemovalWatch
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.core.local_catalog import LocalCatalog
from trizone.storagenode.endpoints import Endpoints
from trizone.storagenode.events import NodeEvents
from trizone.storagenode.feeds.feeds import Feeds
from trizone.storagenode.feeds.shard_rollover import ShardRollover
from trizone.storagenode.impairment.assembly import Impairment
from trizone.storagenode.impairment.meter import Meter
from trizone.storagenode.replicas.assembly import Replication
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.replicas.replacing.live_copy import LiveCopies
from trizone.storagenode.seams import Seams
from trizone.storagenode.serving.assembly import Serving
from trizone.storagenode.splits.participants import METHOD as SPLIT_METHOD
from trizone.storagenode.splits.splits import Splits
from trizone.storagenode.transfer.calls import METHOD as SNAPSHOT_METHOD
from trizone.storagenode.transfer.transfers import Transfers
from trizone.storagenode.trimming.trimming import Trimming
from trizone.storagenode.upkeep.disk_meter import DiskMeter
from trizone.storagenode.upkeep.encrypting import Encrypting
from trizone.storagenode.upkeep.folder_key import get_folder_key
from trizone.storagenode.upkeep.load_checks import METHOD as VERIFY_METHOD
from trizone.storagenode.upkeep.load_checks import end_check
from trizone.storagenode.upkeep.scrub import METHOD as SUMS_METHOD
from trizone.storagenode.upkeep.upkeep import NodeUpkeep


class Assembly:
    """The node runs each function in `loops` as a task, and serves the calls in `unary` and `streams`."""

    def __init__(
        self,
        parts: NodeParts,
        seams: Seams,
        transport: CheckedTransport,
        catalog: LocalCatalog,
        load: ServingLoad,
        place: Callable[[], NodePlace],
    ) -> None:
        self.replication = Replication(parts, load, lambda: self.events.elections_won)
        self.loops: list[Callable[[], Coroutine[Any, Any, None]]] = list(self.replication.loops)
        self._build_background(parts, seams)
        indexes, room, has_ring = self.feeds.indexes, self.impairment.room, seams.ring is not None
        self.control = Control(
            parts, transport, catalog, place, indexes, self.transfers, room, seams.cpu, has_key_service=has_ring
        )
        self.loops += [*self.control.loops, partial(parts.health_file.run, seams.executor)]
        self._build_registry(parts, seams, catalog)
        self._build_serving(parts, seams, transport, load)
        self.streams = self.endpoints.streams | self.replication.streams
        self.unary: dict[str, UnaryHandler] = {
            **self.endpoints.unary,
            ACCEPT_LOSS_METHOD: partial(accept_loss, parts),
            DISK_USE_METHOD: self.disk_meter.serve,
            NODE_PROBE: self.impairment.monitor.link_survey.serve,
            SNAPSHOT_METHOD: self.transfers.sender.serve,
            SPLIT_METHOD: self.splits.participants.serve,
            SUMS_METHOD: self.upkeep.scrub.serve,
            VERIFY_METHOD: end_check,
        }

    def _build_background(self, parts: NodeParts, seams: Seams) -> None:
        settings, clock = parts.settings, parts.clock
        catalog = PushedCatalog(parts.topology)
        self.calls = RequestExecutor(parts.transport, catalog, clock, settings.cluster_id, name=settings.name)
        self.trimming = Trimming(parts)
        self.pace = _copy_pace(parts, self.trimming.trimmer.is_urgent)
        self.transfers = Transfers(parts, self.pace, self.trimming.trimmer)
        self.copies = LiveCopies(parts, self.pace)
        beat_soon = self.replication.elections.beat_soon
        self.splits = Splits(parts, self.copies, lambda: self.registry, beat_soon)
        shard_seconds = settings.stream_shard_seconds
        rollover = ShardRollover(clock, parts.replicas.__iter__, shard_seconds, settings.stream_retention)
        self.upkeep = NodeUpkeep(
            parts,
            self.trimming.trimmer,
            self.pace,
            self.transfers,
            self.copies,
            self.splits.participants,
            self.calls,
            seams.disk,
            seams.checkpoints,
            rollover.before_write,
        )
        self.disk_meter = DiskMeter(parts, seams.list_sizes)
        scratch = Scratch(seams.disk, settings.data, parts.executor, seams.random, settings.disk_reserve_bytes)
        meter = Meter(parts, seams.cpu_seconds, seams.loop_page_faults, seams.core_wait_seconds)
        self.impairment = Impairment(parts, seams.disk, meter, self.report_soon)
        blame = self.impairment.blame
        self.feeds = Feeds(parts, self.calls, self.report_soon, scratch, blame, self.upkeep.stale_items, rollover)
        self.encrypting = Encrypting(parts, self.copies)
        self.loops += [
            self.encrypting.run,
            partial(get_folder_key, parts, seams.random),
            *self.trimming.loops,
            *self.transfers.loops,
            partial(parts.space.run, parts.executor, lambda: parts.log.new_segment_bytes),
            *self.upkeep.loops,
            self.feeds.run,
        ]

    def _build_registry(self, parts: NodeParts, seams: Seams, catalog: LocalCatalog) -> None:
        settings, readers, session = parts.settings, self.feeds.loop, self.control.session
        self.events: NodeEvents = NodeEvents(
            parts, self.replication, self.control, readers, self.trimming, self.transfers, self.splits, self.upkeep
        )
        saving = seams.log_executor if settings.ephemeral else seams.executor  # without syncs, it needs no thread
        writer = CatalogWriter(seams.disk, settings.data, parts.space, saving, parts.clock)
        self.registry: Replicas = Replicas(parts, self.events, writer.saved)
        self.catalog_updates = CatalogUpdates(
            parts, catalog, self.registry, writer, parts.usage.meters, self.splits.coordinator, readers, session
        )
        removal = RemovalWatch(parts, self.catalog_updates.update)
        self.loops += [self.registry.young.run, writer.run, partial(session.run, removal.update)]

    def _build_serving(self, parts: NodeParts, seams: Seams, transport: CheckedTransport, load: ServingLoad) -> None:
        expects, threads = self.splits.participants.expects, seams.search_threads
        executor = seams.search_executor or parts.executor
        self.serving = Serving(
            parts, load, self.registry, self.impairment, self.upkeep, self.feeds, expects, executor, threads
        )
        self.endpoints = Endpoints(
            parts,
            self.control,
            self.serving.dispatcher,
            load,
            self.replication.elections.disk_hangs,
            transport,
            seams.expiring_certificates,
            self.upkeep.region_start,
            needs_mincore=seams.needs_mincore,
        )
        self.loops.append(self.impairment.monitor.run)
        if not parts.settings.ephemeral:
            self.loops.append(self.endpoints.admin_links.run)

    def report_soon(self) -> None:
        """Report to auto-admin without waiting for the next interval."""
        self.control.reports.replicas.touch_all()
        self.control.session.changed()


def _copy_pace(parts: NodeParts, is_urgent: Callable[[], bool]) -> Pace:
    """Return the rate limit that all copies of stores share. It binds an idle node only if the operator has set it."""
    rate, job = parts.settings.snapshot_bytes_per_second, NodeJob.SNAPSHOTS
    is_set = rate != DEFAULT_SNAPSHOT_BYTES_PER_SECOND
    return Pace(rate, parts.clock, lambda: parts.level.slows(job), job.rate, is_urgent=is_urgent, limits_idle=is_set)
