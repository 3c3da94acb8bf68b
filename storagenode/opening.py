"""Opens what a node has on its disk, and builds the `NodeParts` from which all higher layers are assembled."""

from contextlib import ExitStack
from functools import partial
from random import Random

from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.flush_counts import Attester, FlushCounts
from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.lease_clock import lease_clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.settings import StorageNodeSettings
from trizone.migration.level_floor import is_lifted
from trizone.migration.snapshot_folder import SnapshotFolder
from trizone.replication.roll_call import RUN_BITS
from trizone.replication.timing import Timing
from trizone.storagenode.capacity.reporter import UsageReporter
from trizone.storagenode.connections.load import ServingLoad
from trizone.storagenode.core.copied_files import last_copy
from trizone.storagenode.core.identity import (
    DowngradeGuard,
    Identity,
)
from trizone.storagenode.core.local_catalog import LocalCatalog
from trizone.storagenode.log.damaged_segments import DamagedSegments
from trizone.storagenode.log.node_log import Recovered
from trizone.storagenode.log.reader import EntryReader
from trizone.storagenode.replicas.cold_commits import ColdCommits
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.error_log import NodeErrors
from trizone.storagenode.replicas.fetcher import EntryFetcher
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.hand_overs import HandOvers
from trizone.storagenode.replicas.health_file import HealthFile
from trizone.storagenode.replicas.node_keys import NodeKeys
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.peers import Peers
from trizone.storagenode.replicas.replacing.replacer import Replacer
from trizone.storagenode.replicas.small_commits import SmallCommits
from trizone.storagenode.seams import Seams
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.space.plain_data import PlainData
from trizone.storagenode.starting import open_log, review_stores
from trizone.storagenode.state.stale_reads import StaleReads
from trizone.storagenode.storage.catalog_copy import load_catalog
from trizone.storagenode.storage.custody import Custody
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.paging.fetcher import PageFetcher
from trizone.storagenode.storage.stop_files import LastStop


def open_parts(
    settings: StorageNodeSettings,
    seams: Seams,
    identity: Identity,
    opened: ExitStack,
    *,
    catalog: LocalCatalog,
    transport: CheckedTransport,
    timing: Timing,
    tasks: Tasks,
    load: ServingLoad,
    space: DiskSpace,
    pages: PageFetcher,
    stale_reads: StaleReads,
) -> tuple[NodeParts, Recovered, LastStop]:
    """Recover the log and review the stores, and add to `opened` what a failed start must close. Blocks."""
    disk, data, clock = seams.disk, settings.data, seams.clock
    guard = DowngradeGuard(disk, data, identity)
    if seams.folder is not None and seams.folder.has_key:
        guard.set_lockable()
    may_deflate = partial(_may_deflate, settings, catalog)
    seams.stores.large = LargeStores(settings.large_store_bytes, may_deflate, guard.set_upgraded)
    counts = FlushCounts(None if settings.ephemeral else disk, data)
    log, recovered, stop = open_log(disk, settings, identity, seams.stores, counts)
    opened.callback(log.close)
    copy = "" if settings.ephemeral else last_copy(disk, data)
    review_stores(disk, data, stop, recovered, seams.stores, custody := Custody(seams.stores, log))
    plain = PlainData(
        disk, data, is_watched=seams.ring is not None, is_new=identity.incarnation == 1, folder=seams.folder
    )
    catalog.topology = load_catalog(disk, data)
    random = Random(seams.random.below(1 << 62))
    attester = _attester(settings, seams, identity, recovered.flushes, counts, space)
    replicas = ReplicaDirectory()
    opened.callback(replicas.close)
    flusher = Flusher(log, seams.log_executor, clock, attester=attester)
    reader, damaged_segments = EntryReader(log, seams.executor), DamagedSegments()
    fetcher, cold_commits = EntryFetcher(tasks, reader, damaged_segments), ColdCommits(clock, tasks)
    clock_name = lease_clock(settings, clock, settings.advertise or settings.listen)
    peers = Peers(
        clock,
        transport,
        tasks,
        replicas,
        fetcher,
        identity,
        timing,
        random,
        attester,
        cold_commits,
        seams.cpu,
        clock_name,
    )
    usage = UsageReporter(identity.node, AdminClient(transport, settings.auto_admins), clock, catalog.current)
    usage.meters.follow(catalog.topology)
    parts = NodeParts(
        settings=settings,
        identity=identity,
        copy=copy,
        topology=catalog.current,
        clock=clock,
        timing=timing,
        random=random,
        tasks=tasks,
        errors=NodeErrors(tasks, seams.on_error, has_key_service=seams.ring is not None),
        transport=transport,
        executor=seams.executor,
        room_executor=seams.room_executor or seams.executor,
        pages=pages,
        small_commits=SmallCommits(lambda: pages.reads, lambda: peers.vitals.has_spare_cpu),
        level=load.level,
        space=space,
        stores=seams.stores,
        old_snapshots=SnapshotFolder(disk, data),
        custody=custody,
        health_file=HealthFile(disk, data, space),
        log=log,
        reader=reader,
        flusher=flusher,
        counts=counts,
        attester=attester,
        damaged_segments=damaged_segments,
        usage=usage,
        stale_reads=stale_reads,
        keys=NodeKeys(seams.ring),
        plain=plain,
        guard=guard,
        lazy_partitions=seams.lazy_partitions,
        cold_commits=cold_commits,
        replicas=replicas,
        touched=replicas.touched,
        peers=peers,
        vitals=peers.vitals,
        hand_overs=HandOvers(clock, peers, catalog.current, timing),
        replacer=Replacer(space, flusher, seams.executor),
    )
    return parts, recovered, stop


def _attester(
    settings: StorageNodeSettings,
    seams: Seams,
    identity: Identity,
    log_flushes: int,
    counts: FlushCounts,
    space: DiskSpace,
) -> Attester:
    """Create the attester, and decide whether replicas must wait for the roll call."""
    run = identity.incarnation << RUN_BITS | seams.random.below(1 << RUN_BITS)  # unique even on a restored disk
    executor = seams.log_executor if settings.ephemeral else seams.counts_executor or seams.executor
    attester = Attester(identity.node, run, identity.counted(log_flushes), counts, executor, space.write_metadata)
    attester.roll_call.wait_s = seams.roll_call_s
    attester.roll_call.is_waiting = identity.incarnation > 1 and not settings.ephemeral
    return attester


def _may_deflate(settings: StorageNodeSettings, catalog: LocalCatalog) -> bool:
    return settings.compress_large_stores and is_lifted(catalog.topology)
