"""Assembles the parts that detect that this node works badly, or lacks space."""

from collections.abc import Callable

from trizone.cluster.runtime.disk import Disk
from trizone.storagenode.impairment.blame import Blame
from trizone.storagenode.impairment.meter import Meter
from trizone.storagenode.impairment.monitor import ImpairmentMonitor
from trizone.storagenode.impairment.room import RecoveryRoom
from trizone.storagenode.impairment.space_pressure import Pressure
from trizone.storagenode.replicas.node_parts import NodeParts


class Impairment:
    """The node runs `monitor`. `report_soon` asks for an early report to auto-admin."""

    def __init__(self, parts: NodeParts, disk: Disk, meter: Meter, report_soon: Callable[[], None]) -> None:
        self.room = RecoveryRoom(parts, disk, report_soon)
        self.blame = Blame(parts)
        self.pressure = Pressure(parts)
        self.monitor = ImpairmentMonitor(parts, self.pressure, self.room, meter, report_soon)
