"""A whole cluster in one thread: the real storage nodes, auto-admin and routers over simulated machines.

Each member lives on a machine of its own, which keeps its disk over the lives of its process. LMDB is real, in a
scratch folder.
"""

import asyncio
import errno
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Coroutine
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

from msgspec.structs import replace

from tests.simulation.checkers.durability import Durability
from tests.simulation.harness.agreed_log import AgreedLog
from tests.simulation.harness.keys import SimulatedKeys
from tests.simulation.harness.network import SimulatedNetwork, SimulatedTransport
from tests.simulation.harness.shape import Shape
from tests.simulation.harness.stores import OFTEN, WatchedStores, large_store_bytes
from tests.simulation.harness.trace import Trace
from tests.support.power_cuts import PowerCutDisk
from tests.support.scratch import scratch_folder
from tests.support.simulated.disk import SimulatedDisk
from tests.support.simulated.loop_guard import fail_at_teardown
from tests.support.simulated.machine import CutShort, SeededRandom, SimulatedClock, SimulatedExecutor, Slowness
from tests.support.simulated.objects import MemoryObjectStorage
from tests.support.simulated.process import Process, current_process
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest, HttpResponse, Respond
from trizone.autoadmin.consensus.state import MemoryState
from trizone.autoadmin.service import AutoAdmin
from trizone.cluster.blocks.scratch import Scratch
from trizone.cluster.net.transport import Handlers
from trizone.cluster.security.credentials import KnownKey
from trizone.cluster.settings import AutoAdminSettings, RouterSettings, StorageNodeSettings
from trizone.cluster.timekeeping.agreed_clock import AgreedClock
from trizone.dynamo.errors import ApiError
from trizone.replication.roll_call import WAIT_SECONDS
from trizone.router.service import Router
from trizone.storagenode.core.identity import IdentityError
from trizone.storagenode.core.log_errors import LogError, LogFull
from trizone.storagenode.node import Seams, StorageNode
from trizone.storagenode.replicas.error_log import tell_tests
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.store import StoreError

CLUSTER_ID = "simulated"
REGION = "us-east-1"
AUTO_ADMIN_PORT = 7000
NODE_PORT = 7100
DRIFT_MAX = 0.01
SKEW_MAX = 15.0


@dataclass(frozen=True)
class Place:
    """Where a cluster is: its region, what the names of its machines begin with, and all regions there are, if it is
    not the only one."""

    region: str = REGION
    prefix: str = ""
    regions: tuple[str, ...] = ()
    replicators: tuple[str, ...] = ()


