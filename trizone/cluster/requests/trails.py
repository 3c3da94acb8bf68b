"""Notes where a client request's calls went and what became of them, to explain it if it is slow or fails. Pure.

The executor reports only calls that are slow, retried or failed, so a quick success leaves no trail. The router takes a
request's trail when it answers.

A *call* goes to one partition, and each sending of it is an *attempt*. The parameter `request` is the executor's record
of a call. Its `resent_at` is the start of the current retry, and 0 during the first attempt and between two.
"""

from collections import OrderedDict
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple

from trizone.cluster.requests.pending import PendingRequest
from trizone.cluster.wire import common_pb2, storage_pb2

NOTED_CALL_S: Final = 0.05
"""A call that succeeds at its first attempt leaves a trail only if it takes longer."""
STEPS_MAX: Final = 24
TRAILS_MAX: Final = 20_000
TRAIL_S: Final = 60.0
"""A trail that nobody takes, such as that of a commit after the answer, is dropped at this age."""
_SERVER_ERRORS: Final = ("InternalServerError", "ServiceUnavailable")
_REASONS: Final = {number: name.lower().replace("_", " ") for name, number in common_pb2.Refusal.Reason.items()}


class AttemptOutcome(StrEnum):
    """How an attempt ends, unless the node refuses it."""

    ANSWERED = "answered"
    FAILED = "answered with an error"
    SILENT = "silent"
    DISCONNECTED = "disconnected"
    NO_ANSWER = "no answer in time"
    NOT_SENT = "not sent"


def refusal_outcome(refusal: common_pb2.Refusal) -> str:
    """Return the refusal's reason in words, such as "not leader"."""
    if refusal.HasField("stale_at"):
        return "impaired" if refusal.impaired else "stale"
    return _REASONS.get(refusal.reason, "refused")


class TrailStep(NamedTuple):
    """Attempts that are alike. The first three members are ids, and 0 if unknown."""

    table: int
    partition: int
    node: int
    outcome: str


@dataclass(slots=True)
class CallTrail:
    """The noted calls of one request.

    `steps` has the number of each step's attempts and their seconds, in the order of their first ends. `omitted` counts
    the attempts that found no room. Calls may overlap, so the times are those of the longest: `call_s` in all, of which
    it waited `waiting_s` for nodes, of which the answering node says that it worked `working_s`.
    """

    noted_at: float = 0.0
    steps: dict[TrailStep, tuple[int, float]] = field(default_factory=dict)
    omitted: int = 0
    call_s: float = 0.0
    waiting_s: float = 0.0
    working_s: float = 0.0
    failed_at: TrailStep | None = None
    """The last attempt of a call that the cluster could not serve. A batch that succeeds may have such calls too."""


class CallTrails(OrderedDict[str, CallTrail]):
    """The trails of unanswered requests, by request id, oldest first."""

    def attempt_ended(self, request: PendingRequest, node: int, outcome: str, now: float) -> None:
        """Note the outcome of the call's current attempt, and update the counters in `request`."""
        seconds = now - (request.resent_at or request.started_at)
        request.attempts += 1
        request.waiting_s += seconds
        request.resent_at = 0.0
        if (trail := self._trail_of(request, now)) is None:
            return
        step = TrailStep(request.call.table.id, request.partition.id, node, outcome)
        if step in trail.steps or len(trail.steps) < STEPS_MAX:
            count, total_s = trail.steps.get(step, (0, 0.0))
            trail.steps[step] = count + 1, total_s + seconds
        else:
            trail.omitted += 1

    def call_answered(self, request: PendingRequest, reply: storage_pb2.Reply, now: float) -> None:
        """Note the reply that ends a call."""
        outcome = AttemptOutcome.FAILED if reply.HasField("failure") else AttemptOutcome.ANSWERED
        self.attempt_ended(request, request.node, outcome, now)
        self._call_ended(request, reply.node_ms / 1000, now)
        if reply.failure.type in _SERVER_ERRORS:
            self._note_outage(request, now)

    def call_failed(self, request: PendingRequest, now: float, *, is_outage: bool = False) -> None:
        """Note that the executor has given up a call, in an attempt or between two.

        `is_outage` says that the cluster could not serve it, and not that it was throttled or must be planned again.
        """
        if request.resent_at or not request.attempts:  # a retry or the first attempt is under way
            outcome = AttemptOutcome.NO_ANSWER if request.node else AttemptOutcome.NOT_SENT
            self.attempt_ended(request, request.node, outcome, now)
        self._call_ended(request, 0.0, now)
        if is_outage:
            self._note_outage(request, now)

    def inherit(self, request_id: str, group: CallTrail, partition: int) -> None:
        """Add a group's attempt to the trail of a request that had keys of this partition in it."""
        trail = self.setdefault(request_id, CallTrail(group.noted_at))
        for step, attempts in group.steps.items():
            if len(trail.steps) < STEPS_MAX:
                trail.steps[step._replace(partition=partition)] = attempts
            else:
                trail.omitted += 1
        if group.call_s >= trail.call_s:
            trail.call_s, trail.waiting_s, trail.working_s = group.call_s, group.waiting_s, group.working_s

    def drop_old(self, now: float) -> None:
        """Drop the trails that nobody has taken."""
        while self and next(iter(self.values())).noted_at < now - TRAIL_S:
            self.popitem(last=False)

    def _note_outage(self, request: PendingRequest, now: float) -> None:
        if request.call.request_id and (trail := self._trail_of(request, now)) is not None:
            trail.failed_at = TrailStep(request.call.table.id, request.partition.id, request.node, "")

    def _call_ended(self, request: PendingRequest, working_s: float, now: float) -> None:
        trail, seconds = self._trail_of(request, now), now - request.started_at
        if trail is not None and seconds >= trail.call_s:
            trail.call_s, trail.waiting_s, trail.working_s = seconds, request.waiting_s, working_s

    def _trail_of(self, request: PendingRequest, now: float) -> CallTrail | None:
        """Return the trail of the call's request, or None for a call of background work."""
        if not (request_id := request.call.request_id or request.call.for_request):
            return None
        if request_id not in self:
            if len(self) >= TRAILS_MAX:
                self.popitem(last=False)
            self[request_id] = CallTrail(now)
        return self[request_id]
