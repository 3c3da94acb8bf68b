"""A process's copy of catalog and topology.

Auto-admin may be down for any time. The copy then stays in use, and storage nodes supply theirs (`Node/Catalog`) to a
process that starts meanwhile. Of several copies, the one with the highest (epoch, version) counts.

Normally auto-admin's leader pushes each change over a stream, the *watch*. Version 0 means that there is no copy yet,
and a request with that version asks for the whole catalog. An update also names the feature level that processes must
support. If this one is too old for it, `refused` raises.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial

from google.protobuf.message import DecodeError
from msgspec import MsgspecError

from trizone.cluster.catalog.convert import update_from_wire
from trizone.cluster.catalog.topology import Topology, UpdateRefused
from trizone.cluster.clients.admin import AdminClient, NoLeaderError, Updates
from trizone.cluster.clients.archive import ArchiveClient
from trizone.cluster.clients.changes import CatalogChanges
from trizone.cluster.features import SUPPORTED_LEVEL, TooOldError, check_level
from trizone.cluster.identity.leader_contact import LeaderContact
from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import Stream, Transport, TransportError
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2
from trizone.dynamo.backoff import Backoff

BACKOFF_MIN = 0.1
BACKOFF_MAX = 2.0
REFRESH_TIMEOUT = 0.3
"""Seconds that a request waits for a newer catalog before it uses the local copy."""
NODES_ASKED_MAX = 16
COPY_TIMEOUT = 2.0
"""Seconds that a peer has to send the catalog while no request waits for it."""
VISIBLE_TIMEOUT = 5.0

_log = logging.getLogger(__name__)


class CatalogClient:
    """This process's view of tables, partitions and nodes. `changes` has the calls that change them.

    `auto_admins` and `seeds` (storage nodes) are addresses. `record` identifies this watcher to auto-admin. `start`
    begins the watch.
    """

    def __init__(
        self,
        transport: Transport,
        cluster_id: str,
        auto_admins: Iterable[str],
        seeds: Iterable[str] = (),
        record: common_pb2.RouterRecord | None = None,
        contact: LeaderContact | None = None,
    ) -> None:
        self._transport = transport
        self._cluster_id = cluster_id
        self._admin = AdminClient(transport, auto_admins, contact)
        self.changes = CatalogChanges(self._admin, cluster_id, self._catch_up)
        self.archive = ArchiveClient(self._admin, cluster_id)
        self._seeds = list(seeds)
        self._record = record
        self.region_levels: dict[str, int] = {}
        """The required level of each linked region, which a replicator reports to auto-admin; 0: unknown."""
        self.refusals: Callable[[], list[str]] = list
        """Returns the refused calls that a replicator reports to auto-admin, for the status."""
        self.broken_links: Callable[[], list[node_pb2.BrokenLink]] = list
        """Returns a replicator's faulty links to other regions, for the status."""
        self.expiring_certificates: Callable[[], list[common_pb2.ExpiringCertificate]] = list
        """Returns this process's certificates whose renewal is due, for the status."""
        self._refusal: TooOldError | None = None
        self._topology = Topology(cluster_id)
        self._polls = 0
        self._changed: dict[asyncio.Future[None], None] = {}  # ordered, to keep the simulation deterministic
        self._refreshing: asyncio.Task[bool] | None = None
        self._polling: asyncio.Task[None] | None = None
        self._tasks = Tasks()
        self._stream: Stream | None = None
        self._owes_announcement = False

    @property
    def topology(self) -> Topology:
        """The newest view."""
        return self._topology

    @property
    def watching(self) -> bool:
        """Whether a watch on auto-admin is open."""
        return self._stream is not None

    def start(self) -> None:
        """Follow the catalog until `close`."""
        self._tasks.restarting("catalog_watch", self._follow)

    async def close(self) -> None:
        """Stop following."""
        self._tasks.cancel()
        if self._refreshing is not None:
            self._refreshing.cancel()
        if self._stream is not None:
            self._stream.close()

    async def announce(self) -> None:
        """Send auto-admin the changed `record` or certificates. Without a watch, the next one does."""
        self._owes_announcement = self._stream is None
        if self._stream is not None:
            with suppress(TransportError):
                await self._stream.send(self._watch_request(self._topology.version).SerializeToString())

    # --- reading ---

    async def ready(self) -> None:
        """Return once there is any view at all. Raises TooOldError."""
        while not self._topology.version:
            if self._refusal is not None:
                raise self._refusal
            await self._change()

    async def refused(self) -> None:
        """Never returns. Raises TooOldError once the cluster requires a newer version than this process runs."""
        while self._refusal is None:
            await self._change()
        raise self._refusal

    async def wait_for(self, epoch: int, version: int, timeout: float = VISIBLE_TIMEOUT) -> bool:  # noqa: ASYNC109
        """Return once the view is at (`epoch`, `version`) or newer; False when that takes over `timeout` seconds."""
        try:
            async with asyncio.timeout(timeout):
                while self._topology.at < (epoch, version):
                    await self._change()
        except TimeoutError:
            return False
        return True

    async def refresh(self) -> None:
        """As `confirm`, for callers that go on with the local copy either way."""
        await self.confirm()

    async def confirm(self) -> bool:
        """Fetch a newer view, for at most `REFRESH_TIMEOUT` seconds. A failing peer never makes it raise.

        Returns whether auto-admin responded. The view then includes everything committed before this call.
        """
        if self._refreshing is not None:
            await asyncio.shield(self._refreshing)  # it may have been answered before this call
        return await asyncio.shield(self._refresh_soon())

    def _refresh_soon(self) -> asyncio.Task[bool]:
        if self._refreshing is None:
            self._refreshing = asyncio.create_task(self._ask())
            self._refreshing.add_done_callback(self._refreshed)
        return self._refreshing

    async def _catch_up(self, epoch: int, version: int) -> None:
        """Wait briefly for the watch to deliver a change that this process has made, and otherwise fetch it."""
        if not (self.watching and await self.wait_for(epoch, version, REFRESH_TIMEOUT)):
            await self.refresh()

    # --- following ---

    async def _follow(self) -> None:
        """Watch the auto-admins in turn, forever. Poll storage nodes while none is available."""
        backoff = Backoff(BACKOFF_MIN, BACKOFF_MAX)
        while True:
            try:
                if await self._admin.follow("Admin/Watch", self._watch):
                    backoff.reset()
                else:
                    await self._ask_nodes(REFRESH_TIMEOUT if self._topology.version else COPY_TIMEOUT)
            except TooOldError as error:
                self._refuse(error)
                return
            await asyncio.sleep(backoff.next())

    async def _watch(self, stream: Stream, updates: Updates) -> None:
        self._owes_announcement = False
        try:
            await stream.send(self._watch_request(self._topology.version).SerializeToString())
            async for update in updates:
                self._stream = stream  # only an update shows that this member leads
                if not self._take(update):
                    await stream.send(self._watch_request(0).SerializeToString())
                elif self._owes_announcement:  # something changed between the request and its first update
                    await self.announce()
        finally:
            self._stream = None

    def _watch_request(self, version: int) -> admin_pb2.WatchRequest:
        return admin_pb2.WatchRequest(
            cluster_id=self._cluster_id,
            epoch=self._topology.epoch,
            version=version if self._topology.history.id else 0,  # changes may not fit a blank catalog
            router=self._record,
            supported_level=SUPPORTED_LEVEL,
            region_levels=self.region_levels,
            refusals=self.refusals(),
            broken_links=self.broken_links(),
            expiring_certificates=self.expiring_certificates(),
        )

    def _take(self, update: common_pb2.CatalogUpdate) -> bool:
        """Apply an update. Returns False if it does not fit this copy, so that the whole catalog is needed."""
        try:
            if update.cluster_id == self._cluster_id:
                if (update.epoch, update.version) <= self._topology.at and self._topology.history.id:
                    return True
                check_level(update.required_level)
            topology = self._topology.with_update(update_from_wire(update))
        except TooOldError as error:
            self._refuse(error)
            return True
        except UpdateRefused as error:
            _log.info("catalog update refused: %s", error)
            return False
        except (MsgspecError, ValueError) as error:
            _log.warning("catalog update is not readable: %s", error)
            return True
        if topology is not self._topology:
            self._topology = topology
            self._wake()
        return True

    def _refuse(self, error: TooOldError) -> None:
        self._refusal = error
        self._wake()

    def _wake(self) -> None:
        for future in self._changed:
            if not future.done():
                future.set_result(None)

    async def _change(self) -> None:
        """Return at the next change of the view."""
        future = asyncio.get_running_loop().create_future()
        self._changed[future] = None
        try:
            await future
        finally:
            self._changed.pop(future, None)

    # --- fetching ---

    def _refreshed(self, task: asyncio.Task[bool]) -> None:
        self._refreshing = None
        if not task.cancelled() and task.exception() is not None:
            _log.error("asking for the catalog failed", exc_info=task.exception())

    async def _ask(self) -> bool:
        answered = await self.ask_leader(REFRESH_TIMEOUT)
        if not answered and not self._topology.version:
            await self._ask_nodes(REFRESH_TIMEOUT)
        elif not answered and self.watching and (self._polling is None or self._polling.done()):
            # The watch may be silent too, and `_follow` would begin to poll only once that has timed out.
            self._polling = self._tasks.restarting("catalog_poll", partial(self._ask_nodes, COPY_TIMEOUT))
        return answered

    async def _ask_nodes(self, seconds: float) -> None:
        """Ask the next few storage nodes for a newer copy, and keep the newest."""
        known = {*self._seeds, *(node.address for node in self._topology.nodes.values())}
        # Ask every `stride`-th node, beginning one further at each poll.
        self._polls, stride = self._polls + 1, 1 + len(known) // NODES_ASKED_MAX
        addresses = sorted(known)[self._polls % stride :: stride]  # neighbours tend to share a zone
        await asyncio.gather(*(self.ask_node(address, seconds) for address in addresses))

    async def ask_node(self, address: str, seconds: float, node: int = 0) -> bool:
        """Fetch a storage node's copy if that is newer. With an id in `node`, no other node may answer.

        Returns whether it answered within `seconds`, so that this copy is now at least as new as the node's.
        """
        epoch, version = self._topology.at
        request = node_pb2.CatalogRequest(cluster_id=self._cluster_id, epoch=epoch, version=version).SerializeToString()
        try:
            answer = await self._transport.call(address, "Node/Catalog", request, seconds, Envelope(node))
            update = common_pb2.CatalogUpdate.FromString(answer)
        except (TransportError, OSError, DecodeError) as error:
            _log.debug("node %s did not give its catalog: %s", address, error)
            return False
        self._admin.contact.heard_of(update.leader_run)
        self._take(update)
        return update.cluster_id == self._cluster_id and (update.epoch, update.version) <= self._topology.at

    async def ask_leader(self, seconds: float) -> bool:
        """Fetch what this copy lacks. Returns whether auto-admin's leader answered within `seconds`."""
        request = self._watch_request(self._topology.version)
        try:
            async with asyncio.timeout(seconds):
                update = await self._admin.call(
                    "Admin/Refresh", request, common_pb2.CatalogUpdate, seconds, await_election=False
                )
        except NoLeaderError, TimeoutError:
            return False
        self._admin.contact.heard(update.leader_run)
        self._take(update)
        return True
