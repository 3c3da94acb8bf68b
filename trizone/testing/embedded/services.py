"""Runs all services of a small cluster on one event loop, over in-memory transports.

`trizone.Cluster` and the test server are built on this. Auto-admin is the service that places partitions. With lazy
partitions, each starts with one replica, and gets its followers only when a test needs them (`followers.py`).
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, Self
from urllib.parse import quote

from trizone.api.http.buffers import UnsentReplies
from trizone.autoadmin.consensus.state import MemoryState
from trizone.autoadmin.fault_controller import FaultController
from trizone.autoadmin.service import AutoAdmin
from trizone.cluster.catalog.splits import SplitDetail
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.clients.commands import AdminConnection, SplitPartition, ThrottleTable, follow_job
from trizone.cluster.encryption.key_ring import key_ring_of
from trizone.cluster.faults.agent import FaultAgent
from trizone.cluster.faults.messages import StoppedNodes
from trizone.cluster.faults.slow_disk import SyncDelay
from trizone.cluster.ids import cluster_id, zones_of
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryServer, MemoryTransport
from trizone.cluster.objects.storage import BUCKETS
from trizone.cluster.runtime.clock import Clock, SystemClock
from trizone.cluster.runtime.executor import InlineExecutor, ThreadExecutor
from trizone.cluster.runtime.local_disk import UnsyncedDisk
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.runtime.tasks import Tasks, start
from trizone.cluster.security.credentials import KnownKey
from trizone.cluster.settings import AutoAdminSettings, ReplicatorSettings, RouterSettings, StorageNodeSettings
from trizone.cluster.timekeeping.agreed_clock import AgreedClock
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.router.embedding import Router
from trizone.storagenode.faults import NodeFaults
from trizone.storagenode.node import Seams, StorageNode
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.testing.embedded.followers import add_all_followers

if TYPE_CHECKING:
    from trizone.replicator.service import Replicator

PAUSE_S = 0.002
CATALOG_S = 3.0
"""How long to wait until the storage nodes have seen a change of the catalog."""
CLEARS_MAX = 200
"""After this many resets in place a new cluster starts, which frees the logs of the deleted tables."""
RESTART_S = 0.5
"""How long a service stays down after an essential task failed, as a process does until the launcher restarts it."""
SEGMENT_BYTES = 4 << 20
"""Smaller than a real node's: a test writes little and wants to start at once."""
KEY_SETTINGS = (
    "encryption_key_file",
    "kms_endpoint",
    "kms_default_key",
    "kms_access_key_id",
    "kms_secret_access_key",
    "key_check_interval",
)
"""Those of `router_settings` that all services get."""

_log = logging.getLogger("trizone.launcher.services")  # its released name in JSON logs


