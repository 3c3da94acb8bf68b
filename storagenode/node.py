"""A storage node: its replicas, log, peers and session with auto-admin, wired together. Start here to read the package.

`start` recovers the state on disk and starts listening; `run` serves until `stop`. All work happens inside `run`, so
cancelling it simulates a crash.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

from trizone.cluster import convert
from trizone.cluster.admin_client import AdminClient
from trizone.cluster.clock import Clock
from trizone.cluster.cpu import CpuUse
from trizone.cluster.disk import Disk
from trizone.cluster.executor import BlockingExecutor
from trizone.cluster.random_source import RandomSource
from trizone.cluster.requests.executor import Executor as RequestExecutor
from trizone.cluster.settings import StorageNodeSettings
from trizone.cluster.topology import CatalogUpdate, NodePlace, Topology, UpdateRefused
from trizone.cluster.transport import Handlers, Server, Stream, Transport
from trizone.cluster.wire import common_pb2, node_pb2, storage_pb2
from trizone.replication.effects import Fetch
from trizone.replication.lease import NEVER
from trizone.replication.messages import Entry, Message
from trizone.replication.timing import Timing
from trizone.storagenode.admin_session import AdminSession
from trizone.storagenode.capacity.reporter import UsageReporter
from trizone.storagenode.catalog_copy import load_catalog
from trizone.storagenode.catalog_writer import CatalogWriter
from trizone.storagenode.followers.followers import Followers
from trizone.storagenode.followers.propagation import NodeCatalog
from trizone.storagenode.identity import Identity, start_identity
from trizone.storagenode.log.errors import LogCorrupt, LogError, LogTrimmed
from trizone.storagenode.log.node_log import NodeLog
from trizone.storagenode.log.reader import LogReader
from trizone.storagenode.replicas.applier import Applier
from trizone.storagenode.replicas.elections import ElectionTimers
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import METHOD as PEER_METHOD
from trizone.storagenode.replicas.links import PeerLink
from trizone.storagenode.replicas.membership_driver import MembershipDriver
from trizone.storagenode.replicas.peers import Peers
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.reports import Reports, ordered_drops
from trizone.storagenode.requests import RouterConnection
from trizone.storagenode.serving.dispatch import Dispatcher, refuse_stranger
from trizone.storagenode.serving.read_pacing import BUSY_REQUESTS
from trizone.storagenode.serving.reads import ReadHandler
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.snapshots.folder import SnapshotFolder
from trizone.storagenode.snapshots.installer import Installer
from trizone.storagenode.snapshots.keeper import SnapshotKeeper
from trizone.storagenode.snapshots.pace import LoadDetector
from trizone.storagenode.snapshots.source import METHOD as SNAPSHOT_METHOD
from trizone.storagenode.snapshots.source import SnapshotSource
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.space.pressure import Pressure
from trizone.storagenode.splits.children import Children
from trizone.storagenode.splits.coordinator import Coordinator
from trizone.storagenode.splits.live_copy import LiveCopies
from trizone.storagenode.splits.members import MemberCalls
from trizone.storagenode.splits.participant import Participant
from trizone.storagenode.splits.participants import METHOD as SPLIT_METHOD
from trizone.storagenode.splits.participants import Participants
from trizone.storagenode.splits.release import Release
from trizone.storagenode.splits.sealing import Sealing
from trizone.storagenode.starting import open_log, when_there_is_room
from trizone.storagenode.state.stale_reads import StaleReads
from trizone.storagenode.storage import marks
from trizone.storagenode.storage.errors import is_out_of_space
from trizone.storagenode.storage.store import Stores
from trizone.storagenode.tasks import Tasks
from trizone.storagenode.upkeep.repair import Repairs
from trizone.storagenode.upkeep.scrub import METHOD as SUMS_METHOD
from trizone.storagenode.upkeep.scrub import Scrub
from trizone.storagenode.upkeep.settling import Settling
from trizone.storagenode.upkeep.ttl import TimeToLive

READ_AGAIN_SECONDS = 0.5
"""Retry interval for log reads on behalf of a lagging follower."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Seams:
    """The node's injected dependencies. `log_executor` has one thread, reserved for the log."""

    clock: Clock
    disk: Disk
    stores: Stores
    transport: Transport
    random: RandomSource
    log_executor: BlockingExecutor
    executor: BlockingExecutor
    cpu: Callable[[], CpuUse] = CpuUse


