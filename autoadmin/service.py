"""Auto-admin on the network: nodes' sessions, routers' watches, and the calls that change tables.

Only the leader serves these. Other members redirect the caller to the leader, if they know it.

`AutoAdmin` builds all parts of one *member*, a process in auto-admin's Raft group. `AdminMember` runs Raft, `Gathering`
forms the group, and `Control` holds the catalog and commits its changes. `Adoption` recovers a lost catalog from the
storage nodes. *Sessions* and *watches* are the streams on which nodes and routers receive the catalog.
"""

import asyncio
import logging
import os
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import cached_property, partial

from trizone.autoadmin.admission.policy import publish_policy
from trizone.autoadmin.admission.service import Admission
from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.archive.service import ArchiveService
from trizone.autoadmin.calls.audited import OperatorAudit
from trizone.autoadmin.calls.nodes import Nodes
from trizone.autoadmin.calls.records import RecordCalls
from trizone.autoadmin.calls.rows import RowRelay
from trizone.autoadmin.calls.tables import Tables
from trizone.autoadmin.calls.users import Users
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.copied_files import with_copies_judged
from trizone.autoadmin.catalog.histories import with_members
from trizone.autoadmin.catalog.lazy_partitions import is_clearable, with_followers, without_any_table
from trizone.autoadmin.catalog.zones import ZoneCorrections
from trizone.autoadmin.catalog_watches import CatalogWatches
from trizone.autoadmin.certificate_reports import CertificateReports
from trizone.autoadmin.consensus.gathering import Gathering
from trizone.autoadmin.consensus.member import AdminMember, LeadershipLost, NotLeader
from trizone.autoadmin.consensus.peers import METHOD as MEMBER_METHOD
from trizone.autoadmin.consensus.state import StateStore
from trizone.autoadmin.early_ledger import provide_ledger
from trizone.autoadmin.events import EventLog
from trizone.autoadmin.executor import Control, Make
from trizone.autoadmin.foreign_peers import ForeignPeers
from trizone.autoadmin.identity_guard import MemberGuard
from trizone.autoadmin.jobs import with_current_jobs
from trizone.autoadmin.levels import Levels
from trizone.autoadmin.link_reports import LinkReports
from trizone.autoadmin.node_attester import NodeAttester
from trizone.autoadmin.node_sessions import NodeSessions
from trizone.autoadmin.periodic import capacity_tasks, run_periodically
from trizone.autoadmin.plans.namesakes import with_namesakes
from trizone.autoadmin.plans.planner import outgrown
from trizone.autoadmin.plans.situation import SMALL_SHARE, Rules
from trizone.autoadmin.plans.summary import Summary, summary
from trizone.autoadmin.plans.view import SILENT_SECONDS
from trizone.autoadmin.recovery import steps as recovery_steps
from trizone.autoadmin.recovery.accepted_loss import accept_loss
from trizone.autoadmin.roster_keeper import keep_roster
from trizone.autoadmin.splits.service import SplitControl
from trizone.autoadmin.table_keys import TableKeyControl
from trizone.autoadmin.work_watch import WorkWatch, running_jobs
from trizone.cluster.catalog.recoveries import running_recovery
from trizone.cluster.catalog.splits import SPLIT_METHOD
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.accepted_loss import MEMBER_METHOD as ACCEPT_LOSS_METHOD
from trizone.cluster.clients.archive import METHOD as ARCHIVE_METHOD
from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.encryption.key_ring import KeyRing, key_ring_of
from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.net.link_probes import ADMIN_PROBE, echo
from trizone.cluster.net.transport import (
    Handlers,
    Server,
    Stream,
    StreamHandler,
    Transport,
    TransportError,
    UnaryHandler,
)
from trizone.cluster.objects.storage import ConfiguredStorage, ObjectStorage
from trizone.cluster.runtime.clock import Clock, may_delete_by_age
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.random_source import RandomSource, SystemRandom
from trizone.cluster.security.access import AUTO_ADMIN
from trizone.cluster.settings import AutoAdminSettings
from trizone.cluster.timekeeping.keeper import TimeKeeper
from trizone.cluster.timekeeping.reporting import process_name
from trizone.cluster.wire import admin_pb2, common_pb2

