"""What one replica remembers of unforeseen errors, which are exceptions that no handler expects.

An error in applying *halts* the replica. After any other, one kind of its work is *failing*, and is tried again.
"""

from typing import Final, NamedTuple

from trizone.cluster.runtime.clock import Clock
from trizone.storagenode.replicas.error_log import NodeErrors
from trizone.storagenode.replicas.incidents import Incident, ReplicaWork

PAUSE_MIN_S: Final = 1.0
PAUSE_MAX_S: Final = 30.0
SHOWN_S: Final = 150.0
"""Work counts as failing for this long after its last error. Only the scrub and compactions are repeated less often."""


class _Failing(NamedTuple):
    incident: Incident
    at: float
    pause_s: float


class ReplicaErrors:
    """The halt and the failing work of one replica. A restart forgets both."""

    __slots__ = ("_clock", "_failing", "_log", "_partition", "halt", "is_unserved", "may_be_rebuilt")

    def __init__(self, partition: int, clock: Clock, log: NodeErrors) -> None:
        self._partition = partition
        self._clock = clock
        self._log = log
        self.halt: Incident | None = None
        self.may_be_rebuilt = True
        """Whether another store would end a halt. Only the first one does."""
        self.is_unserved = False
        """Whether the replica is halted and knows of no other that could serve, so that a retry is useless."""
        self._failing: dict[ReplicaWork, _Failing] = {}

    @property
    def incidents(self) -> list[Incident]:
        """The halt, and then the last error of each failing work."""
        failing = [each.incident for each in self._failing.values()]
        return failing if self.halt is None else [self.halt, *failing]

    def add(self, work: ReplicaWork, error: Exception, position: int) -> None:
        """Record and log an error, and double its work's pause. Raises the error if the node must stop."""
        self._log.stop_node_if_shared(work, error)
        if self.pause_s(work):  # requests do not wait for the pause, and must not flood the log
            return
        incident = Incident(work, position, type(error).__name__)
        if work is ReplicaWork.APPLYING:
            self.halt = self.halt or incident
        else:
            last = self._failing.get(work)
            pause_s = PAUSE_MIN_S if last is None else min(2 * last.pause_s, PAUSE_MAX_S)
            self._failing[work] = _Failing(incident, self._clock.boottime(), pause_s)
        self._log.add(self._partition, incident, error)

    def is_failing(self, work: ReplicaWork) -> bool:
        """Return whether this work has had an error lately."""
        return work in self._failing

    def pause_s(self, work: ReplicaWork) -> float:
        """Return how long this work should still wait, or 0."""
        last = self._failing.get(work)
        return 0.0 if last is None else max(0.0, last.at + last.pause_s - self._clock.boottime())

    def forget_old(self) -> bool:
        """Forget the work that has not failed lately, and return whether there was any."""
        before, now = len(self._failing), self._clock.boottime()
        self._failing = {work: last for work, last in self._failing.items() if now - last.at < SHOWN_S}
        return len(self._failing) < before

    def note_service(self, *, is_unserved: bool) -> None:
        """Record whether a halted replica's partition has nobody to serve it."""
        self.is_unserved = is_unserved

    def store_replaced(self) -> None:
        """End the first halt. After a second one, another rebuild would only begin a loop."""
        if self.halt is not None and self.may_be_rebuilt:
            self.halt = None
            self.may_be_rebuilt = self.is_unserved = False
