"""Decides when a router starts each request, so that a flood delays only its own kind. Pure: time is an argument.

Requests of one operation on one table form a *flow*. A request has a *weight*, an estimate in bytes of the memory and
work that it takes: by its body, or by its flow's recent replies. A flow runs up to `FLOW_WEIGHT` at once, and its other
requests wait in order. Flows take turns. Light and heavy requests have a pool each, so light ones never wait for heavy
ones. A limit admits requests while it is not reached, so a request of any weight runs in the end.
"""

from collections import deque
from collections.abc import Hashable, Iterator
from dataclasses import dataclass, field
from math import inf
from typing import Final

FLOW_WEIGHT: Final = 8 << 20
TURN_WEIGHT: Final = 4 << 20
"""The total weight that is started in one iteration of the event loop."""
LIGHT_WEIGHT_MAX: Final = 64 << 10
LIGHT_POOL: Final = 256 << 20
"""Light requests hold far less memory than their weight, which mostly stands for work."""
HEAVY_POOL: Final = 40 << 20
FIRST_WEIGHT_MAX: Final = 2 << 20
"""A flow with nothing in flight may start a request of this weight in a full pool, up to one and a half times its size.
Tables that are stuck then do not stop the others.
"""
STUCK_SECONDS: Final = 0.5
"""A request is stuck if one that started this much later has ended, or none has for this long. It probably waits for
one partition and must not hold up the others, so it stops counting against its flow if its pool is at most half full.
"""
WAITING_BYTES_MAX: Final = 96 << 20
"""The memory of all waiting requests. One flow gets half of it, and a fifth is kept for flows without a queue."""
FLOWS_KEPT: Final = 4_096
"""Idle flows are forgotten once there are this many flows."""


@dataclass(slots=True, eq=False)
class _Pool:
    """The limit on the weight of all light, or all heavy, requests in flight."""

    limit: int
    used: int = 0


@dataclass(slots=True, eq=False)
class _Flow[Request]:
    """The requests of one operation on one table. `used` is the weight of those in `running`."""

    waiting: deque[Ticket[Request]] = field(default_factory=deque)
    waiting_bytes: int = 0
    running: dict[Ticket[Request], None] = field(default_factory=dict)  # oldest first, without the stuck ones
    in_flight: int = 0  # with the stuck ones
    used: int = 0
    reply_bytes: int = 0  # a decaying maximum
    ended_at: float = -inf
    newest_ended: float = -inf  # when the youngest of the ended requests started

    def is_stuck(self, ticket: Ticket[Request], now: float) -> bool:
        overtaken_by_s = self.newest_ended - ticket.since
        without_progress_s = now - max(self.ended_at, ticket.since)
        return max(overtaken_by_s, without_progress_s) >= STUCK_SECONDS


@dataclass(slots=True, eq=False)
class Ticket[Request]:
    """A request in the queue.

    `size` is the memory that it holds while it waits, and `since` is when it began to wait or to run.
    """

    request: Request
    flow: _Flow[Request]
    size: int
    weight: int
    since: float


