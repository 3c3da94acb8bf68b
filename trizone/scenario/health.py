"""Derives a cluster's health, and the events of a scenario's report, from the cluster's status. Pure.

A process is *silent* if it did not answer when the status was collected. A partition is "rebuilding" while its set of
replicas changes, and its `epoch` rises with each election. Auto-admin is the control plane.
"""

from collections import Counter
from collections.abc import Iterator

from trizone.cluster.replica_problems import ReplicaProblem
from trizone.scenario.chronicle import RunEvent
from trizone.toolkit.client.findings import ROUTERS, causes_of
from trizone.toolkit.client.status_model import Status
from trizone.toolkit.terminal.text import counted

_REPAIRS: dict[str, str] = {
    ReplicaProblem.EMPTY: "fetches snapshots",
    ReplicaProblem.REPAIRING: "rebuilds damaged replicas",
    ReplicaProblem.REPLAYING: "applies its log",
}


def health_problem(status: Status) -> str:
    """Return the worst finding that says that the cluster is not whole, or "" if it has none.

    A missing node comes first, because it explains the states of the tables.
    """
    broken = {each.node for each in status.problems}
    found = [each for each in causes_of(status) if each.severity != "warning" or each.subject in broken]
    found.sort(key=lambda each: each.subject not in status.absent_nodes)
    # A run reads the status through a router, which may not have reached a new leader of auto-admin yet.
    return next((each.text.rstrip(".") for each in found if each.subject != ROUTERS), "")


def describe_lagging_replica(status: Status, earlier: Status) -> str:
    """Describe a replica that still lacks entries that its partition had applied `earlier`, or return ""."""
    applied = {each.partition: max(replica.applied or 0 for replica in each.replicas) for each in earlier.partitions}
    for each in status.partitions:
        for replica in each.replicas:
            if (replica.position or 0) < applied.get(each.partition, 0):
                return f"{replica.node} is behind in partition {each.partition}"
    return ""


def _silent(status: Status) -> set[str]:
    return {each.name for each in status.processes if each.address in status.silent}


class StatusChanges:
    """A tracker that turns successive statuses into events.

    A process counts as down only if it is silent in two statuses in a row, because a busy one may miss one.
    """

    def __init__(self) -> None:
        self._leaders: dict[int, tuple[int, str]] = {}  # the last known (epoch, leader's name), by partition
        self._silent_since: dict[str, float] = {}
        self._down: set[str] = set()
        self._repairs: set[str] = set()
        self._replacing: set[int] = set()  # the partitions whose replicas change because of a failure
        self._is_ailing = False

    def events(self, status: Status, at: float) -> list[RunEvent]:
        """Return the events since the previous status. `at` is the time of this one."""
        events = [*self._processes(status, at), *self._elections(status, at), *self._rebuilds(status, at)]
        if self._down or self._has_failure(status):
            self._is_ailing = True
        elif self._is_ailing and not health_problem(status):
            self._is_ailing = False
            events.append(RunEvent(at, "recovery", "The cluster is whole again."))
        return events

    def _has_failure(self, status: Status) -> bool:
        """Return whether a partition needs a repair or has lost its leader, other than because its replicas move."""
        moving = {each.partition for each in status.partitions if each.state == "rebuilding"}
        failing = {number for each in status.problems if each.state in _REPAIRS for number in each.partitions}
        if not status.silent:
            # Only now does a missing leader prove anything. New partitions, which never had one, do not count.
            failing |= {each.partition for each in status.partitions if not each.leader} & self._leaders.keys()
        return bool(failing - moving)

    def _processes(self, status: Status, at: float) -> Iterator[RunEvent]:
        """Yield an event for each process that went down or came back."""
        silent = _silent(status)
        down = silent & self._silent_since.keys()
        for name in sorted(down - self._down):
            yield RunEvent(self._silent_since[name], "down", f"{name} does not answer.")
        for name in sorted(self._down - down):
            yield RunEvent(at, "note", f"{name} answers again.")
        self._down = down
        self._silent_since = dict.fromkeys(silent, at)

    def _elections(self, status: Status, at: float) -> Iterator[RunEvent]:
        """Yield an event for each node that took over the leadership of partitions."""
        gained: Counter[str] = Counter()
        for each in status.partitions:
            # The default lets a partition's first leader be recorded without counting as a change.
            epoch, leader = self._leaders.get(each.partition, (-1, each.leader))
            if each.leader and each.epoch > epoch:
                self._leaders[each.partition] = each.epoch, each.leader
                if each.leader != leader:
                    gained[each.leader] += 1
        for name, count in sorted(gained.items()):
            yield RunEvent(at, "leader", f"{name} becomes the leader of {counted(count, 'partition')}.")

    def _rebuilds(self, status: Status, at: float) -> Iterator[RunEvent]:
        """Yield an event for each repair or move that has begun."""
        problems = (each for each in status.problems if each.state in _REPAIRS)
        repairs = {f"{each.node} {_REPAIRS[each.state]}." for each in problems}
        changing = [each for each in status.partitions if each.state == "rebuilding"]
        # The status no longer has the reason at the end of a change, so it is remembered.
        self._replacing |= {each.partition for each in status.moves if each.reason == "replace"}
        self._replacing |= {each.partition for each in changing if any(at.node in self._down for at in each.replicas)}
        self._replacing &= {each.partition for each in changing}
        if self._replacing:
            repairs.add("Replicas are being rebuilt.")
        if len(changing) > len(self._replacing):
            repairs.add("Replicas are moving between healthy nodes.")
        yield from (RunEvent(at, "rebuild", text) for text in sorted(repairs - self._repairs))
        self._repairs = repairs