class Member(ABC):
    """A machine and the process on it. `start` begins a life, `crash` ends it."""

    def __init__(self, cluster: SimulatedCluster, name: str) -> None:
        self.name = name
        self.process: Process | None = None
        self.dying = False
        self.lives = 0
        self.roll_call_s = WAIT_SECONDS
        self._cluster = cluster
        self._random = cluster.random(name)
        self._transport: SimulatedTransport | None = None
        self._wake_process: Callable[[], None] | None = None
        self.clock = SimulatedClock(
            skew=self._random.uniform(-SKEW_MAX, SKEW_MAX),
            drift=self._random.uniform(-DRIFT_MAX, DRIFT_MAX),
            boot_offset=self._random.uniform(0, 1e6),
        )
        self.new_agreed_clock = AgreedClock
        self.agreed_clock = AgreedClock(self.clock)
        """The process's clock, which each life begins anew. `clock` is the machine's."""

    @property
    def up(self) -> bool:
        """Whether there is a process."""
        return self.process is not None

    @property
    def down(self) -> bool:
        """Whether a life may begin."""
        return self.process is None and not self.dying

    @property
    def is_paused(self) -> bool:
        """Whether the machine stands still, with its clocks."""
        return self._wake_process is not None

    def pause(self) -> None:
        """Stop the process, its timers and the machine's clocks, until `wake` or a crash. Only a life can be paused."""
        if self.process is not None and not self.is_paused:
            self._cluster.trace.note(f"{self.name} is paused")
            self.clock.pause()
            self._wake_process = asyncio.get_running_loop().pause(self.process)

    def wake(self) -> None:
        """End a pause, if there is one."""
        wake_process, self._wake_process = self._wake_process, None
        if wake_process is not None:
            self._cluster.trace.note(f"{self.name} wakes")
            self.clock.wake()
            wake_process()

    def start(self) -> None:
        """Begin a life."""
        assert self.down
        self.lives += 1
        self._cluster.trace.note(f"{self.name} starts")
        if self._transport is not None:
            self._transport.restored()
        self._transport = self._cluster.network.transport(self.name)
        self.process = Process(self.name, self._cluster.failed)
        self.agreed_clock = self.new_agreed_clock(self.clock)
        self._begin(self.process, self._transport)

    @abstractmethod
    def _begin(self, process: Process, transport: SimulatedTransport) -> None:
        """Start what runs on this machine."""

    async def crash(self, *, power_lost: bool = False) -> None:
        """End this life: the process is killed, or the whole machine loses power."""
        process = self.process
        if process is None:
            return
        self.wake()
        self.process, self.dying = None, True
        self._cluster.trace.note(f"{self.name} {'loses power' if power_lost else 'is killed'}")
        assert self._transport is not None
        self._transport.die(power_lost=power_lost)
        try:
            self._dying()
            await process.kill()
            self._died(power_lost=power_lost)
        finally:
            self.dying = False

    def _dying(self) -> None:  # noqa: B027 (nothing to do is an answer)
        """Before the process is unwound."""

    def _died(self, *, power_lost: bool) -> None:  # noqa: B027 (likewise)
        """After it was."""

    def configure(self, **settings: Any) -> None:
        """Change the settings of later lives. `roll_call_seconds` stands for the short wait, which users cannot set."""
        self.roll_call_s = settings.pop("roll_call_seconds", self.roll_call_s)
        self._settings = replace(self._settings, **settings)

    def seeded(self) -> SeededRandom:
        """A source of chance for one life."""
        return SeededRandom(self._random.getrandbits(62))