class _Stopped(Exception):  # noqa: N818
    """Ends `run` after a clean stop."""


class StorageNode:
    """One node. The attributes are read by its parts, and by tests."""

    identity: Identity
    log: NodeLog
    flusher: Flusher
    peers: Peers
    replicas: Replicas
    elections: ElectionTimers
    session: AdminSession
    snapshots: SnapshotKeeper
    source: SnapshotSource
    installer: Installer
    repairs: Repairs
    scrub: Scrub

    def __init__(self, settings: StorageNodeSettings, seams: Seams) -> None:
        self.settings = settings
        self.clock = seams.clock
        self.transport = seams.transport
        self.topology = Topology()
        self.timing = Timing(
            beat=settings.beat_interval,
            lease=settings.lease,
            election_min=settings.election_timeout_min,
            election_max=settings.election_timeout_max,
        )
        self._seams = seams
        self._server: Server | None = None
        self.tasks = Tasks()
        self._stopping = asyncio.Event()
        self.stale_reads = StaleReads()
        self.space = DiskSpace(settings, seams.disk, seams.stores, seams.clock)
        self.pressure = Pressure(self)
        self._catalog_writer = CatalogWriter(seams.disk, settings.data, self.space, seams.executor, seams.clock)
        self.catalog_gap = False
        self._metrics_address = ""
        self.elections_won = 0
        self.requests = 0
        self.is_busy: Callable[[], bool] = LoadDetector(seams.clock, lambda: self.requests, BUSY_REQUESTS)
        self.calls = RequestExecutor(
            seams.transport, NodeCatalog(lambda: self.topology), seams.clock, settings.cluster_id
        )
        self.followers = Followers(
            settings, self.clock, self.hosted_all, lambda: self.topology, self.calls, self.report_soon
        )
        self.propagation = self.followers.indexes
        self.settling = Settling(self, self.calls)
        self.regions = self.followers.regions
        self.applier = Applier(self.breathe)

    @property
    def address(self) -> str:
        """Where others call the node; empty before `start`."""
        return "" if self._server is None else self.settings.advertise or self._server.address

    # --- lifecycle ---

    async def start(self, metrics_address: str = "") -> None:
        """Recover the state on disk and listen. Raises IdentityError, LogError, StoreError, OSError."""
        self._metrics_address = metrics_address
        executor, disk = self._seams.executor, self._seams.disk
        await when_there_is_room(self._recover, self._undo_start, executor, self.space, disk, self.settings.data)
        handlers = Handlers(
            unary={
                "Node/Catalog": self._answer_catalog,
                "Node/Status": self._answer_status,
                SNAPSHOT_METHOD: self._serve_snapshot,
                SPLIT_METHOD: self.participants.serve,
                SUMS_METHOD: self._serve_sums,
            },
            streams={"Storage/Requests": self._serve_requests, PEER_METHOD: self._serve_peer},
        )
        self._server = await self.transport.serve(self.settings.listen, handlers)

    def _undo_start(self) -> None:
        for name in ("replicas", "log"):
            if (opened := self.__dict__.pop(name, None)) is not None:
                opened.close()

    def _recover(self) -> None:
        settings, seams = self.settings, self._seams
        disk, data = seams.disk, settings.data
        self.identity = start_identity(disk, data, settings.cluster_id, seams.random)
        self.log, recovered, stop = open_log(disk, settings, self.identity, seams.stores)
        self.topology = load_catalog(disk, data)
        admin = AdminClient(self.transport, settings.auto_admins)
        self._usage = UsageReporter(self.identity.node, admin, self.clock, lambda: self.topology)
        self.meters = self._usage.meters
        self.meters.follow(self.topology)
        random = Random(seams.random.below(1 << 62))
        self.flusher = Flusher(self.log, seams.log_executor, self.clock, self.sleep)
        self.peers = Peers(self, self.identity, self.timing, random)
        self.elections = ElectionTimers(self, self.peers, self.timing)
        self.reports = Reports(self, seams.cpu)
        self.session = AdminSession(self, self.reports, self.transport, settings.auto_admins, settings.report_interval)
        folder = SnapshotFolder(disk, f"{data}/snapshots")
        folder.open()
        self.snapshots = SnapshotKeeper(self, folder, seams.stores, seams.executor, settings, self.space)
        self.source = SnapshotSource(
            self, settings.cluster_id, self.identity.node, folder, self.snapshots, seams.executor
        )
        self.installer = Installer(
            self, settings.cluster_id, self.identity.node, folder, self.snapshots, seams.executor
        )
        self.repairs = Repairs(self, folder, seams.stores, self.snapshots, self.installer, seams.executor)
        self.scrub = Scrub(self, self.identity.node, self.repairs, self.snapshots, seams.executor, settings)
        self.replicas = Replicas(
            self, self.identity.node, seams.stores, folder, seams.executor, self.peers, self.timing, random
        )
        copies = LiveCopies(seams.stores, seams.executor, self.snapshots.pace)
        children = Children(self.replicas, copies, lambda: self.topology, self.clock)
        release = Release(copies, self.snapshots, folder, self.log)
        participant = partial(Participant, children=children, release=release, space=self.space, clock=self.clock)
        self.participants = Participants(self.identity, self.replicas, self.space, self.tasks, participant)
        members = MemberCalls(self.identity, self.participants, self.peers, self.transport, self.clock)
        sealing = Sealing(self.replicas, self.clock, self.elections.beat_soon)
        self.coordinator = Coordinator(
            members, sealing, lambda: self.topology, self.clock, self.tasks, settings.log_keep_seconds
        )
        reads = ReadHandler(self.clock, self.tasks, self.is_busy, self.regions, self.propagation)
        writes = WriteHandler(
            self.clock, self.tasks, LogReader(self.log, seams.executor), self.pressure, self.replicas.get
        )
        self.dispatcher = Dispatcher(
            self.replicas.get, self.participants.expects, reads, writes, self.space, self.tasks
        )
        self.replicas.before_drop = self._catalog_writer.saved
        for found in recovered.replicas.values():
            self.replicas.recover(found, self.topology)
        self.replicas.finish_drops(ordered_drops(self.topology, self.identity.node))
        _log.info("node %s starts with %d replicas (last run: %s)", settings.name, len(recovered.replicas), stop.value)

    async def run(self) -> None:
        """Serve until `stop`. Raises an ExceptionGroup if an essential task fails."""
        try:
            async with asyncio.TaskGroup() as group:
                self.tasks.group = group
                for work in (
                    self.flusher.run(),
                    self.applier.run(),
                    self.elections.run_beats(),
                    self.elections.run_early_beats(),
                    self.elections.run_deadlines(),
                    self.session.run(),
                    self._usage.renew_budgets(),
                    self._usage.report_load(),
                    self._catalog_writer.run(),
                    self.pressure.run(),
                    self.space.run(self._seams.executor),
                    self._become_steady(),
                    self.followers.run(),
                    TimeToLive(self, self.settings.ttl_sweep_interval).run(),
                    self.settling.run(),
                    MembershipDriver(self).run(),
                    self.snapshots.run(),
                    self.scrub.run(),
                    self.scrub.run_comparing(),
                ):
                    group.create_task(work)
                self._follow(self.topology.full())
                for hosted in self.replicas:
                    if hosted.partition.split is not None:
                        self.sealed(hosted)
                await self._stopping.wait()
                await self.elections.hand_over_all()
                await self.flusher.stop()
                raise _Stopped
        except* _Stopped:
            await self._close()
        finally:
            self.calls.abandon()

    def stop(self) -> None:
        """Hand over leadership, then end `run` cleanly."""
        self._stopping.set()

    def hand_over(self, hosted: HostedReplica, avoiding: frozenset[int] = frozenset()) -> int:
        """Hand over to the replica that answered most recently. Returns its id, or 0 if there is none."""
        avoided = avoiding.union(hosted.replica.sending.installing_peers)
        heard = {
            heir: self.last_heard(hosted.node_of(heir))
            for heir in hosted.replica.elections.heirs
            if heir not in avoided
        }
        others = [other for other in heard if other != hosted.replica.replica and heard[other] > NEVER]
        others.sort(key=lambda other: (hosted.node_of(other) in self.peers.short_nodes, -heard[other]))
        if hosted.replica.role != "leader" or not others:
            return 0
        hosted.perform(hosted.replica.elections.hand_over(others[0], self.clock.boottime()))
        return others[0]

    def hand_over_to(self, hosted: HostedReplica, to: int) -> None:
        """Hand over leadership to replica `to`."""
        if hosted.replica.role == "leader":
            hosted.perform(hosted.replica.elections.hand_over(to, self.clock.boottime()))

    def preferred_leader(self, partition: int) -> int:
        """The replica that should lead, as the catalog says, unless its disk is short of space; 0: any."""
        found = self.topology.partition(partition)
        if found is None:
            return 0
        place = found.replica(found.preferred_leader) if self.peers.short_nodes else None
        return 0 if place is not None and place.node in self.peers.short_nodes else found.preferred_leader

    async def _close(self) -> None:
        if self._server is not None:
            await self._server.stop()
        await self._seams.executor.run(self._close_files)

    def _close_files(self) -> None:
        while self.log.pending():
            batch = self.log.take()
            self.log.write(batch)
            self.log.written(batch)
        self.replicas.sync()
        self.abandon()
        try:
            self.space.write_metadata(partial(marks.mark_clean, self._seams.disk, self.settings.data))
        except OSError as error:
            if not is_out_of_space(error):
                raise
            _log.warning("the disk is full, so the next start will treat this stop as a crash")

    def abandon(self) -> None:
        """Close all files as they are, as a killed process would."""
        self.replicas.close()
        self.log.close()

    # --- callbacks for components ---

    @property
    def short_of_space(self) -> bool:
        """Whether the disk has less room than its reserve, or the log more than its bound.

        Reads, deletes and repairs go on, the rest is refused.
        """
        return self.space.short or self.flusher.short_of_space or self.log.size > self.settings.log_bytes_max

    @property
    def item_collection_bytes_max(self) -> int:
        """The size limit of an item collection, in tables with local indexes."""
        return self.settings.item_collection_bytes_max

    def hosted(self, partition: int) -> HostedReplica | None:
        """This node's replica of the partition."""
        return self.replicas.get(partition)

    def hosted_all(self) -> Iterator[HostedReplica]:
        """Every replica on this node."""
        return iter(self.replicas)

    def send(self, hosted: HostedReplica, message: Message) -> None:
        """Send a vote or an order to its target replica. Delivery is not guaranteed."""
        link = self.peers.link(hosted.nodes.get(message.to, 0))
        if link is not None:
            link.send(hosted, message)

    def wake(self, hosted: HostedReplica, peer: int) -> None:
        """There are entries for replica `peer`."""
        link = self.peers.link(hosted.nodes.get(peer, 0))
        if link is not None:
            link.wake(hosted, peer)

    def members_changed(self, hosted: HostedReplica) -> None:
        """Report to auto-admin, and send new voters a beat now so that they confirm the lease."""
        self.reports.replicas.touch(hosted.partition_id)
        self.session.changed()
        if hosted.replica.role == "leader":
            self.elections.beat_soon()

    def committed(self, hosted: HostedReplica) -> None:
        """The next beats tell how far the leader's log is committed."""
        for member in hosted.replica.membership.members:
            node = hosted.node_of(member.replica)
            if node in self.peers.leads:
                self.peers.leads[node].commit_moved(hosted.partition_id, hosted.replica.commit)

    def role_changed(self, hosted: HostedReplica) -> None:
        """Report to auto-admin, and send a new leader's first beat now: strong reads need its lease."""
        self.reports.replicas.touch(hosted.partition_id)
        self.elections.after_surge(self.session.changed)
        if hosted.replica.role == "leader":
            self.elections_won += hosted.replica.epoch != hosted.led_epoch
            hosted.led_epoch = hosted.replica.epoch
            self.coordinator.consider(hosted)
            self.elections.beat_soon()

    def changed(self, hosted: HostedReplica) -> None:
        """Wake propagation to the table's indexes and other regions."""
        self.followers.loop.wake(hosted)

    def sealed(self, hosted: HostedReplica) -> None:
        """Go on with the replica's split, and report it."""
        self.participants.of(hosted).wake()
        self.coordinator.consider(hosted)
        if not hosted.children_durable:
            self.reports.replicas.touch(hosted.partition_id)
            self.session.changed()

    def report_soon(self) -> None:
        """Report to auto-admin without waiting for the next interval."""
        self.reports.replicas.touch_all()
        self.session.changed()

    def apply_later(self, hosted: HostedReplica, *, soon: bool) -> None:
        """Schedule the replica to apply its committed entries. `soon`: something waits for them."""
        if soon:
            self.applier.soon(hosted)
        elif hosted.replica.only_epoch_start_unapplied:
            self.elections.after_surge(partial(self.applier.later, hosted))
        else:
            self.applier.later(hosted)

    def install(self, hosted: HostedReplica) -> None:
        """Get a snapshot for the replica from its leader."""
        if not self.participants.will_endow(hosted):
            self.installer.install(hosted)

    def damaged(self, hosted: HostedReplica, reason: str, *, hidden: bool) -> None:
        """Start repairing the replica."""
        self.repairs.damaged(hosted, reason, hidden=hidden)

    def log_damaged(self, hosted: HostedReplica, error: LogCorrupt) -> None:
        """Rebuild the replica from a peer."""
        self.repairs.log_damaged(hosted, error)

    def last_heard(self, node: int) -> float:
        """When that node last answered a beat."""
        beats = self.peers.leads.get(node)
        return NEVER if beats is None else beats.last_answer_at

    def address_of(self, node: int) -> str | None:
        """Where that node listens."""
        link = self.peers.link(node)
        return None if link is None else link.address

    def watch(self, hosted: HostedReplica) -> None:
        """The replica's deadline may have changed."""
        self.elections.watch(hosted)

    def start_work(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None] | None:
        """As `Tasks.start`."""
        return self.tasks.start(work)

    def start_link(self, link: PeerLink) -> Callable[[], None]:
        """Run a link; call what this returns to end it."""
        task = self.start_work(link.run())
        return lambda: _cancel(task)

    def fetch(self, link: PeerLink, hosted: HostedReplica, fetch: Fetch) -> None:
        """Read old entries for a follower that is far behind."""
        self.start_work(self._fetch(link, hosted, fetch))

    async def _fetch(self, link: PeerLink, hosted: HostedReplica, fetch: Fetch) -> None:
        try:
            entries = await self.read_log(hosted.partition_id, fetch.first_position, fetch.max_bytes)
            trimmed = False
        except LogTrimmed:
            entries, trimmed = (), True  # the core knows of the trim by now and sends its lowest Append
        except LogError as error:
            if isinstance(error, LogCorrupt):
                self.snapshots.let_go(error)
            else:
                _log.error("entries for a follower cannot be read: %s", error)
            entries, trimmed = (), False
        link.fetched(hosted, hosted.replica.sending.fetched(fetch.peer, entries))
        if not (entries or trimmed):
            await self.sleep(READ_AGAIN_SECONDS)  # nothing else may ever wake the follower's lane
        if hosted.replica.has_for(fetch.peer):
            link.wake(hosted, fetch.peer)

    async def read_log(self, partition: int, first_position: int, max_bytes: int) -> tuple[Entry, ...]:
        """Entries from the node's log, read in a thread."""
        return await self._seams.executor.run(partial(self.log.read, partition, first_position, max_bytes))

    async def breathe(self) -> None:
        """Yield to the event loop between two slices of a scan."""
        await asyncio.sleep(0)

    async def sleep(self, seconds: float) -> None:
        """Sleep for the given number of seconds."""
        await asyncio.sleep(seconds)

    # --- the catalog ---

    def take_catalog(self, update: common_pb2.CatalogUpdate) -> None:
        """A change of catalog and topology, from auto-admin."""
        change = convert.update_from_wire(update)
        try:
            topology = self.topology.with_update(change)
        except UpdateRefused as error:
            _log.warning("catalog update refused: %s", error)
            self.catalog_gap = True
            self.session.changed()
            return
        self.catalog_gap = False
        if topology is self.topology:
            return
        self.topology = topology
        self.meters.follow(topology)
        self._catalog_writer.changed(topology)
        self._follow(change)
        self.session.changed()

    def _follow(self, change: CatalogUpdate) -> None:
        for place in change.nodes:
            if place.removed:
                self._forget(place)
            else:
                self.peers.know(place)
        for node in change.removed_nodes:
            self.peers.forget(node)
        for partition in change.partitions:
            self.replicas.follow(partition, self.topology)
            if partition.split is not None and (hosted := self.replicas.get(partition.id)) is not None:
                self.coordinator.consider(hosted)
        if change.partitions:
            self.followers.loop.wake_all()
        for record in change.tables:
            table = record.table.id
            for partition in (*self.topology.partitions_of(table), *self.topology.sealed_partitions_of(table)):
                if (hosted := self.replicas.get(partition.id)) is not None:
                    hosted.want_schema(record.table)

    def _forget(self, place: NodePlace) -> None:
        """A node that was removed from the cluster."""
        self.peers.forget(place.id)
        if place.id == self.identity.node:
            _log.error(
                "node %s was removed from the cluster: stop it; with an empty data directory it joins as a new node",
                place.name,
            )

    async def _become_steady(self) -> None:
        await self.sleep(marks.STEADY_SECONDS)
        with suppress(OSError):  # at worst the next start distrusts the stores and rebuilds them
            await self._seams.executor.run(partial(marks.mark_steady, self._seams.disk, self.settings.data))

    def place(self) -> NodePlace:
        """The node's identity and addresses."""
        settings = self.settings
        return NodePlace(
            id=self.identity.node,
            name=settings.name,
            region=settings.region,
            zone=settings.zone,
            address=self.address,
            metrics=self._metrics_address,
        )

    # --- endpoints ---

    async def _answer_catalog(self, message: bytes) -> bytes:
        request = node_pb2.CatalogRequest.FromString(message)
        if request.cluster_id != self.identity.cluster_id:
            return b""
        return convert.update_to_wire(self.topology.full()).SerializeToString()

    async def _answer_status(self, message: bytes) -> bytes:
        request = node_pb2.CatalogRequest.FromString(message)
        return self.reports.report().SerializeToString() if request.cluster_id == self.identity.cluster_id else b""

    async def _serve_snapshot(self, message: bytes) -> bytes:
        return await self.source.serve(message)

    async def _serve_sums(self, message: bytes) -> bytes:
        return await self.scrub.serve(message)

    async def _serve_peer(self, stream: Stream) -> None:
        await self.peers.serve(stream)

    async def _serve_requests(self, stream: Stream) -> None:
        await RouterConnection(stream, self.clock, self.settings.slow_request_seconds).serve(self._take_requests)

    def _take_requests(self, batch: storage_pb2.RequestBatch, connection: RouterConnection) -> None:
        if batch.cluster_id != self.identity.cluster_id:
            refuse_stranger(batch, connection)
            return
        self.requests += self.dispatcher.dispatch(batch, connection)


def _cancel(task: asyncio.Task[None] | None) -> None:
    if task is not None:
        task.cancel()
