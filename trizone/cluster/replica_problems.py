"""Why a replica does not work, as nodes report it and operators read it."""

from enum import StrEnum
from typing import Final


class ReplicaProblem(StrEnum):
    """The problem of one replica, which `REMEDIES` explains. The values appear in reports, metrics and the status."""

    HALTED = "halted"
    STRANDED = "stranded"
    REPAIRING = "repairing"
    WAITING = "waiting"
    LEADERLESS = "leaderless"
    EMPTY = "empty"
    FULL = "full"
    LOCKED = "locked"
    REPLAYING = "replaying"
    FAILING = "failing"


REMEDIES: Final[dict[str, str]] = {
    ReplicaProblem.STRANDED: (
        "No intact copy was found. Start the nodes that are down, or restore the table from a backup."
    ),
    ReplicaProblem.REPAIRING: "The node rebuilds it from an intact copy. Check the node's disk.",
    ReplicaProblem.WAITING: "After a start it waits for its peers. Start the nodes that are down.",
    ReplicaProblem.LEADERLESS: "It hears no leader. Check the other nodes and the network between them.",
    ReplicaProblem.EMPTY: (
        "It fetches a snapshot from its leader. If that lasts, check both nodes' logs and free space."
    ),
    ReplicaProblem.FULL: "It cannot store writes. Make room on the node's disk.",
    ReplicaProblem.LOCKED: "It lacks its table's keys. Check the key service.",
    ReplicaProblem.REPLAYING: "It serves again once it has applied its log.",
    ReplicaProblem.HALTED: (
        "This is a bug; the node's log has the traceback. Restart with a fixed release, or restore or delete the table."
    ),
    ReplicaProblem.FAILING: "This is a bug; the node's log has the traceback. The replica's other work goes on.",
}


def error_detail(work: str, position: int, error_type: str) -> str:
    """Describe an unforeseen error for the operator."""
    return f"unforeseen {error_type} in {work} at position {position}"