class NodeMember(Member):
    """A storage node."""

    def __init__(self, cluster: SimulatedCluster, name: str, zone: str) -> None:
        super().__init__(cluster, name)
        self.zone = zone
        self.disk = SimulatedDisk()
        self.node: StorageNode | None = None
        self.executors: list[SimulatedExecutor] = []
        self.log_slowness, self.store_slowness = Slowness(), Slowness()
        self.folder = cluster.folder / name
        self.store_disk = PowerCutDisk(self.folder / "partitions")
        self.stores_class = WatchedStores
        self.durability: Durability | None = None
        self.closed_cleanly = False
        self.disk_fails = False
        """Whether a failing disk is why this life may end with an error."""
        self.log_is_damaged = self.needs_new_disk = False
        """Whether bits of its log have flipped; and whether it could not start any more because of that."""
        self.may_be_refused = False
        self.refusal = ""
        """Whether another machine has a copy of its disk; and why a life has ended because of that."""
        self.stores_are_damaged = False
        self.open_files = ExitStack()
        """What the kernel would close at the end of this life."""
        self.met_quota = False
        """Whether a write of this life has failed for lack of space, although the disk has some."""
        sizes = {} if cluster.small_stores else {"large_store_bytes": large_store_bytes(cluster.seed)}
        self._settings = StorageNodeSettings(
            cluster_id=CLUSTER_ID,
            region=cluster.place.region,
            name=name,
            zone=zone,
            data="data",
            listen=f"{name}:{NODE_PORT}",
            auto_admins=cluster.auto_admin_addresses,
            volume_is_encrypted=True,
        )
        self.configure(**{**sizes, **cluster.shape.settings})

    def _begin(self, process: Process, transport: SimulatedTransport) -> None:
        self.watch_disks()
        self.executors = [
            SimulatedExecutor(Random(self._random.getrandbits(62)), slowness=slowness)
            for slowness in (self.log_slowness, self.store_slowness)
        ]
        seams = Seams(
            clock=self.agreed_clock,
            disk=self.disk,
            stores=self._stores(),
            transport=transport,
            random=self.seeded(),
            log_executor=self.executors[0],
            executor=self.executors[1],
            ring=self._cluster.keys.ring(self.name, self.clock),
            checkpoints=OFTEN,
            lazy_partitions=self._cluster.is_lazy,
            cpu_seconds=lambda: process.cpu_s,
            on_error=partial(_fail_run, process),
            roll_call_s=self.roll_call_s,
        )
        self.node = StorageNode(self._settings, seams)
        process.start(self._live(self.node))

    def watch_disks(self) -> None:
        """Check that the disks alone can rebuild all replicas. Other disks, or a damaged log, begin a new check."""
        if self._settings.ephemeral:
            return
        if self.durability is None or self.log_is_damaged or not self.durability.watches(self.disk, self.store_disk):
            self.durability = Durability(self.disk, self.store_disk, self.folder / "partitions", self._lacks_base)

    def _lacks_base(self, problem: str) -> None:
        if self.durability is not None and self.durability.watches(self.disk, self.store_disk):
            self._cluster.failed(self.name, AssertionError(problem))
            fail_at_teardown(f"{self.name}: {problem}")

    async def _live(self, node: StorageNode) -> None:
        try:
            await node.start()
            current_process().guards_loop = True
            await node.run()
            self.closed_cleanly = True
        except Exception as error:
            if not self.ends_by(error):
                raise
            self._cluster.trace.note(f"{self.name} ends: {error!r}")
        self._cluster.start_work(self.crash())

    def ends_by(self, error: BaseException) -> bool:
        """Whether a failing disk, and nothing else, is why this life ends."""
        if isinstance(error, BaseExceptionGroup):
            return all(self.ends_by(each) for each in error.exceptions)
        if self.may_be_refused and isinstance(error, IdentityError):
            self.refusal = str(error)
            return True
        if self.log_is_damaged and isinstance(error, LogError):
            self.needs_new_disk = True
            return True
        if (self.disk.capacity is not None or self.met_quota) and isinstance(error, LogFull):
            return True  # it was to stop, and could not write what was left
        if self.stores_are_damaged and isinstance(error, StoreError) and self.node and self.node._stopping.is_set():
            return True  # it was to stop, and has discarded a store that it could not sync
        return self.disk_fails and isinstance(error, OSError | LogError | StoreError)

    def _stores(self) -> WatchedStores:
        stores = self.stores_class(
            self.store_disk, f"{self.folder}/partitions", f"{self.folder}/trash", self.agreed_clock.wall
        )
        stores.may_be_damaged = lambda: self.stores_are_damaged
        return stores

    def crash_at(self, operation: str, skipped: int, *, power_lost: bool) -> None:
        """Crash before the disk's operation of this kind that follows `skipped` others."""
        left = skipped

        def fault(found: str, _path: str) -> OSError | None:
            nonlocal left
            if found == operation:
                left -= 1
                if left < 0:
                    self.disk.fault = None
                    self._cluster.start_work(self.crash(power_lost=power_lost))
                    raise CutShort
            return None

        self.disk.fault = fault

    def fail_at(self, operation: str, skipped: int, lasting: bool) -> None:
        """Let the disk fail with EIO at an operation of this kind, after `skipped` others; `lasting`: from then on."""
        left, self.disk_fails = skipped, True

        def fault(found: str, path: str) -> OSError | None:
            nonlocal left
            if found != operation:
                return None
            left -= 1
            if left >= 0:
                return None
            if not lasting:
                self.disk.fault = None
            return OSError(errno.EIO, "the disk fails", path)

        self.disk.fault = fault

    @property
    def leads(self) -> bool:
        """Whether it leads a partition, as it believes."""
        node = self.node
        return node is not None and hasattr(node, "replicas") and any(hosted.serving for hosted in node.replicas)

    def hosted_all(self) -> list[HostedReplica]:
        """The replicas on it; none while it is down or starts."""
        node = self.node
        return list(node.replicas) if node is not None and hasattr(node, "replicas") else []

    def hosted_of(self, table: str) -> list[HostedReplica]:
        """Return its replicas of one table, without those of indexes and internal tables."""
        replicas = self.hosted_all()
        found = self.node.topology.table_named(table) if replicas else None
        if found is None:
            return []
        own = {each.id for each in self.node.topology.partitions.values() if each.table == found.id}
        return [each for each in replicas if each.partition_id in own]

    def stop_cleanly(self) -> None:
        """Order the node to end as on SIGTERM; its process goes away once it has."""
        if self.node is not None and self.process is not None:
            self.process.call(self.node.stop)

    def hand_over_all(self) -> None:
        """Order the node to let others lead, as a planned move does."""
        node = self.node
        if node is not None and self.process is not None and hasattr(node, "replicas"):
            for hosted in node.hosted_all():
                self.process.call(node.parts.hand_overs.to_any, hosted)

    def _dying(self) -> None:
        if not self.disk_fails:
            self.disk.fault = None  # a crash at an operation that did not come
        self.disk.kill()

    def _died(self, *, power_lost: bool) -> None:
        node, self.node = self.node, None
        self.disk_fails, self.met_quota = self.disk.fault is not None, False
        if node is not None and hasattr(node, "upkeep"):
            scrub = node.upkeep.scrub
            self._cluster.totals["damage found"] += scrub.damaged_rows + scrub.wrong_sums + scrub.differences
        if node is not None and hasattr(node, "registry"):
            self._cluster.totals["elections"] += node.elections_won
            self._cluster.totals["checkpoints"] += node.upkeep.checkpointing.taken
            self._cluster.totals["snapshots installed"] += node.transfers.installer.installed
        if node is not None and hasattr(node, "assembly") and node.assembly.encrypting.rewritten:
            self._cluster.totals["stores encrypted"] += node.assembly.encrypting.rewritten
        closed, self.closed_cleanly = self.closed_cleanly, False
        if node is not None and not closed:
            if hasattr(node, "parts"):
                node.abandon()
            else:
                node._opened.close()
        self.open_files.close()
        if self.durability is not None:
            self.durability.check_pages()
        if power_lost:
            self.lose_power()

    def lose_disk(self) -> None:
        """The next life begins on an empty disk."""
        assert self.down
        self._cluster.trace.note(f"{self.name} gets an empty disk")
        self.disk = SimulatedDisk()
        self.log_is_damaged = self.needs_new_disk = False
        self._forget_stores()

    def lose_power(self) -> None:
        """The machine, on which nothing runs any more, loses what was not synced."""
        self.disk.crash(self._random)
        self.store_disk.cut_power(self._random)

    def _forget_stores(self) -> None:
        self.store_disk.wipe()