class Services:
    """Auto-admin, one storage node per zone and a router; ready when `async with` has entered."""

    def __init__(
        self,
        region: str,
        folder: Path,
        network: MemoryNetwork | None = None,
        replicator: dict[str, Any] | None = None,
        *,
        auto_admins: int = 1,
        credentials: tuple[str, str] | None = None,
        router_settings: Mapping[str, Any] | None = None,
        admin_settings: Mapping[str, Any] | None = None,
        clock: Clock | None = None,
        replies: UnsentReplies | None = None,
        lazy_partitions: bool = False,
        **node_settings: Any,
    ) -> None:
        """Configure the cluster. `node_settings` and `router_settings` override defaults. `auto_admins` is 1 or 3.

        Clusters of several regions share a `network`, and each starts a replicator with the settings in `replicator`,
        mainly `peers`. `credentials` are an admin's access key and secret; with them, requests must be signed.
        `lazy_partitions` has no effect with several regions or auto-admins, or if index reads wait less than usual.
        """
        router_settings = router_settings or {}
        is_simple = replicator is None and auto_admins == 1 and "index_wait_seconds" not in router_settings
        self._is_lazy = lazy_partitions and is_simple
        self._clears = 0
        self._adding_followers = asyncio.Lock()
        self._region = region
        self._folder = folder
        self.buckets_folder = (folder / "archive" / BUCKETS).absolute()
        """Has the buckets, unless the settings name another archive or an S3 endpoint."""
        encryption = {name: value for name, value in router_settings.items() if name in KEY_SETTINGS}
        self.node_settings: dict[str, Any] = {"log_segment_bytes": SEGMENT_BYTES, **encryption, **node_settings}
        storage = {name: value for name, value in router_settings.items() if name.startswith(("archive", "s3_"))}
        archive = f"file://{quote(bytes(folder.absolute()))}/archive"  # `as_uri` would import an HTTP client
        self._storage_settings: dict[str, Any] = {"archive": archive, **storage}
        self._admin_settings = {**self._storage_settings, **encryption, **(admin_settings or {})}
        self._router_settings = router_settings
        self._running: dict[str, AsyncExitStack] = {}  # by node name; closing a stack kills its node
        self._replicator_settings = replicator
        self._known_keys = [KnownKey(User("user", 0.0, admin=True), *credentials)] if credentials else []
        self._network = network or MemoryNetwork()
        self._clock = clock or SystemClock()
        self._replies = replies
        self._random = SystemRandom()
        self._cluster_id = cluster_id(self._random)
        self._stack = AsyncExitStack()
        self._tasks = Tasks()
        self._turn = asyncio.Lock()  # faults and failures both stop and start nodes
        self.faults = FaultController(self._cluster_id, self._clock, self._supervise, shares_loop=True)
        self._killed: frozenset[str] = frozenset()  # the nodes that injected faults keep down
        self._admin_addresses = _admin_addresses(self._cluster_id, auto_admins)
        self.nodes: list[StorageNode] = []
        self.auto_admins: list[AutoAdmin] = []
        self.router: Router
        self.replicator: Replicator | None = None

    async def __aenter__(self) -> Self:
        """Start all services. Raises any startup error."""
        async with AsyncExitStack() as stack:
            stack.push_async_callback(self._tasks.stop)
            for address in self._admin_addresses:
                await self._start_auto_admin(stack, address)
            for zone in zones_of(self._region):
                self.nodes.append(await self._start_node(zone))
                stack.push_async_callback(self.kill, self.nodes[-1].settings.name)
            while self.auto_admin.live_nodes < len(self.nodes) or not all(map(_knows_leader, self.auto_admins)):  # noqa: ASYNC110 (there is no event to wait for)
                await asyncio.sleep(PAUSE_S)
            self.router = await self._start_router(stack, self._router_settings)
            if self._replicator_settings is not None:
                self.replicator = await self._start_replicator(stack, self._replicator_settings)
            self._stack = stack.pop_all()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Stop all services in reverse order."""
        await self._tasks.stop()
        await self.faults.close()
        await self._stack.aclose()

    async def add_followers(self, for_good: bool = False) -> None:
        """Give all lazy partitions their three replicas, and with `for_good` all later ones too. Raises ApiError."""
        async with self._adding_followers:
            if self._is_lazy:
                await add_all_followers(lambda: self.auto_admin, lambda: self.running_nodes, for_good=for_good)
                self._is_lazy = not for_good

    async def clear(self) -> bool:
        """Empty an idle cluster that has served only small tables. Return False if it must be replaced instead."""
        self._clears += 1
        is_idle = self._is_lazy and self.faults.is_unused and not self.router.executor.outstanding
        if not (is_idle and self._clears <= CLEARS_MAX and self.auto_admin.serving):
            return False
        if not await self.auto_admin.clear():
            return False
        return await self.router.catalog.wait_for(*self.auto_admin.topology.at)

    async def kill(self, name: str) -> None:
        """Stop a storage node without a handover or a clean shutdown, unless it is down. Raises ValueError."""
        self._index_of(name)  # checks the name
        if (stack := self._running.pop(name, None)) is not None:
            await stack.aclose()

    async def restart(self, name: str) -> None:
        """Start a storage node on its data and address, after killing it if it runs. Raises ValueError."""
        await self.kill(name)
        index = self._index_of(name)
        self.nodes[index] = await self._start_node(self.nodes[index].settings.zone, self.nodes[index].address)

    async def split(self, table: str, at: object = None, *, partition: int = 0) -> tuple[int, int]:
        """Split a partition of the table, and return the ids of its two halves. See `Cluster.split`."""
        async with self._admin_connection() as admin:
            job = await follow_job(admin.run, await admin.run(SplitPartition(table, at, partition)))
        detail = job.details(SplitDetail)
        if job.state != "COMPLETED":
            raise RuntimeError(f"partition {detail.parent} did not split: {job.note}")
        await self.router.catalog.refresh()
        return detail.left, detail.right

    async def set_throttling(self, table: str, switch: Literal["on", "off", "default"]) -> None:
        """Switch the table's throttling, and wait until the router and the running nodes know it."""
        async with self._admin_connection() as admin:
            await admin.run(ThrottleTable(table, switch))
            changed_at = (await admin.topology()).at
        await self.router.catalog.refresh()
        with suppress(TimeoutError):  # a node that is frozen or cut off follows later
            async with asyncio.timeout(CATALOG_S):
                for node in self.nodes:
                    while node.settings.name in self._running and node.topology.at < changed_at:  # noqa: ASYNC110
                        await asyncio.sleep(PAUSE_S)

    @asynccontextmanager
    async def _admin_connection(self) -> AsyncIterator[AdminConnection]:
        """Connect to auto-admin. An ApiError in the block becomes ValueError, or CommandError if it is unavailable."""
        async with AsyncExitStack() as stack:
            try:
                await self.add_followers()
                admin = AdminClient(self._transport(stack), self._admin_addresses)
                yield AdminConnection(admin, Topology(self._cluster_id), SystemRandom())
            except ApiError as error:
                if error.status == 503:
                    raise CommandError(error.message, code=1) from None
                raise ValueError(error.message) from None

    async def add_router(self, **settings: Any) -> Router:
        """Start another router, on a port of its own."""
        return await self._start_router(self._stack, settings)

    async def _supervise(self, nodes: StoppedNodes) -> None:
        """Kill and restart nodes as the faults demand. A frozen node runs on, while transports hold its messages."""
        before = self._killed
        self._killed = nodes.killed
        async with self._turn:
            for name in sorted(before ^ nodes.killed):
                if name in before:
                    await self.restart(name)
                else:
                    await self.kill(name)

    async def _restart_if_it_fails(self, name: str, running: asyncio.Task[Exception | None]) -> None:
        await asyncio.wait([running])
        if running.cancelled() or running.result() is None:
            return
        _log.error("storage node %s failed, and starts again", name, exc_info=running.result())
        async with self._turn:
            await self.kill(name)
            await asyncio.sleep(RESTART_S)
            if name not in self._killed and name not in self._running:
                await self.restart(name)

    def _index_of(self, name: str) -> int:
        names = [node.settings.name for node in self.nodes]
        if name not in names:
            raise ValueError(f"there is no node {name!r}; the nodes are {', '.join(names)}")
        return names.index(name)

    def _transport(self, stack: AsyncExitStack) -> MemoryTransport:
        transport = MemoryTransport(self._network)
        stack.push_async_callback(transport.close)
        return transport

    def _executor(self, stack: AsyncExitStack, name: str) -> ThreadExecutor:
        executor = ThreadExecutor(name)
        stack.callback(executor.close)
        return executor

    @property
    def running_nodes(self) -> list[StorageNode]:
        """The storage nodes that are not killed."""
        return [node for node in self.nodes if node.settings.name in self._running]

    @property
    def auto_admin(self) -> AutoAdmin:
        """The member of auto-admin that leads; the first one while none does."""
        return next((member for member in self.auto_admins if member.serving), self.auto_admins[0])

    async def _start_auto_admin(self, stack: AsyncExitStack, address: str) -> None:
        settings = AutoAdminSettings(
            cluster_id=self._cluster_id,
            region=self._region,
            faults="on",
            data=str(self._folder),
            listen=address,
            peers=tuple(other for other in self._admin_addresses if other != address),
            **{"ephemeral": True, **self._admin_settings},
        )
        transport = self._transport(stack)
        executor = InlineExecutor()
        parts = settings, MemoryState(), transport, executor, AgreedClock(self._clock), self._random

        def new_member() -> AutoAdmin:
            member = AutoAdmin(*parts, lazy_partitions=self._is_lazy)
            member.active_faults = self.faults.active_faults
            return member

        members = self.auto_admins
        index = len(members)  # a restart replaces the member at this index
        members.append(new_member())
        stack.push_async_callback(lambda: members[index].stop())
        await members[index].start(self.faults.handlers)
        faults = FaultAgent(settings, transport)
        stack.push_async_callback(faults.stop)
        await faults.start(members[index].time_keeper)  # a restarted member keeps the name and the clock

        async def restart_if_it_fails() -> None:
            while True:
                try:
                    return await members[index].run()
                except Exception:
                    _log.exception("auto-admin failed, and starts again")
                await members[index].stop()
                await asyncio.sleep(RESTART_S)
                members[index] = new_member()
                await members[index].start(self.faults.handlers)

        self._tasks.restarting("auto_admin", restart_if_it_fails)

    async def _start_node(self, zone: str, address: str = "127.0.0.1:0") -> StorageNode:
        async with AsyncExitStack() as stack:
            node = await self._run_node(stack, zone, address)
            self._running[node.settings.name] = stack.pop_all()
        return node

    async def _run_node(self, stack: AsyncExitStack, zone: str, address: str) -> StorageNode:
        data = self._folder / zone
        settings = StorageNodeSettings(
            cluster_id=self._cluster_id,
            region=self._region,
            faults="on",
            name=f"{zone}-1",
            zone=zone,
            listen=address,
            data=str(data),
            ephemeral=True,
            auto_admins=self._admin_addresses,
            **self.node_settings,
        )
        disk = UnsyncedDisk()
        faults = FaultAgent(settings, self._transport(stack))
        clock = AgreedClock(self._clock)
        sync_delay = SyncDelay(clock, is_allowed=True)
        if (ring := key_ring_of(settings, clock, self._random)) is not None:
            stack.push_async_callback(ring.close)
        seams = Seams(
            clock=clock,
            disk=disk,
            stores=LmdbStores(disk, f"{data}-partitions", f"{data}-trash", clock.wall, syncs=False),
            transport=faults.transport,
            random=self._random,
            log_executor=sync_delay.inline_executor(),
            executor=self._executor(stack, zone),
            ring=ring,
            lazy_partitions=self._is_lazy,
        )
        node = StorageNode(settings, seams)
        await node.start()
        running = start(node.run)
        self._tasks.restarting("storage_node", partial(self._restart_if_it_fails, settings.name, running))
        stack.push_async_callback(_kill, node, running, self._network.server(node.address), seams)
        stack.push_async_callback(faults.stop)
        await faults.start(node.assembly.control.time_keeper, NodeFaults(node, sync_delay).apply)
        return node

    async def _start_router(self, stack: AsyncExitStack, overrides: Mapping[str, Any]) -> Router:
        settings = RouterSettings(
            cluster_id=self._cluster_id,
            region=self._region,
            faults="on",
            auto_admins=self._admin_addresses,
            seeds=tuple(node.address for node in self.nodes),
            regions=self._regions(),
            auth="enforce" if self._known_keys else "off",
            **{"capture_values": True, "gather_seconds_max": 0.0, **self._storage_settings, **overrides},
        )
        transport = self._transport(stack)
        router = Router(
            settings,
            transport,
            AgreedClock(self._clock),
            self._random,
            known_keys=self._known_keys,
            lazy=True,
            replies=self._replies,
            add_followers=self.add_followers,
        )
        stack.push_async_callback(router.stop)
        await router.start(shared=False)
        return router

    def _regions(self) -> tuple[str, ...]:
        """Return the names of all regions, or none without a replicator."""
        if self._replicator_settings is None:
            return ()
        peers = self._replicator_settings.get("peers", ())
        return (self._region, *(peer.partition("=")[0] for peer in peers))

    async def _start_replicator(self, stack: AsyncExitStack, overrides: dict[str, Any]) -> Replicator:
        from trizone.replicator.service import Replicator

        settings = ReplicatorSettings(
            cluster_id=self._cluster_id,
            region=self._region,
            faults="on",
            auto_admins=self._admin_addresses,
            seeds=tuple(node.address for node in self.nodes),
            **overrides,
        )
        faults = FaultAgent(settings, self._transport(stack))
        stack.push_async_callback(faults.stop)
        replicator = Replicator(settings, faults.transport, AgreedClock(self._clock), self._random)
        await faults.start(replicator.time_keeper)
        stack.push_async_callback(replicator.stop)
        await replicator.start()
        return replicator


def _admin_addresses(cluster_id: str, count: int) -> tuple[str, ...]:
    """Return an address for each member of auto-admin. In memory a host may have any name."""
    return tuple(f"auto-admin-{number}.{cluster_id}:7000" for number in range(1, count + 1))


def _knows_leader(member: AutoAdmin) -> bool:
    return member.serving or member.member.leader > 0  # the leader's id, or 0 while none is known


async def _kill(node: StorageNode, running: asyncio.Task[Any], server: MemoryServer, seams: Seams) -> None:
    """Stop as a killed process would. The threads end first: they must not use a file that is closed."""
    running.cancel()
    await server.crash()
    await asyncio.wait([running])
    await asyncio.to_thread(seams.executor.close)
    node.abandon()
