"""The leader's end of the storage nodes' sessions.

A *session* is a stream on which a node sends reports to auto-admin's leader, and receives the catalog. Its first report
is complete; later ones may be `partial` or `unchanged`. `control.view` accumulates them.

Each report names the (epoch, version) of the node's copy of the catalog, where (0, 0) stands for none. A copy that is
newer than auto-admin's shows that auto-admin has lost its state, and `adoption` then recovers the catalog from the
nodes. The `attester` remembers how often each node has flushed, so that the node can detect lost writes after a start.
"""

import asyncio
import logging
from contextlib import suppress
from functools import partial

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.catalog.changes import with_node
from trizone.autoadmin.catalog_sender import CatalogSender
from trizone.autoadmin.consensus.member import NotLeader
from trizone.autoadmin.executor import Control
from trizone.autoadmin.foreign_peers import ForeignPeers
from trizone.autoadmin.levels import Levels
from trizone.autoadmin.node_attester import NodeAttester
from trizone.autoadmin.recovery.beginning import is_of_lost_branch, with_unknown_lost_node
from trizone.autoadmin.splits.service import SplitControl
from trizone.cluster.catalog.convert import node_from_wire
from trizone.cluster.clients.admin import RESUME_WINDOW_S
from trizone.cluster.net.transport import Stream, TransportError
from trizone.cluster.runtime.tasks import Tasks, TurnLimit
from trizone.cluster.wire import node_pb2

REPORTS_PER_TURN = 32
"""The most reports handled in one turn of the event loop, so that a burst does not delay auto-admin's heartbeats."""

_log = logging.getLogger(__name__)