def _fail_run(process: Process, error: Exception) -> None:
    """Count an error that a node has contained like one that has ended a task."""
    process.failed(process.name, error)
    tell_tests(error)


class AutoAdminMember(Member):
    """A member of auto-admin; its state is durable."""

    def __init__(self, cluster: SimulatedCluster, name: str, partitions: int) -> None:
        super().__init__(cluster, name)
        self.further_handlers: Handlers | None = None
        self.service: AutoAdmin | None = None
        self._state = MemoryState()
        self._settings = AutoAdminSettings(
            cluster_id=CLUSTER_ID,
            region=cluster.place.region,
            data="data",
            listen=f"{name}:{AUTO_ADMIN_PORT}",
            peers=tuple(peer for peer in cluster.auto_admin_addresses if not peer.startswith(f"{name}:")),
            partitions_per_table=partitions,
            replace_after=cluster.shape.replace_after,
            volume_is_encrypted=True,
        )

    def _begin(self, process: Process, transport: SimulatedTransport) -> None:
        executor = SimulatedExecutor(Random(self._random.getrandbits(62)))
        ring = self._cluster.keys.ring(self.name, self.clock)
        self.service = AutoAdmin(
            replace(self._settings, ephemeral=self._cluster.is_lazy),
            self._state,
            transport,
            executor,
            self.agreed_clock,
            self.seeded(),
            self._cluster.storage,
            ring,
            lazy_partitions=self._cluster.is_lazy,
        )
        self.service._member.new_attester = partial(self.service._member.new_attester, wait_s=self.roll_call_s)
        process.start(self.service.start(self.further_handlers))

    def lose_disk(self) -> None:
        """The next life begins on an empty disk."""
        assert self.down
        self._state = MemoryState()


