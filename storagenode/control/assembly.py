"""Assembles the node's reports to auto-admin, and its session with it."""

from collections.abc import Callable

from trizone.cluster.catalog.topology import NodePlace
from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.runtime.cpu import CpuUse
from trizone.cluster.timekeeping.keeper import TimeKeeper
from trizone.storagenode.control.admin_session import AdminSession
from trizone.storagenode.control.reports import Reports
from trizone.storagenode.core.local_catalog import LocalCatalog
from trizone.storagenode.feeds.propagation import Propagation
from trizone.storagenode.impairment.room import RecoveryRoom
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.transfer.transfers import Transfers


class Control:
    """`place` returns the node's addresses. The node runs each function in `loops` as a task."""

    def __init__(
        self,
        parts: NodeParts,
        transport: CheckedTransport,
        catalog: LocalCatalog,
        place: Callable[[], NodePlace],
        indexes: Propagation,
        transfers: Transfers,
        room: RecoveryRoom,
        cpu: Callable[[], CpuUse],
        *,
        has_key_service: bool,
    ) -> None:
        settings, clock = parts.settings, parts.clock
        self.time_keeper = TimeKeeper(clock, transport, parts.topology, settings.name, parts.identity.node)
        self.reports = Reports(
            parts,
            place,
            catalog,
            indexes,
            cpu,
            lambda: parts.plain.is_gone,
            has_key_service=has_key_service,
            flush_counts=parts.attester.roll_call.flush_counts,
            copies=transfers.installer.copies,
            room=room.report,
        )
        self.session = AdminSession(
            clock, self.reports, transport, settings.auto_admins, settings.report_interval, transport.leader
        )
        self.loops = [parts.usage.renew_budgets, parts.usage.report_load, self.time_keeper.run]
