"""Passes parsed requests to the gateway: when the event loop has read all ready connections, or when it is their turn.

Requests that are handled back to back, without socket reads in between, take about a tenth less of the router's CPU.
While the router has little to do, small and simple requests go around the `FairQueue`, which saves them a twentieth.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final, TypeAlias

from trizone.cluster.runtime.clock import Clock
from trizone.router.http.bodies import inflate_request
from trizone.router.http.buffers import UnsentReplies
from trizone.router.http.fair_queue import FairQueue, Ticket
from trizone.router.http.messages import NO_REPLY, Handle, HttpRequest, HttpResponse, Respond
from trizone.router.http.request_weight import Weight, flow_and_weight

REQUESTS_MAX: Final = 32
"""So many requests that go around the fair queue are handled at once, so that the nodes get work."""
SMALL_BYTES: Final = 4 << 10
CALM_CALLS, CALM_REQUESTS = 192, 128
"""Below these numbers of calls in flight and of requests in one iteration, the router has little to do."""
REQUEST_BYTES: Final = 2 << 10
"""The memory of a waiting request besides its body and headers."""
COMPRESSED_WEIGHT: Final = 1 << 20
"""It holds this from its inflation until it starts with its real weight, so that only a few wait inflated."""
NOTICEABLE_SECONDS: Final = 0.05
"""A shorter wait is not counted."""
TURN_SECONDS: Final = 0.01
"""No further request is started in an iteration of the event loop after this time, whatever their weights."""
SWEEP_SECONDS: Final = 0.1

_ANY_WEIGHT: Final = Weight()
_Queued: TypeAlias = tuple[HttpRequest, Respond]
_log = logging.getLogger(__name__)


class RequestQueue:
    """`calls()` is the number of calls to nodes in flight. A request waits for up to `wait_seconds`.

    `handle` gets every request once; those that cannot be served have `is_refused` set. `refused` counts them by
    reason. `weights` are by X-Amz-Target.
    """

    def __init__(
        self,
        handle: Handle,
        clock: Clock,
        calls: Callable[[], int],
        replies: UnsentReplies,
        *,
        weights: Mapping[bytes, Weight],
        wait_seconds: float,
        body_max: int,
    ) -> None:
        self.fair: FairQueue[_Queued] = FairQueue()
        self.refused = Counter(full=0, waited=0, gone=0)
        self.waited_seconds = 0.0
        self._handle = handle
        self._clock = clock
        self._calls = calls
        self._replies = replies
        self._weights = weights
        self._wait_seconds = wait_seconds
        self._body_max = body_max
        self._requests: list[_Queued] = []
        self._handled = 0  # in this iteration
        self._is_calm = True
        self._turn_is_due = False
        self._timer: asyncio.TimerHandle | None = None

    def add(self, request: HttpRequest, respond: Respond) -> None:
        """Handle the request in the next iteration, or when it is its turn."""
        requests, headers = self._requests, request.headers
        if not requests:
            self._is_calm = self._handled < CALM_REQUESTS and self._calls() < CALM_CALLS and not self._replies.is_full
        if request.is_refused:
            self._refuse(request, respond, "waited")
        elif b"content-encoding" in headers and request.sent is None:
            self._enqueue(request, respond, "compressed", COMPRESSED_WEIGHT)
        elif len(request.body) > SMALL_BYTES or not (
            (self._is_calm and self._weights.get(headers.get(b"x-amz-target", b""), _ANY_WEIGHT).has_few_calls)
            or request.method != b"POST"
        ):
            self._enqueue(request, respond, *self._weigh(request))
        else:
            if not requests:
                asyncio.get_running_loop().call_soon(self._end_iteration)
            requests.append((request, respond))
            if len(requests) >= REQUESTS_MAX:
                self._handle_all()

    def _end_iteration(self) -> None:
        self._handle_all()
        self._handled = 0

    def _handle_all(self) -> None:
        requests, self._requests = self._requests, []
        self._handled += len(requests)
        for request, respond in requests:
            self._start(request, respond)

    def _start(self, request: HttpRequest, respond: Respond) -> None:
        try:
            self._handle(request, respond)
        except Exception:  # a response may be partly written, so close the connection
            _log.exception("a request failed")
            respond(NO_REPLY)

    def _refuse(self, request: HttpRequest, respond: Respond, reason: str) -> None:
        self.refused[reason] += 1
        request.is_refused = True
        request.leave_intake()
        self._start(request, respond)

    # --- the fair queue ---

    def _weigh(self, request: HttpRequest) -> tuple[object, int]:
        target = request.headers.get(b"x-amz-target", b"")
        return flow_and_weight(target, self._weights.get(target, _ANY_WEIGHT), request.body)

    def _enqueue(self, request: HttpRequest, respond: Respond, flow: object, weight: int) -> None:
        size = len(request.body) + len(request.sent or b"") + sum(map(len, request.headers.values())) + REQUEST_BYTES
        since = self._clock.boottime() - request.waited
        if not self.fair.add((request, respond), flow, size, weight, since):
            self._refuse(request, respond, "full")
            return
        self._wake()

    def _wake(self) -> None:
        if not self._turn_is_due:
            self._turn_is_due = True
            asyncio.get_running_loop().call_soon(self._turn)

    def _turn(self) -> None:
        self._turn_is_due = False
        began, has_started, replies = self._clock.boottime(), False, self._replies
        for ticket, waited in self.fair.take(began, replies_pile_up=replies.is_full, light_only=replies.is_overfull):
            self._begin(ticket, waited)
            has_started = True
            if self._clock.boottime() - began >= TURN_SECONDS:
                break
        if has_started and self.fair.waiting:
            self._wake()
        if self._timer is None and self.fair.waiting:
            self._timer = asyncio.get_running_loop().call_later(SWEEP_SECONDS, self._sweep)

    def _begin(self, ticket: Ticket[_Queued], waited: float) -> None:
        request, respond = ticket.request
        request.waited = waited if waited >= NOTICEABLE_SECONDS else 0.0
        if request.waited and request.has_left:
            self.fair.finish(ticket, None, ticket.since)
            self._refuse(request, respond, "gone")
        elif request.sent is None and b"content-encoding" in request.headers:
            request.release = partial(self._end_inflated, ticket, request.release)
            self._inflate(request, respond)
        else:
            self.waited_seconds += request.waited
            request.leave_intake()
            self._start(request, partial(self._finish, [ticket], respond))

    def _inflate(self, request: HttpRequest, respond: Respond) -> None:
        if (error := inflate_request(request, self._body_max)) is None:
            self._enqueue(request, respond, *self._weigh(request))
        else:
            request.leave_intake()
            respond(error)

    def _end_inflated(self, ticket: Ticket[_Queued], release: Callable[[], None] | None) -> None:
        self.fair.finish(ticket, None, self._clock.boottime())
        self._wake()
        if release is not None:
            release()

    def _finish(self, running: list[Ticket[_Queued]], respond: Respond, answer: HttpResponse) -> None:
        if running:  # `_start` responds a second time if the first failed
            self.fair.finish(running.pop(), len(answer.body) if answer.status == 200 else None, self._clock.boottime())
        if self.fair.waiting:
            self._wake()
        respond(answer)

    def _sweep(self) -> None:
        self._timer = None
        for (request, respond), waited in self.fair.sweep(self._clock.boottime(), self._wait_seconds):
            request.waited = waited
            self._refuse(request, respond, "waited")
        self._wake()