class RouterMember(Member):
    """A router. Clients hand it requests where its HTTP front would."""

    def __init__(self, cluster: SimulatedCluster, name: str, silence: float) -> None:
        super().__init__(cluster, name)
        self.router: Router | None = None
        self.ready = False
        self.on_start: Callable[[Router], None] = lambda _: None
        """Called in each life, as part of the process."""
        self.known_keys: list[KnownKey] = []
        self.turn_s = 0.0
        """If not 0, requests are read together at this interval, as by a busy router."""
        self._unread: list[tuple[HttpRequest, Respond]] = []
        self._awaited: dict[asyncio.Future[HttpResponse], None] = {}
        self.disk = SimulatedDisk()
        self._settings = RouterSettings(
            cluster_id=CLUSTER_ID,
            region=cluster.place.region,
            name=name,
            auto_admins=cluster.auto_admin_addresses,
            seeds=cluster.node_addresses,
            regions=cluster.place.regions,
            replicators=cluster.place.replicators,
            silent_node_seconds=silence,
            export_needs_recovery=False,  # the stories also interrupt exports of live tables
        )

    def _begin(self, process: Process, transport: SimulatedTransport) -> None:
        storage, unlock = self._cluster.storage, self._cluster.keys.unlock(self.name)
        parts = self._settings, transport, self.agreed_clock, self.seeded()
        scratch = Scratch(self.disk, ".", SimulatedExecutor(Random(self.lives)), SeededRandom(self.lives), 0)
        self.router = Router(*parts, known_keys=self.known_keys, storage=storage, unlock=unlock, scratch=scratch)
        process.start(self._live(self.router))

    async def _live(self, router: Router) -> None:
        await router.join()
        router.jobs.start()
        self.on_start(router)
        self.ready = True

    def _dying(self) -> None:
        self.ready = False
        awaited, self._awaited = self._awaited, {}
        for answered in awaited:
            if not answered.done():
                answered.set_exception(ConnectionResetError(f"{self.name} died"))

    def request(self, received: HttpRequest) -> asyncio.Future[HttpResponse]:
        """Hand a request to the gateway. Raises ConnectionError; the future's may be one as well."""
        if self.router is None or self.process is None or not self.ready:
            raise ConnectionRefusedError(f"{self.name} does not listen")
        answered: asyncio.Future[HttpResponse] = asyncio.get_running_loop().create_future()
        self._awaited[answered] = None

        def respond(answer: HttpResponse) -> None:
            if self._awaited.pop(answered, "gone") is None and not answered.done():
                answered.set_result(answer)

        if not self.turn_s:
            self.process.call(self.router.queue.add, received, respond)
            return answered
        if not self._unread:
            asyncio.get_running_loop().call_later(self.turn_s, self._read, self.process, self.router)
        self._unread.append((received, respond))
        return answered

    def _read(self, process: Process, router: Router) -> None:
        unread, self._unread = self._unread, []
        for each in unread:
            process.call(router.queue.add, *each)


def auto_admin_names(count: int, prefix: str = "") -> list[str]:
    """Auto-admin's members."""
    return [f"{prefix}auto-admin", *(f"{prefix}auto-admin-{number}" for number in range(2, count + 1))]