class NodeSessions:
    """Each node has one session: a newer one replaces it."""

    def __init__(
        self,
        control: Control,
        adoption: Adoption,
        levels: Levels,
        foreign_peers: ForeignPeers,
        splits: SplitControl,
        tasks: Tasks,
        attester: NodeAttester,
    ) -> None:
        self._attester = attester
        self._control = control
        self._adoption = adoption
        self._levels = levels
        self._foreign_peers = foreign_peers
        self._splits = splits
        self._tasks = tasks
        self._sessions: dict[int, Stream] = {}  # by node
        self._turns = TurnLimit(REPORTS_PER_TURN)
        self._started_at = control.now()
        self._told_removed: set[int] = set()

    async def serve(self, stream: Stream) -> None:
        """A node's session: reports come up, the catalog and then every change go down."""
        message = await stream.receive()
        if message is None:
            return
        await self._turns.take()
        if not self._control.serving:
            return
        first = node_pb2.Report.FromString(message)
        if self._foreign_peers.refuse(first.cluster_id, f"storage node {first.node.name} at {first.node.address}"):
            return
        if first.unchanged or first.partial:
            return  # the full report was lost; the next session sends it again
        node = first.node.node
        if node not in self._control.topology.former_nodes and is_of_lost_branch(self._control.topology, first):
            await self._control.change(partial(with_unknown_lost_node, place=node_from_wire(first.node)))
        if node in self._control.topology.former_nodes:
            await self._tell_removed(first, stream)
            return
        if await self._refuse_old_node(first, stream):
            return
        if (older := self._sessions.get(node)) is not None:
            older.close()
        self._sessions[node] = stream
        pushing: asyncio.Task[None] | None = None
        try:
            self._attester.heard(first)
            await self._take_report(first)
            _log.info("storage node %s (%s) is here", first.node.name, first.node.zone, extra={"node": node})
            sender = CatalogSender(self._control, stream, *self._trusted_copy(first))
            pushing = self._tasks.restarting("catalog_push", partial(self._push, first, sender))
            while (message := await stream.receive()) is not None:
                await self._turns.take()
                report = node_pb2.Report.FromString(message)
                self._attester.heard(report)
                if await self._refuse_old_node(first, stream):  # the cluster may require a newer version by now
                    break
                if not await self._take_later_report(first, report, stream, sender):
                    break
        finally:
            if pushing is not None:
                pushing.cancel()
            if self._sessions.get(node) is stream:
                del self._sessions[node]
                self._control.lost(node)
                self._adoption.lost(node)
                _log.info("storage node %s is gone", first.node.name, extra={"node": node})

    async def _take_later_report(
        self, first: node_pb2.Report, report: node_pb2.Report, stream: Stream, sender: CatalogSender
    ) -> bool:
        """Take a report that follows the `first` of its session. Return whether the session goes on."""
        node = first.node.node
        if self._adoption.is_foreign(first):
            return False  # its next session is refused, with the reason
        if self._adoption.is_left_out(node):
            await self._adoption.consider()
            return True
        if (report.unchanged or report.partial) and node not in self._control.view.nodes:
            return False  # the view has lost this node; its next session sends a full report
        if report.unchanged:
            if self._sessions.get(node) is stream:
                self._control.heard(report)
                await self._adoption.consider()
            return True
        if self._sessions.get(node) is stream:
            await self._take_report(report)
        if report.catalog_version == 0:  # the node could not apply the delta: resend the whole catalog
            sender.restart(0, 0)
        return True

    async def _push(self, first: node_pb2.Report, sender: CatalogSender) -> None:
        """Send the node the catalog and its changes, unless and until that would overwrite a newer copy."""
        with suppress(NotLeader):
            await self._control.until(lambda _: not self._adoption.is_rival(first.node.node))
            if self._control.serving and not self._adoption.is_foreign(first):
                await sender.run()

    def _trusted_copy(self, report: node_pb2.Report) -> tuple[int, int]:
        """The version from which a node gets deltas, so that a failover does not send the whole catalog to all.

        After a rollback of auto-admin, a node's version may belong to a lost history, to which deltas do not apply. So
        a version other than the current one is trusted only if both of these hold; otherwise the result is (0, 0):

        - A leader has confirmed it within `RESUME_WINDOW_S` (`report.resumes`), and this process is older than that. A
          rollback takes a restart, so none can have happened since.
        - It is not above `inherited`, the version at which this member began to lead.
        """
        at = report.catalog_epoch, report.catalog_version
        resumes = report.resumes and self._control.now() - self._started_at > RESUME_WINDOW_S
        is_trusted = at == self._control.topology.at or (resumes and at <= self._control.inherited)
        return at if is_trusted and not self._is_blank(report) else (0, 0)

    def _is_blank(self, report: node_pb2.Report) -> bool:
        """Return whether the node's copy has never had a table, although the catalog has."""
        return report.HasField("history") and not report.history and self._control.topology.is_founded

    async def _refuse_old_node(self, report: node_pb2.Report, stream: Stream) -> bool:
        """Refuse a node that is too old, unless its copy shows that this catalog is about to be replaced."""
        if (report.catalog_epoch, report.catalog_version) > self._control.topology.at:
            return False
        return await self._levels.refuse(stream, f"storage node {report.node.name}", report.supported_level)

    async def _tell_removed(self, report: node_pb2.Report, stream: Stream) -> None:
        """Notify a removed node of its removal, and ignore its reports until it closes the stream."""
        if report.node.node not in self._told_removed:
            self._told_removed.add(report.node.node)
            _log.warning("storage node %s is refused: it was removed from the cluster", report.node.name)
        with suppress(TransportError):
            await stream.send(self._control.difference(0, 0))
            while await stream.receive() is not None:
                pass

    async def _take_report(self, report: node_pb2.Report) -> None:
        """Record a report, register the node if it is new or has changed, and pass on its finished splits.

        `with_node` is tried first outside `change`, which queues behind all other changes. If every report waited
        there, a long queue would make the node seem silent.
        """
        node, topology = report.node.node, self._control.topology
        self._adoption.heard(report)
        if self._is_blank(report) and (report.catalog_epoch, report.catalog_version) > topology.at:
            report.catalog_epoch = report.catalog_version = 0  # those are versions of another catalog
        if not self._adoption.is_left_out(node):
            self._control.heard(report)
        await self._adoption.consider()
        if not (self._adoption.needed or self._adoption.is_rival(node) or self._adoption.is_foreign(report)):
            place = node_from_wire(report.node)
            if with_node(self._control.catalog, place) is not None:
                await self._control.change(lambda catalog: with_node(catalog, place))
            self._splits.heard(report)
