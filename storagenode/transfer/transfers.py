"""Assembles the two ends of a node's transfers."""

from trizone.cluster.runtime.pace import Pace
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.transfer.sender import Sender
from trizone.storagenode.trimming.trimmer import LogTrimmer


class Transfers:
    """The transfer parts of one node, which runs each function in `loops` as a task."""

    def __init__(self, parts: NodeParts, pace: Pace, trimmer: LogTrimmer) -> None:
        self.sender = Sender(parts, pace, trimmer)
        self.installer = Installer(parts, pace)
        self.loops = [self.sender.run]