class SimulatedCluster:
    """All members, their network and their trace. `silence`: after so many seconds routers give up on a node that says
    nothing. `network`: one that several clusters share. `small_stores`: stores become large only at the product's
    default size, and not at the seed's `large_store_bytes`."""

    def __init__(
        self,
        seed: int,
        *,
        small_stores: bool = False,
        routers: int = 2,
        shape: Shape | None = None,
        silence: float = 0.5,
        auto_admins: int = 0,
        place: Place = Place(),
        network: SimulatedNetwork | None = None,
    ) -> None:
        self.seed, self.small_stores = seed, small_stores
        self.folder = scratch_folder()
        self.storage = MemoryObjectStorage("bucket")
        self.place = place
        self.shape = shape or Shape()
        auto_admins = auto_admins or self.shape.auto_admins
        self.trace = Trace() if network is None or network.trace is None else network.trace
        self.agreed = AgreedLog()
        self.keys = SimulatedKeys(self.random("keys"))
        self.totals: Counter[str] = Counter()
        """What the nodes did in all their lives: elections won, checkpoints taken and snapshots installed."""
        self.is_lazy = False
        """Whether services that start now have lazy partitions."""
        self.restored: set[str] = set()
        """The nodes that were given an older copy of their disk."""
        self.closed = False
        self.failures: list[str] = []
        self.server_errors: list[str] = []
        self.on_try: Callable[[bool], None] = lambda _: None
        """Told of each try of a client that has reached a router: whether it failed through the cluster's fault."""
        self.network = network or SimulatedNetwork(self.random("network"), self.trace)
        names = auto_admin_names(auto_admins, place.prefix)
        nodes = [(place.prefix + name, zone) for name, zone in self.shape.nodes]
        self.auto_admin_addresses = tuple(f"{name}:{AUTO_ADMIN_PORT}" for name in names)
        self.node_addresses = tuple(f"{name}:{NODE_PORT}" for name, _ in nodes)
        self.auto_admins = [AutoAdminMember(self, name, self.shape.partitions) for name in names]
        self.nodes = [NodeMember(self, name, zone) for name, zone in nodes]
        self.clones: list[NodeMember] = []
        """Machines with a copy of a node's disk. They are no members, so nothing restarts them."""
        self.routers = [
            RouterMember(self, f"{place.prefix}router-{number}", silence) for number in range(1, routers + 1)
        ]
        self._work: set[asyncio.Task[None]] = set()

    @property
    def auto_admin(self) -> AutoAdminMember:
        """The member of auto-admin that leads, as far as it knows; the first one if none does."""
        leads = [member for member in self.auto_admins if member.service is not None and member.service.serving]
        return next((member for member in leads if member.up), self.auto_admins[0])

    @property
    def members(self) -> list[Member]:
        """Every machine."""
        return [*self.auto_admins, *self.nodes, *self.routers]

    until = staticmethod(until)  # for programs outside the repository that drive a simulated cluster

    def random(self, purpose: str) -> Random:
        """A source of chance of its own for each purpose, so that one more draw here changes nothing there."""
        return Random(f"{self.seed}/{self.place.prefix}{purpose}")

    def failed(self, name: str, error: BaseException) -> None:
        """Something broke that nobody foresaw. An ApiError is an answer, which whoever waits for the task gives."""
        nodes = (*self.nodes, *self.clones)
        if isinstance(error, ApiError) or any(node.ends_by(error) for node in nodes if node.name == name):
            return
        self.failures.append(f"{name}: {error!r}")
        self.trace.note(f"{name} FAILED {error!r}")

    def start_work(self, work: Coroutine[Any, Any, None]) -> None:
        """Run `work` beside everything else, as nobody's process."""
        task = asyncio.get_running_loop().create_task(work, context=self.network.context)
        self._work.add(task)
        task.add_done_callback(self._worked)

    def _worked(self, task: asyncio.Task[None]) -> None:
        self._work.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.failures.append(f"the simulation itself: {error!r}")

    def start(self) -> None:
        """Start every machine that is down, those whose disk was given up with an empty one."""
        for node in self.nodes:
            if node.down and node.needs_new_disk:
                node.lose_disk()
        for member in self.members:
            if member.down:
                member.start()

    async def close(self) -> None:
        """Kill everything."""
        self.closed = True
        for member in (*self.members, *self.clones):
            await member.crash()
