"""A node's stream to auto-admin: it sends reports and receives the catalog. The node keeps serving without it."""

import asyncio
import logging
from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from trizone.cluster.clients.admin import RESUME_WINDOW_S, AdminClient, Updates
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.identity.leader_contact import LeaderContact
from trizone.cluster.net.transport import Stream, Transport, TransportError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import common_pb2, node_pb2
from trizone.replication.lease import NEVER
from trizone.storagenode.control.reports import NodeState, ReportDelta

METHOD = "Node/Session"
RECONNECT_SECONDS = 0.2
WHOLE_INTERVALS = 30
"""Intervals between full reports. Those in between carry only changes."""
PAUSE_FACTOR = 10
PAUSE_SECONDS_MAX = 0.1
"""Changes are batched for this multiple of the last report's duration, up to this many seconds."""
DELETION_PAUSE_SECONDS = 0.003
"""The delay before a table's deletion is applied.

On a machine with few cores, the reply to DeleteTable would otherwise wait for all nodes to drop their replicas.
"""
LAZY_DELETION_PAUSE_SECONDS = 0.001
"""The same for a table whose partitions are lazy: in a test cluster, they have no followers yet."""
BURST_SECONDS = 0.02
"""After a quiet time, this much of the pauses is waived: CreateTable waits for the second or third report."""

_log = logging.getLogger("trizone.storagenode.admin_session")  # its released name in JSON logs


class SessionReports(Protocol):
    """The source of the session's reports."""

    def report(self, news: ReportDelta | None = None) -> node_pb2.Report:
        """Return the node's current state. With `news`, it includes only the replicas that changed."""
        ...

    def state(self) -> NodeState:
        """Return a value that changes whenever there is something new to report."""
        ...

    def sign_of_life(self) -> node_pb2.Report:
        """Return a report that nothing has changed since the last one."""
        ...


class AdminSession:
    """Keeps one stream to auto-admin's leader. Other members redirect to the leader and close the stream."""

    def __init__(
        self,
        clock: Clock,
        reports: SessionReports,
        transport: Transport,
        addresses: Sequence[str],
        interval: float,
        contact: LeaderContact | None = None,
    ) -> None:
        self._clock = clock
        self._reports = reports
        self._admin = AdminClient(transport, addresses, contact)
        self._interval = interval
        self._changed = asyncio.Event()
        self._updated_at = NEVER
        self._intervals = 0  # since the last full report

    def changed(self) -> None:
        """Report now rather than at the next interval, because something has changed."""
        self._changed.set()

    async def run(self, on_update: Callable[[common_pb2.CatalogUpdate], None]) -> None:
        """Report, and pass catalog updates to `on_update`, until cancelled."""
        while True:
            await self._admin.follow(METHOD, partial(self._serve, on_update))
            await asyncio.sleep(RECONNECT_SECONDS)

    async def _serve(
        self, on_update: Callable[[common_pb2.CatalogUpdate], None], stream: Stream, updates: Updates
    ) -> None:
        """Send reports and receive updates on one stream, until it ends."""
        tasks = Tasks()
        tasks.restarting("report", partial(self._report, stream))
        tasks.restarting("report_timer", self._tick)
        try:
            async for update in updates:
                if update.removed_tables and not update.tables:  # a deletion, which lists partitions unless lazy
                    await asyncio.sleep(DELETION_PAUSE_SECONDS if update.partitions else LAZY_DELETION_PAUSE_SECONDS)
                on_update(update)
                self._updated_at = self._clock.boottime()
        finally:
            tasks.cancel()

    async def _tick(self) -> None:
        while True:
            self._changed.set()
            await asyncio.sleep(self._interval)
            self._intervals += 1

    async def _report(self, stream: Stream) -> None:
        """Send a report after each change or interval: a full one, only the changes, or a sign of life."""
        told: NodeState | None = None  # the state as of the last report on this stream
        resume_at = NEVER
        try:
            while True:
                await self._changed.wait()
                self._changed.clear()
                began = self._clock.boottime()
                state = self._reports.state()
                if told is None or self._intervals >= WHOLE_INTERVALS:
                    report = self._reports.report()
                    self._intervals = 0 if told else report.node.node % WHOLE_INTERVALS  # not all nodes at once
                elif state == told:
                    report = self._reports.sign_of_life()
                else:
                    report = self._reports.report(state.since(told))
                # In a stream's first report, say whether a leader has only just confirmed this node's catalog.
                report.resumes = told is None and began - self._updated_at < RESUME_WINDOW_S
                told = state
                report.supported_level = SUPPORTED_LEVEL
                await stream.send(report.SerializeToString())
                now = self._clock.boottime()
                pause = min(PAUSE_FACTOR * (now - began), PAUSE_SECONDS_MAX)
                resume_at = max(resume_at, now - BURST_SECONDS) + pause
                await asyncio.sleep(max(resume_at - now, 0.0))
        except TransportError as error:
            _log.debug("the session with auto-admin ended: %s", error)
        finally:
            stream.close()  # else auto-admin would wait for the next report
