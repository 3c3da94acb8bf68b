"""Keeps a process of this version out of a cluster that still runs below the floor.

A service calls `check` before it changes any data or serves anybody, and then runs `watch`, which notices an older
process that was unreachable at first. Both do nothing once the catalog has been lifted.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Final, NamedTuple

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import Message

from trizone.cluster.catalog.topology import NodePlace, Topology
from trizone.cluster.features import FLOOR_LEVEL
from trizone.cluster.net.envelope import Envelope, Introduction
from trizone.cluster.net.link_probes import ADMIN_PROBE
from trizone.cluster.net.transport import CallFailedError, Transport, TransportError
from trizone.cluster.process import StartError
from trizone.cluster.security.access import OPERATOR
from trizone.cluster.settings import Settings
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2
from trizone.migration.level_floor import is_below_floor, is_lifted, obeys_lower_levels

ANSWER_TIMEOUT_S: Final = 2.0
INTERVAL_S: Final = 0.5
_UNKNOWN_METHOD: Final = "Method not found!"

_log = logging.getLogger(__name__)


class _Sighting(NamedTuple):
    """A process that runs. A frozen one, which accepts connections but does not answer, has no `supported_level`."""

    name: str
    supported_level: int | None = None
    catalog: common_pb2.CatalogUpdate = common_pb2.CatalogUpdate()


class StartGuard:
    """Asks the catalog's storage nodes, and the members of auto-admin at the addresses `auto_admins`."""

    def __init__(
        self, transport: Transport, settings: Settings, auto_admins: Sequence[str], *, may_ask_status: bool = True
    ) -> None:
        """`may_ask_status` is false for a storage node with a certificate, which may only probe auto-admin."""
        self._transport = transport
        self._auto_admins = auto_admins
        self._ask_member = self._ask_auto_admin if may_ask_status else self._probe_auto_admin
        # A copy's catalog lists the nodes of its original. With this envelope, those refuse the question.
        self._sender = Introduction(OPERATOR, "", settings.cluster_id, "", settings.fork, settings.launch_id)

    async def check(self, catalog: Topology) -> None:
        """Raise StartError if an older process runs, and wait while one may only be frozen."""
        awaited: list[str] = []
        while not is_lifted(catalog) and (frozen := await self._look(catalog)):
            if frozen != awaited:
                _log.warning("waiting for %s to answer or stop: it may run an older release", ", ".join(frozen))
            awaited = frozen
            await asyncio.sleep(INTERVAL_S)

    async def watch(self, catalog: Callable[[], Topology]) -> None:
        """Raise StartError if an older process answers before the lift. Otherwise wait until cancelled."""
        while not is_lifted(catalog()):
            if is_below_floor(catalog()):
                await self._look(catalog())
            await asyncio.sleep(INTERVAL_S)
        await asyncio.Event().wait()

    async def has_founded_peer(self) -> bool:
        """Return whether another member of auto-admin answers, and has the catalog of an existing cluster."""
        answers = await asyncio.gather(*map(self._ask_auto_admin, self._auto_admins))
        return any(each.catalog.version for each in answers if each is not None)

    async def _look(self, catalog: Topology) -> list[str]:
        """Raise StartError if an older process runs below the floor. Return the frozen ones that may do so."""
        asked = [self._ask_node(node, catalog) for node in catalog.nodes.values()]
        asked += map(self._ask_member, self._auto_admins)
        running = [each for each in await asyncio.gather(*asked) if each is not None]
        is_founded = catalog.version or any(each.catalog.version or each.supported_level == 0 for each in running)
        if not is_founded or any(each.catalog.feature_level >= FLOOR_LEVEL for each in running):
            return []
        levels = {each.name: each.supported_level for each in running}
        if older := sorted(name for name, level in levels.items() if level is not None and obeys_lower_levels(level)):
            raise StartError(
                f"This version cannot join a cluster that runs below feature level {FLOOR_LEVEL}, as {older[0]} does. "
                "Start the former version here again, and then finish an upgrade to 0.7.0 first, or stop all processes "
                "before you start this version: see `trizone manual upgrades`."
            )
        return sorted(name for name, level in levels.items() if level is None)

    async def _ask_node(self, node: NodePlace, catalog: Topology) -> _Sighting | None:
        name = f"storage node {node.name} at {node.address}"
        request = node_pb2.CatalogRequest(cluster_id=catalog.cluster_id, epoch=catalog.epoch, version=catalog.version)
        try:
            report = node_pb2.Report.FromString(await self._call(node.address, "Node/Status", request, node.id))
            if report.node.node != node.id:
                return None
            update = common_pb2.CatalogUpdate.FromString(
                await self._call(node.address, "Node/Catalog", request, node.id)
            )
        except (TransportError, TimeoutError) as error:
            return _Sighting(name) if await _is_frozen(node.address, error) else None
        return _Sighting(name, report.supported_level, update)

    async def _ask_auto_admin(self, address: str) -> _Sighting | None:
        name = f"auto-admin at {address}"
        request = admin_pb2.StatusRequest(cluster_id=self._sender.cluster_id)
        try:
            reply = admin_pb2.StatusReply.FromString(await self._call(address, "Admin/Status", request))
        except (TransportError, TimeoutError) as error:
            return _Sighting(name) if await _is_frozen(address, error) else None
        # A member of another cluster sends an empty reply.
        return _Sighting(name, reply.member.supported_level, reply.catalog) if reply.HasField("member") else None

    async def _probe_auto_admin(self, address: str) -> _Sighting | None:
        """Find a member of a release before 0.7.0, which knows no probes."""
        try:
            await self._call(address, ADMIN_PROBE, Empty())
        except (TransportError, TimeoutError) as error:
            if isinstance(error, CallFailedError) and error.problem == _UNKNOWN_METHOD:
                return _Sighting(f"auto-admin at {address}", 0)
        return None

    async def _call(self, address: str, method: str, request: Message, node: int = 0) -> bytes:
        """Return the answer. Raises TransportError, or TimeoutError if none comes in time."""
        to = Envelope(node, sender=self._sender, must_be_checked=bool(self._sender.fork or self._sender.launch))
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            return await self._transport.call(address, method, request.SerializeToString(), 2 * ANSWER_TIMEOUT_S, to)


async def _is_frozen(address: str, failure: Exception) -> bool:
    """Return whether an address whose call has failed accepts connections, and then does not react.

    A call also fails at once if an earlier connection has timed out. A process that runs, or a proxy without one
    behind it, reacts when the other side hangs up.
    """
    host, _, port = address.rpartition(":")
    try:
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            reader, writer = await asyncio.open_connection(host.strip("[]"), int(port))
    except OSError:
        return False
    with closing(writer):
        if isinstance(failure, TimeoutError):
            return True
        try:
            writer.write_eof()
            await asyncio.wait_for(reader.read(1), ANSWER_TIMEOUT_S)
        except OSError as error:
            return isinstance(error, TimeoutError)
    return False