class FairQueue[Request]:
    """The waiting and running requests of all flows. Every ticket that `take` yields must be passed to `finish`."""

    def __init__(self) -> None:
        self.waiting = 0
        self.waiting_bytes = 0
        self._flows: dict[Hashable, _Flow[Request]] = {}
        self._flows_max = FLOWS_KEPT
        self._turns: dict[_Flow[Request], None] = {}  # the flows with waiting requests
        self._light = _Pool(LIGHT_POOL)
        self._heavy = _Pool(HEAVY_POOL)

    def add(self, request: Request, flow_name: Hashable, size: int, weight: int, since: float) -> bool:
        """Queue a request. Returns False if there is no room for it."""
        flow = self._flows.get(flow_name) or self._new_flow(flow_name)
        if flow.waiting_bytes >= WAITING_BYTES_MAX // 2:
            return False
        # The last fifth of the memory is kept for light requests of flows that have none waiting.
        has_priority = not flow.waiting and weight <= LIGHT_WEIGHT_MAX
        if self.waiting_bytes >= (WAITING_BYTES_MAX if has_priority else WAITING_BYTES_MAX * 4 // 5):
            return False
        flow.waiting.append(Ticket(request, flow, size, weight, since))
        flow.waiting_bytes += size
        self.waiting += 1
        self.waiting_bytes += size
        self._turns[flow] = None
        return True

    def take(
        self, now: float, *, replies_pile_up: bool = False, light_only: bool = False
    ) -> Iterator[tuple[Ticket[Request], float]]:
        """Yield the requests to start now, each with the seconds that it has waited. The caller may stop at any one.

        While `replies_pile_up`, a flow runs one heavy request at a time.
        """
        room = TURN_WEIGHT
        flows = deque(self._turns)
        while flows and room > 0:
            flow = flows.popleft()
            weight = max(flow.waiting[0].weight, flow.reply_bytes)
            pool = self._pool(weight)
            is_first = not flow.in_flight and weight <= FIRST_WEIGHT_MAX
            if flow.used >= FLOW_WEIGHT or pool.used >= (pool.limit * 1.5 if is_first else pool.limit):
                continue
            if pool is self._heavy and (light_only or (replies_pile_up and flow.in_flight)):
                continue
            ticket = self._pop(flow)
            waited = now - ticket.since
            ticket.weight = weight
            ticket.since = now
            flow.running[ticket] = None
            flow.in_flight += 1
            flow.used += weight
            pool.used += weight
            room -= weight
            if flow.waiting:
                self._turns[flow] = self._turns.pop(flow)  # move it to the end
                flows.append(flow)
            yield ticket, waited

    def finish(self, ticket: Ticket[Request], reply_bytes: int | None, now: float) -> None:
        """Release an ended request's weight. `reply_bytes` is None if its reply says nothing about the next ones."""
        flow = ticket.flow
        flow.in_flight -= 1
        flow.ended_at = now
        flow.newest_ended = max(flow.newest_ended, ticket.since)
        self._pool(ticket.weight).used -= ticket.weight
        if ticket in flow.running:
            del flow.running[ticket]
            flow.used -= ticket.weight
        if reply_bytes is not None:
            flow.reply_bytes = max(reply_bytes, flow.reply_bytes * 7 // 8)

    def sweep(self, now: float, wait_seconds: float) -> list[tuple[Request, float]]:
        """Let flows pass their stuck requests. Removes and returns those that have waited too long, and how long."""
        expired = []
        for flow in list(self._turns):
            for ticket in list(flow.running):
                pool = self._pool(ticket.weight)
                if not flow.is_stuck(ticket, now) or 2 * pool.used > pool.limit:
                    break
                del flow.running[ticket]
                flow.used -= ticket.weight
            while flow.waiting and now - flow.waiting[0].since >= wait_seconds:
                ticket = self._pop(flow)
                expired.append((ticket.request, now - ticket.since))
        return expired

    def _pool(self, weight: int) -> _Pool:
        return self._light if weight <= LIGHT_WEIGHT_MAX else self._heavy

    def _pop(self, flow: _Flow[Request]) -> Ticket[Request]:
        ticket = flow.waiting.popleft()
        flow.waiting_bytes -= ticket.size
        self.waiting -= 1
        self.waiting_bytes -= ticket.size
        if not flow.waiting:
            del self._turns[flow]
        return ticket

    def _new_flow(self, name: Hashable) -> _Flow[Request]:
        if len(self._flows) >= self._flows_max:
            self._flows = {known: flow for known, flow in self._flows.items() if flow.waiting or flow.in_flight}
            self._flows_max = max(FLOWS_KEPT, 2 * len(self._flows))
        flow = self._flows[name] = _Flow()
        return flow
