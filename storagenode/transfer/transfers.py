"""Assembles the two ends of a node's transfers."""

from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.snapshots import Snapshots
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.transfer.sender import Sender


class Transfers:
    """The transfer parts of one node, which runs each function in `loops` as a task."""

    def __init__(self, parts: NodeParts, snapshots: Snapshots) -> None:
        self.sender = Sender(parts, snapshots.pace, snapshots.trimmer)
        self.installer = Installer(parts, snapshots.pace)
        self.loops = [self.sender.run]