DECIDE_SECONDS = 1.0
"""How long a call waits for a leader to be elected before it is redirected."""

_log = logging.getLogger(__name__)


class AutoAdmin:
    """The control plane service. It decides placement; no item read or write waits for it."""

    def __init__(
        self,
        settings: AutoAdminSettings,
        store: StateStore,
        transport: Transport,
        executor: BlockingExecutor,
        clock: Clock,
        random: RandomSource | None = None,
        storage: ObjectStorage | None = None,
        key_ring: KeyRing | None = None,
        *,
        lazy_partitions: bool = False,
    ) -> None:
        """Build the parts. `storage` and `key_ring` default to those that the settings name. Raises SettingsError.

        With `lazy_partitions`, new partitions start *lazy*: without followers. That is only for a cluster in a single
        process, where a node fails alone only by an injected fault.
        """
        self._settings = settings
        self._transport = transport = CheckedTransport(transport, AUTO_ADMIN, settings, lambda: self.topology, clock)
        self._random = random or SystemRandom()
        rules = Rules(
            max(settings.replace_after, SILENT_SECONDS * settings.timer_scale),
            settings.rebuilds_at_once,
            settings.leaders,
            SMALL_SHARE,
            settings.log_replica_after * settings.timer_scale,
            settings.split_cpu_busy,
            settings.split_interval,
        )
        self._control = Control(
            settings.cluster_id, clock, rules, settings.index_activation_delay, settings.timer_scale
        )
        self._member = AdminMember(settings, store, transport, executor, clock, self._random, self._control)
        name = process_name("auto-admin", settings.listen)
        self.time_keeper = TimeKeeper(
            clock, transport, lambda: self.topology, name, has_sole_voter=self._may_have_one_zone
        )
        self._gathering = Gathering(self._member, self._control)
        self._control.replicate_by(self._member)
        self._control.on_role(self._role_changed)
        self._adoption = Adoption(self._control, transport)
        self.admission = Admission(self._control, clock)
        self.expiring_certificates: Callable[[], list[common_pb2.ExpiringCertificate]] = list
        self.active_faults: Callable[[], list[admin_pb2.ActiveFault]] = list
        self.folder_state: Callable[[], FolderState] = lambda: FolderState.UNAVAILABLE
        """Returns this process's certificates whose renewal is due, for the status."""
        self._certificates = CertificateReports()
        self._links = LinkReports(transport, name, settings.others)
        self._levels = Levels(self._control, self._member, self._adoption)
        self.key_ring = key_ring or key_ring_of(settings, clock, self._random)
        self.keys = TableKeyControl(
            self._control, self._adoption, self.key_ring, settings, clock, self._random, lambda: self.folder_state()
        )
        archive = (storage or ConfiguredStorage(settings)).archive
        self.archive = ArchiveService(self._control, self._adoption, archive, settings, clock, self.key_ring)
        self._tables = Tables(self._control, self._adoption, settings, clock, self.archive, self.keys)
        self._records = RecordCalls(self._control, self._adoption)
        self._periodic: list[Make] = [
            lambda catalog: with_current_jobs(
                catalog, self._control.view, clock.wall(), may_expire=may_delete_by_age(clock)
            )
        ]
        self.splits = SplitControl(self._control, self._records, self.admission, settings, clock)
        self._periodic += [*capacity_tasks(self.admission, settings, clock), *self.splits.tasks, *self.archive.tasks]
        self._work = WorkWatch()
        self._periodic.append(self._watch_work)
        self._events = EventLog()
        self._audit = OperatorAudit(lambda: self.topology, clock)
        self._periodic += [self._tables.drop_streams, lambda _: self._record_events(clock.wall())]
        with_zones = ZoneCorrections()
        self._periodic.append(lambda catalog: self._recover(catalog, clock))
        self._periodic.append(
            lambda catalog: (
                with_zones(catalog)
                or with_namesakes(catalog, self._control.view)
                or with_members(catalog, self._member.group_members)
            )
        )
        self._periodic.append(
            lambda catalog: with_copies_judged(catalog, self._control.view.copies(self._control.now()))
        )
        if lazy_partitions:
            self._tables.creates_lazy_partitions = True
            self._periodic.append(lambda catalog: with_followers(catalog, outgrown(self.topology, self._control.view)))
        self._users = Users(self._control, self._adoption)
        self._rows = RowRelay(self._control, self._adoption, transport, clock)
        self._nodes = Nodes(self._control, self._adoption, settings.cluster_id)
        self._foreign_peers = foreign_peers = ForeignPeers(settings.cluster_id)
        tasks = self._member.tasks
        self.node_attester = NodeAttester(self._control, self._member)
        self._sessions = NodeSessions(
            self._control, self._adoption, self._levels, foreign_peers, self.splits, tasks, self.node_attester
        )
        self._watches = CatalogWatches(self._control, self._levels, foreign_peers, tasks)
        self._adoption.on_overdue = self._watches.close_all
        self._streams: dict[Stream, None] = {}
        self._decided = asyncio.Event()
        self._control.listen(self._decided.set)
        self._server: Server | None = None

    @property
    def region(self) -> str:
        """The region whose cluster it looks after."""
        return self._settings.region

    @property
    def address(self) -> str:
        """Where it listens; empty before `start`."""
        return self._server.address if self._server else ""

    @property
    def topology(self) -> Topology:
        """Catalog and topology as they are now. Only after `start`."""
        return self._control.topology

    @property
    def live_nodes(self) -> int:
        """Storage nodes that report."""
        return len(self._control.live())

    @property
    def silent_nodes(self) -> frozenset[int]:
        """Storage nodes that neither auto-admin nor another node hears."""
        return frozenset(self._control.situation().health.silent)

    @property
    def summary(self) -> Summary:
        """Health counts of partitions and nodes."""
        return summary(self._control.situation())

    @property
    def routers(self) -> list[common_pb2.RouterRecord]:
        """Routers that watch the catalog."""
        return self._watches.routers()

    @property
    def member(self) -> admin_pb2.MemberRecord:
        """This member as it sees itself."""
        return self._gathering.status()

    @property
    def serving(self) -> bool:
        """Whether this member leads, and has a catalog."""
        return self._control.serving

    @property
    def leader_known(self) -> bool:
        """Whether this member leads, or hears the heartbeats of one that does."""
        return self.serving or self._gathering.follows

    def waiting_for(self) -> str:
        """What this member still lacks; empty when a rolling restart may stop the next one."""
        core = self._member.core
        in_sync = core is not None and core.in_sync(self._member.clock.boottime())
        return "" if in_sync else "this member is not in sync with a leader"

    async def start(self, faults: Handlers | None = None) -> None:
        """Load the state and serve; where this is the only member, return once it leads.

        `faults` are the fault controller's handlers. Raises StateError, SettingsError, and OSError for its port.
        """
        await self._gathering.load()
        self._identity = MemberGuard(self._settings, self._transport, self._member, self._control)
        if self._settings.fork:
            self._periodic.append(self._identity.record_fork)
        await self.keys.check_start()
        self._server = await self._transport.serve(self._settings.listen, self._handlers(faults or Handlers()))
        self._member.start_work(self._control.run())
        self._member.start()
        self._gathering.start()
        self._member.start_work(self._control.running_time.keep())
        self._member.start_work(self.time_keeper.run())
        self._member.start_work(self._links.watch.run())
        self._member.start_work(self.splits.run())
        self._member.start_work(self._levels.run())
        self._member.start_work(self.keys.run())
        self._member.start_work(publish_policy(self._control, self._adoption, self._settings))
        self._member.start_work(run_periodically(self._control, self._adoption, self._member.clock, self._periodic))
        self._member.start_work(self.archive.run(self._transport, self._random))
        self._member.start_work(self.archive.check_shared(self._transport, self._random))
        if not self._settings.ephemeral:
            self._member.start_work(provide_ledger(self._control, self._tables, self._member.clock))
        if not self._settings.others:
            leading = self._member.tasks.essential(self._until(lambda: self.serving))
            await asyncio.wait([leading])
            if leading.cancelled():  # the member has stopped; `run` raises the error that caused it
                await self.run()
            await self.keys.check_start()  # again, since the saved catalog lags behind the log

    def keep_roster(self) -> None:
        """Remember the routers and replicators, in a cluster where no launcher knows them. Call it after `start`."""
        self._member.start_work(keep_roster(self._control, self._adoption, self._watches))

    async def run(self) -> None:
        """Block until `stop`. Raises the error of an essential task."""
        await self._member.tasks.wait()

    async def stop(self) -> None:
        """Hand over leadership, close all streams and stop listening."""
        await self._member.stop()
        if self.key_ring is not None:
            await self.key_ring.close()
        if self._server is not None:
            await self._server.stop()

    def _recover(self, catalog: Catalog, clock: Clock) -> CatalogChange | None:
        if not recovery_steps.is_due(catalog.topology, self._control.view):
            return None
        return recovery_steps.with_recovery_step(catalog, self._control.situation(), clock.wall())

    def _may_have_one_zone(self) -> bool:
        """Return whether a recovery has made one zone enough, so that nothing may wait for a second zone's clock."""
        topology = self.topology
        return bool(running_recovery(topology)) or self._control.view.has_sole_voter()

    def _watch_work(self, catalog: Catalog) -> None:
        self._work.observe((*running_jobs(catalog.topology), *self.archive.work()), self._control.now())

    def _record_events(self, wall: float) -> None:
        names = {id_: node.name for id_, node in self.topology.nodes.items()}
        self._events.observe(names, self.topology.partitions, self._control.view, self._control.now(), wall)

    async def list_begun_lazy(self, *, for_good: bool) -> list[int]:
        """Return the partitions that began lazy, after any change under way. With `for_good`, no later one will."""
        self._tables.creates_lazy_partitions &= not for_good
        topology = await self._control.change(lambda _: None)  # changes nothing, but queues behind the others
        return [each.id for each in topology.partitions.values() if each.began_lazy()]

    async def add_followers(self, partitions: Collection[int]) -> None:
        """Order followers for those of these partitions that are still lazy."""
        await self._control.change(
            lambda catalog: with_followers(catalog, filter(None, map(catalog.topology.partition, partitions)))
        )

    async def clear(self) -> bool:
        """Remove all tables at once if that leaves the catalog of a new cluster, and return whether it did."""
        topology = await self._control.change(without_any_table)
        return not topology.tables and is_clearable(topology)

    # --- leadership ---

    def _role_changed(self) -> None:
        if not self._control.serving:
            self._adoption.forget()
            self._events.forget_view()
            self._work = WorkWatch()
            for stream in list(self._streams):
                stream.close()

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            self._decided.clear()
            await self._decided.wait()

    async def _leads(self) -> bool:
        """Whether this member leads; waits a little while that is not decided."""
        if self.serving:
            return True
        with suppress(TimeoutError):
            async with asyncio.timeout(DECIDE_SECONDS):
                await self._until(lambda: self.serving or bool(self._member.leader_address))
        return self.serving

    def _elsewhere(self) -> common_pb2.CatalogUpdate:
        """The redirect that a non-leader sends instead of the catalog."""
        return common_pb2.CatalogUpdate(
            cluster_id=self._settings.cluster_id, not_leader=True, leader=self._member.leader_address
        )

    def _handlers(self, faults: Handlers) -> Handlers:
        of_leader: dict[str, UnaryHandler] = {
            "Admin/CreateTable": self._tables.create,
            "Admin/UpdateTable": self._tables.update,
            "Admin/DeleteTable": self._tables.delete,
            "Admin/DiscardStreams": self._tables.discard_streams,
            "Admin/DropTombstones": self._tables.drop_tombstones,
            "Admin/PutUser": self._users.put,
            "Admin/DeleteUser": self._users.delete,
            "Admin/ChangeRecord": self._records.change,
            "Admin/Rows": self._rows.answer,
            SPLIT_METHOD: self.splits.request,
            "Admin/Nodes": self._nodes.answer,
            "Admin/Usage": self.admission.usage,
            "Admin/HotKeys": self.admission.hot_keys,
            ARCHIVE_METHOD: self.archive.answer,
        }
        return Handlers(
            unary={
                **faults.unary,
                **{name: partial(self._changed, self._audit.around(name, each)) for name, each in of_leader.items()},
                **self._identity.handlers,
                "Admin/RollCall": self.node_attester.answer,
                "Admin/Recover": self._audit.around("Admin/Recover", self._answer_recovery),
                ACCEPT_LOSS_METHOD: self._audit.around(ACCEPT_LOSS_METHOD, partial(accept_loss, self._member)),
                "Admin/Refresh": self._refresh,
                "Admin/Status": self._status,
                ADMIN_PROBE: echo,
                MEMBER_METHOD: self._gathering.answer,
            },
            streams={
                **faults.streams,
                "Node/Session": partial(self._served, self._sessions.serve),
                "Admin/Watch": partial(self._served, self._watch),
            },
        )

    async def _changed(self, change: UnaryHandler, message: bytes) -> bytes:
        """Serve a call that only the leader may answer, or redirect to the leader.

        The redirect is a `TableReply` for every method, since all replies use the same field numbers for it.
        """
        if await self._leads():
            try:
                return await change(message)
            except NotLeader:
                _log.info("leadership was lost before a table was changed")
            except LeadershipLost:
                lost = admin_pb2.TableReply(not_leader=True, in_doubt=True, leader=self._member.leader_address)
                return lost.SerializeToString()
        return admin_pb2.TableReply(not_leader=True, leader=self._member.leader_address).SerializeToString()

    async def _served(self, serve: StreamHandler, stream: Stream) -> None:
        """Serve a stream while this member leads, then redirect and close it."""
        if await self._leads():
            self._streams[stream] = None
            try:
                await serve(stream)
            except NotLeader, LeadershipLost:
                _log.debug("a stream ends, as this member leads no longer")
            except OSError as error:
                _log.warning("a stream ends, as its change could not be saved: %s", error)
            finally:
                self._streams.pop(stream, None)
        else:
            with suppress(TransportError):
                await stream.send(self._elsewhere().SerializeToString())

    async def _answer_recovery(self, message: bytes) -> bytes:
        return await self._recovery_handler(message)

    @cached_property
    def _recovery_handler(self) -> UnaryHandler:
        from trizone.autoadmin.recovery.calls import RecoveryCalls  # late, because most clusters never need it

        parts = self._control, self._member, self._gathering, self._adoption, self.archive, self._identity
        return RecoveryCalls(*parts).answer

    async def _watch(self, stream: Stream) -> None:
        if not self._adoption.is_overdue:
            await self._watches.serve(stream)

    async def _refresh(self, message: bytes) -> bytes:
        request = admin_pb2.WatchRequest.FromString(message)
        if self._foreign_peers.refuse(request.cluster_id, "a caller of Admin/Refresh"):
            return common_pb2.CatalogUpdate(cluster_id=self._settings.cluster_id).SerializeToString()
        if not await self._leads() or not await self._member.confirm() or self._adoption.is_overdue:
            return self._elsewhere().SerializeToString()
        self._levels.report(request)
        self._identity.note_refusals(request.refusals)
        self._links.note(request.broken_links)
        self._certificates.note_poll(request, self._control.now())
        return self._control.difference(request.epoch, request.version)

    async def _status(self, message: bytes) -> bytes:
        request = admin_pb2.StatusRequest.FromString(message)
        if self._foreign_peers.refuse(request.cluster_id, "a caller of Admin/Status"):
            return admin_pb2.StatusReply().SerializeToString()
        live = self._control.live()
        reported = self._certificates.current(self._levels.watchers.values(), self._control.now())
        return admin_pb2.StatusReply(
            catalog=common_pb2.CatalogUpdate.FromString(self._control.difference(0, 0)),
            nodes=[seen.whole_report() for node, seen in sorted(self._control.view.nodes.items()) if node in live],
            routers=self.routers,
            replicators=self._watches.replicators(),
            pid=os.getpid(),
            member=self._levels.with_progress(self.member),
            archive=self.archive.status(),
            work=self._work.to_wire(self._control.now()),
            loads=self.splits.loads(),
            key_problem=self.keys.problem,
            key_hiding=self.keys.hiding,
            node_failures=self.node_attester.failures,
            region=self.region,
            refusals=self._identity.refusals(),
            broken_links=self._links.current(),
            stalled_nodes=self._control.stall_watch.stalls.to_wire(),
            catalog_problems=self._adoption.problems(),
            expiring_certificates=[*self.expiring_certificates(), *reported],
            faults=self.active_faults(),
            events=[*self._events.events, *self._audit.events()],
        ).SerializeToString()
