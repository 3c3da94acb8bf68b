"""Why a storage node is impaired, as nodes report it and operators read it.

An impaired node still logs and votes. While other nodes can take them, it gets no leaders, reads or new replicas.
"""

from enum import StrEnum
from typing import Final


class Impairment(StrEnum):
    """The reason for which a node is impaired. The values appear in frames, reports, metrics and the status."""

    NO_SPACE = "no-space"
    FULL_LOG = "full-log"
    HUNG_DISK = "hung-disk"
    SLOW_DISK = "slow-disk"
    SLOW_PROCESS = "slow-process"
    SLOW_NETWORK = "slow-network"
    FAILING_LINKS = "failing-links"


SLOWNESS: Final = frozenset(
    {Impairment.SLOW_DISK, Impairment.SLOW_PROCESS, Impairment.SLOW_NETWORK, Impairment.FAILING_LINKS}
)
"""The reasons that rest on a comparison with other nodes. Only one zone at a time is impaired for them."""

REMEDIES: Final[dict[str, str]] = {
    Impairment.NO_SPACE: "Make room on its disk, or add a node to its zone.",
    Impairment.FULL_LOG: (
        "Its log shrinks once its replicas are verified or repaired. If that lasts, read the node's log, or raise "
        "log_bytes_max."
    ),
    Impairment.HUNG_DISK: (
        "Check its disk and the kernel's log. Its replicas are rebuilt on spare nodes after replace_after."
    ),
    Impairment.SLOW_DISK: "Check its disk and what else uses it, or drain the node.",
    Impairment.SLOW_PROCESS: "Check its machine for CPU limits, swapping and busy neighbours, or drain the node.",
    Impairment.SLOW_NETWORK: "Check the network between it and the other zones, or drain the node.",
    Impairment.FAILING_LINKS: (
        "Check the MTU, the bandwidth and the packet loss between it and the other zones, or drain the node."
    ),
}


class Shortage(StrEnum):
    """What limits a storage node that works as well as its resources allow."""

    MEMORY = "memory"
    CPU = "cpu"


SHORTAGE_REMEDIES: Final[dict[str, str]] = {
    Shortage.MEMORY: "Unless it has just started, give it more memory or a disk with more IOPS, or add nodes.",
    Shortage.CPU: "Give it a whole core of its own, or add nodes. If leaders keep changing, raise timer_scale.",
}
