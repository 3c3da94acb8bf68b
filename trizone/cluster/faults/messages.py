"""The JSON messages between the fault controller in auto-admin and the other processes. None of them is stored.

Users inject faults to test their applications. Routers send the controller a `FaultCommand`, and it publishes the
resulting `FaultState` to the *agent* in every process. A *hit* is a request that a fault has affected. A *lease* is a
name that a client keeps renewing, so that its faults end when it dies. The *supervisor*, such as `trizone up`, kills
and suspends nodes for the controller.
"""

from typing import Any, Final, Literal

import msgspec

from trizone.cluster.faults.model import Fault, FaultStatus

WATCH: Final = "Faults/Watch"
"""A stream. The agent sends `AgentHello`, then answers each `FaultState` with its version once it is in effect."""
COMMAND: Final = "Faults/Command"
TRANSITIONS_MAX: Final = 500
"""DynamoDB's limit on simultaneous operations on tables (API reference, LimitExceededException)."""


class AgentHello(msgspec.Struct, frozen=True):
    """An agent's first message.

    `name` is a storage node's name, or another process's role. `process` is the name that operators and faults use for
    this one process, such as "router at HOST:PORT".
    """

    cluster_id: str
    name: str
    process: str = ""


class NodeLocation(msgspec.Struct, frozen=True):
    """Where a process is. Only storage nodes have a zone, and only their names are known by address."""

    name: str = ""
    zone: str = ""


class Transition(msgspec.Struct, frozen=True, omit_defaults=True):
    """A change of a table that routers show as unfinished, because of the fault slow-table.

    `status` is the table's meanwhile, and `indexes` has those of the changed indexes. `version` is that of the table's
    record before the change, and `change` the member of UpdateTable that occupies the table. If the change deletes
    something, `description` is the TableDescription before it.
    """

    table: str
    table_id: str
    status: Literal["CREATING", "UPDATING", "DELETING", "ACTIVE"]
    version: int = 0
    change: str = ""
    indexes: dict[str, str] = {}
    description: dict[str, Any] = {}


class FaultState(msgspec.Struct, frozen=True):
    """The active faults by id, oldest first, the storage nodes by address, and the digests of expired iterators.

    `transitions` are by the id of the request that began them.
    """

    version: int = 0
    faults: dict[int, Fault] = {}
    nodes: dict[str, NodeLocation] = {}
    iterators: frozenset[str] = frozenset()
    transitions: dict[str, Transition] = {}

    def of_kind(self, *kinds: str) -> list[Fault]:
        """The faults of these kinds."""
        return [fault for fault in self.faults.values() if fault.kind in kinds]


class AddFault(msgspec.Struct, frozen=True, tag=True):
    """Set a fault that the router has validated. With a `lease`, it ends at the latest when that does."""

    fault: Fault
    nodes: dict[str, NodeLocation]
    lease: str = ""


class CheckFault(msgspec.Struct, frozen=True, tag=True):
    """Fail if this deployment cannot carry the fault out. It sets nothing."""

    fault: Fault
    nodes: dict[str, NodeLocation]


class RenewLease(msgspec.Struct, frozen=True, tag=True):
    """Begin or prolong a lease, and list its faults, also the ended ones. With `clears`, end them first."""

    name: str
    clears: bool = False


class ListFaults(msgspec.Struct, frozen=True, tag=True):
    """List the active faults, or the fault with this id even if it has ended."""

    id: int | None = None


class ClearFaults(msgspec.Struct, frozen=True, tag=True):
    """End one fault or all."""

    id: int | None = None


class UnnumberedCall(msgspec.Struct, frozen=True):
    """A request of an SDK that does not number its attempts. All attempts of its call have one `digest`."""

    digest: str
    request_id: str


class CountHit(msgspec.Struct, frozen=True, tag=True):
    """Count a request against the first of these faults that is still active.

    For the fault expired-iterator, `iterator` is the digest of the request's shard iterator. A fault for first attempts
    spares a `call` that an earlier request has named.
    """

    ids: list[int]
    iterator: str = ""
    call: UnnumberedCall | None = None


class BeginTransition(msgspec.Struct, frozen=True, tag=True):
    """Count a hit as `CountHit` does, and publish each of the `phases` in turn for the fault's delay."""

    ids: list[int]
    request_id: str
    phases: list[Transition]


class CancelTransition(msgspec.Struct, frozen=True, tag=True):
    """End the transition of a request that has failed, and take back its hit."""

    request_id: str


type FaultAction = (
    AddFault | CheckFault | RenewLease | ListFaults | ClearFaults | CountHit | BeginTransition | CancelTransition
)


class FaultCommand(msgspec.Struct, frozen=True):
    """A router's call."""

    cluster_id: str
    action: FaultAction


class FaultReply(msgspec.Struct, frozen=True):
    """The faults that a command concerned, or why it failed. `version` is that of the newest `FaultState`."""

    faults: list[FaultStatus] = []
    error: str = ""
    version: int = 0
    leases: list[str] = []


class StoppedNodes(msgspec.Struct, frozen=True):
    """The storage nodes that the supervisor keeps down or suspended. All others run.

    The supervisor refuses the message unless it could also kill the nodes in `killable`.
    """

    killed: frozenset[str] = frozenset()
    frozen: frozenset[str] = frozenset()
    killable: frozenset[str] = frozenset()


def launcher_socket(pid: int, cluster_id: str) -> str:
    """The name of the socket where `trizone up` takes lines of `StoppedNodes` and answers each with `FaultReply`."""
    return f"trizone-faults/{pid}/{cluster_id}"[:99]
