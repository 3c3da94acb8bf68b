"""Holds the state of one request in the gateway's pipeline, and turns its outcome into the response.

`Gateway.handle` creates a `RequestHandler` for each API request and fills it in, stage by stage. The request ends with
`succeed` or `fail`, which encode the response, report it to the metrics, the history and the feeds, and send it.

The *history* keeps slow and failed requests. The *feeds* list all requests and their use of tables, but only while a
tool polls them (`watched`). A *trail* is the executor's record of a request's attempts at storage nodes.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from msgspec.structs import replace

from trizone.api.arns import Arns
from trizone.api.http.messages import NO_REPLY, HttpRequest, HttpResponse, Respond, attempt_of, with_reason
from trizone.api.table_names import table_name
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.monitoring import request_feed, usage_feed
from trizone.cluster.monitoring.audit import AdminChange
from trizone.cluster.requests.call import TableLockedError
from trizone.cluster.requests.executor import CallRunner
from trizone.cluster.requests.trails import CallTrail, CallTrails
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.timekeeping.waits import until_may_stamp
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, in_doubt, internal
from trizone.dynamo.throttling import PROVISIONED_EXCEEDED, THROTTLING
from trizone.router.access.authorization import ReadNeeded, UnknownTable
from trizone.router.admin.call_tap import CallTap, described_parts, record_usage
from trizone.router.admin.changes import READ_BYTES_MAX, api_change
from trizone.router.admin.failed_requests import FailedRequests
from trizone.router.admin.request_audit import RequestAudit
from trizone.router.admin.request_history import RequestHistory, attempts_of, timing_of
from trizone.router.admin.request_records import DESCRIBED_BYTES_MAX, shortened, tables_of
from trizone.router.core.api import ApiProtocol, Operation, Planner
from trizone.router.core.catalog import is_denial
from trizone.router.core.context import RequestContext
from trizone.router.core.json_protocol import JsonProtocol
from trizone.router.core.plan import Plan, StalePlanError, Work, carry_out

if TYPE_CHECKING:
    from trizone.router.access.guard import Guard
    from trizone.router.core.principal import Principal

FALLBACK_PROTOCOL = JsonProtocol("")
"""Encodes the errors of requests that belong to no API."""
_THROTTLES = (PROVISIONED_EXCEEDED, THROTTLING, "RequestLimitExceeded")
PATIENCE_MIN_S = 0.25
"""A client that leaves sooner has not given the cluster its chance."""
_NO_BODY: dict[str, Any] = {}  # placeholder until the body is decoded; never modified
_log = logging.getLogger("trizone.router.gateway")  # the whole pipeline logs under one name


class Observer(Protocol):
    """The gateway's metrics hook, called once per response to an operation."""

    def answered(self, operation: str, table: str, status: int, error: str, seconds: float) -> None:
        """Count a response.

        `table` is as the request names it, or "" for none or several. `error` is the error's type, or "" for success.
        """
        ...

    def answered_by_table(self) -> Mapping[str, int]:
        """Return the number of responses so far, by table."""
        ...


class HandlerHost(Protocol):
    """What a handler needs from the `Gateway`, which this module cannot import without a cycle."""

    base_context: RequestContext
    guard: Guard | None
    executor: CallRunner
    clock: Clock
    arns: Arns
    observer: Observer
    audit: RequestAudit
    history: RequestHistory
    failures: FailedRequests
    slow_s: float
    trails: CallTrails
    feed: request_feed.RequestFeed
    usage: usage_feed.UsageFeed

    def run(self, plan: Plan, handler: RequestHandler) -> None:
        """Start to execute a plan. The handler gets the outcome, at once or later."""

    def plan_again(self, error: StalePlanError, handler: RequestHandler) -> None:
        """Make and run a new plan for the request, or fail it with `error` if it has had too many."""


class RequestHandler:
    """The state of one request. Until its body is valid, `context` is the gateway's shared `base_context`."""

    __slots__ = (
        "_gateway", "_received", "_respond", "_started_at", "body", "caller", "context", "faults",
        "name", "operation", "plan", "protocol", "replans", "reply", "request_id",
    )  # fmt: skip

    cause: HttpRequest | None = None  # the client's request on whose behalf an internal one runs
    operation: Operation  # unset until it is resolved
    caller: Principal | None  # unset until the sender is authenticated, which is before the body is decoded
    plan: Planner  # the operation's planning function, or its wrapper while faults are injected
    reply: Callable[[storage_pb2.Reply], bytes]  # turns the node's reply to a `Single` into the response body

    def __init__(self, gateway: HandlerHost, received: HttpRequest, started_at: float, respond: Respond) -> None:
        self._gateway = gateway
        self._started_at = started_at
        self._respond = respond
        self._received = received
        self.request_id = received.request_id
        self.context = gateway.base_context
        self.name = ""  # the operation's name for metrics and logs; also set for an unsupported operation
        self.protocol: ApiProtocol = FALLBACK_PROTOCOL
        self.body: dict[str, Any] = _NO_BODY
        self.replans = 0  # how often the plan turned out to be stale
        self.faults: tuple[str, ...] = ()  # the kinds of the injected faults that have hit it

    def make_plan(self) -> Plan:
        """Authorize the request and return its plan, by this router's current catalog. Raises ApiError."""
        # The operation stores a timestamp, so this router's clock must first agree with the cluster's.
        if self.operation.stores_time and not self._gateway.clock.may_stamp():
            return Work(self._with_checked_clock)
        guard = self._gateway.guard
        if guard is not None and (caller := self.context.caller) is not None:
            try:
                guard.authorize(caller, self.operation, self.body)
            except UnknownTable as unknown:
                return Work(
                    partial(self._with_newer_catalog, guard, caller, lacks_name=not isinstance(unknown, ReadNeeded))
                )
        return self.plan(self.body, self.context)

    async def _with_checked_clock(self) -> bytes:
        """Wait briefly for the agreed time, then authorize and run the request."""
        await until_may_stamp(self._gateway.clock)
        return await carry_out(self.make_plan(), self.context.executor)

    async def _with_newer_catalog(self, guard: Guard, caller: Principal, *, lacks_name: bool) -> bytes:
        """Refresh the catalog, then authorize and run the request.

        Authorization needs something that this router did not know, such as a new table's resource policy.
        """
        try:
            await guard.authorize_with_reads(caller, self.operation, self.body, self.context)
        except ApiError as error:
            if not lacks_name:
                raise
            # The policy of a resource that is still unknown may allow it.
            return await self._reconsider(error, self.context.catalog.topology)
        return await carry_out(self.plan(self.body, self.context), self.context.executor)

    async def _reconsider(self, denial: ApiError, known: Topology) -> bytes:
        """Run the request again on a newer catalog than `known`. Without one, raise the denial or a retryable error."""
        await self.context.catalog.reconsider(denial.detached(), known, self._started_at)
        return await carry_out(self.make_plan(), self.context.executor)

    def done(self, result: storage_pb2.Reply | ApiError) -> None:
        """Take the executor's result for a `Single` plan: respond, or plan again if the plan was stale."""
        if isinstance(result, ApiError):
            if isinstance(result, StalePlanError):
                self._gateway.plan_again(result, self)
            else:
                self.fail(result)
            return
        try:
            body = self.reply(result)
        except ApiError as error:
            self.fail(error)
        except Exception:
            self.fail_unexpectedly()
        else:
            self.succeed(body)

    def drop_reply(self) -> None:
        """Count and log the response as usual, but close the connection instead of sending it."""
        respond = self._respond
        self._respond = lambda _: respond(NO_REPLY)

    def respond_after(self, start: Callable[[], asyncio.Future[None]]) -> None:
        """Call `start` when the response is ready, and send that only once the returned future is done."""
        respond, received = self._respond, self._received

        def respond_later(answer: HttpResponse) -> None:
            received.is_answered = True
            start().add_done_callback(lambda _: respond(answer))

        self._respond = respond_later

    def succeed(self, body: bytes) -> None:
        self._answer(self.protocol.encode(body, self.operation.shape, self.request_id), "")

    def fail(self, error: ApiError) -> None:
        """End the request with this error, unless it denies a name on a catalog that may be older than the request."""
        if is_denial(error) and self._is_valid() and not self.context.catalog.proof.covers(self._started_at):
            self._gateway.run(Work(partial(self._reconsider, error, self.context.catalog.topology)), self)
        else:
            self._refuse(error)

    def _refuse(self, error: ApiError) -> None:
        error = error.detached()
        if self.replans and isinstance(error, TableLockedError) and self.operation.may_write:
            error = in_doubt(error.message)  # an earlier plan may have written
        answer = self.protocol.encode_error(error, self.request_id, self._gateway.arns)
        self._answer(with_reason(answer, error), error.type, error.message)

    def fail_unexpectedly(self) -> None:
        """Log an unexpected exception and respond with an internal error. Call it from the `except` block."""
        _log.exception("request failed", extra={"request_id": self.request_id, "operation": self.name})
        self.fail(internal())

    def audit(self, status: int, error: str) -> None:
        """Write the request's audit line, if it is an administrative change. `error` is the error's type or ""."""
        if hasattr(self, "operation") and self.operation.is_audited:
            self._gateway.audit.add(self._change, self._received, self._known_caller(), status, error, self.cause)

    def _known_caller(self) -> Principal | None:
        return getattr(self, "caller", None)

    def _change(self) -> AdminChange:
        """Describe the request, even if it was refused before its body was decoded."""
        body = self.body
        if body is _NO_BODY and len(self._received.body) <= READ_BYTES_MAX:
            with suppress(Exception):  # the client must still get its answer
                body = self.protocol.decode(self._received, self.operation.shape)
        return api_change(self.name, self.operation.shape, body, is_encrypted=self._gateway.audit.is_encrypted)

    def _is_valid(self) -> bool:
        """Return whether the request names an operation, and its body has passed that operation's shape."""
        return self.context is not self._gateway.base_context

    def _began_unwatched(self) -> bool:
        """Return whether this request for items began before anybody watched, so that its calls were not observed."""
        is_for_items = self._is_valid() and self.operation.spec.members is not None
        return is_for_items and not isinstance(self.context.executor, CallTap)

    def _is_large_group(self) -> bool:
        """Return whether this is a batch or transaction that is too large to describe unless somebody watches."""
        return self._is_valid() and bool(self.operation.spec.group) and len(self._received.body) > DESCRIBED_BYTES_MAX

    def _answer(self, answer: HttpResponse, error: str, message: str = "") -> None:
        """Report the finished request and send its response. `error` is the error's type, or "" for success."""
        gateway = self._gateway
        seconds = gateway.clock.boottime() - self._started_at
        received = self._received
        if received.waited or received.has_left:  # only these requests have a deadline of their own
            gateway.executor.clients.pop(self.request_id, None)
        table = self.body.get("TableName", "")
        total_s = seconds + received.waited
        gateway.observer.answered(self.name, table if type(table) is str else "", answer.status, error, total_s)
        # Most requests skip this. While any trail exists, it may be this request's, which `_record` must remove.
        if error or total_s >= gateway.slow_s or gateway.trails or gateway.feed.watched or self.operation.is_audited:
            self._record(answer.status, error, message, seconds)
            self.audit(answer.status, error)
        if gateway.usage.watched and self._is_valid():
            record_usage(gateway.usage, self.operation, self.body, self.context, error)
        self._respond(answer)

    def _record(self, status: int, error: str, message: str, seconds: float) -> None:
        """Take the request's trail, and add the request to the history if it was slow or failed, and to the feed."""
        gateway, received, held_s = self._gateway, self._received, self.context.held_s
        trail = gateway.trails.pop(self.request_id, None)
        # Time for which the operation held its answer on purpose does not make the request slow.
        is_slow = seconds + received.waited - held_s >= gateway.slow_s
        if self._is_cluster_s_fault(status, trail, seconds + received.waited - held_s):
            self._count_failure(trail, self._started_at + seconds)
        if not (is_slow or error or gateway.feed.watched):
            return
        is_shed = received.is_refused or error in _THROTTLES
        is_brief = (is_shed or self._is_large_group()) and not gateway.feed.watched
        record = self._description(status, error, message, seconds, is_brief=is_brief)
        if is_slow or error:
            trail = trail or CallTrail()
            record = replace(
                record,
                is_slow=is_slow,
                timing=timing_of(trail, seconds, received.waited, held_s),
                nodes=tuple(attempts_of(trail, gateway.executor.topology)) if trail.steps else (),
                attempts_omitted=trail.omitted,
            )
            gateway.history.add(record, self._started_at + seconds, is_shed=is_shed)
        if gateway.feed.watched and not self._began_unwatched():
            gateway.feed.add(record, record.weight)

    def _is_cluster_s_fault(self, status: int, trail: CallTrail | None, seconds: float) -> bool:
        """Return whether the request has failed, wholly or in part, and neither its client nor a fault is the cause."""
        if self.faults:
            return False
        if self._received.has_left:
            return seconds >= PATIENCE_MIN_S
        # Only a batch succeeds in part. Other operations have made up for a failed call, or did not need it.
        has_failed_call = trail is not None and trail.failed_at is not None
        return status >= 500 or (status == 200 and has_failed_call and self.name.startswith("Batch"))

    def _count_failure(self, trail: CallTrail | None, now: float) -> None:
        topology, name = self.context.catalog.topology, self.body.get("TableName")
        step = trail and (trail.failed_at or next(reversed(trail.steps), None))
        table = topology.table_named(table_name(name)) if type(name) is str else step and topology.table(step.table)
        node = step and topology.node(step.node)
        self._gateway.failures.add(table.name if table else "", node.name if node else "", now, is_batch=not name)

    def _description(
        self, status: int, error: str, message: str, seconds: float, *, is_brief: bool
    ) -> request_feed.RequestRecord:
        """Return the request's record. A brief one has no parts, so that refusing a request stays cheap."""
        operation, values = self.operation if self._is_valid() else None, self._gateway.feed.captures_values
        parts: tuple[request_feed.RequestPart, ...] = ()
        if operation is not None and not is_brief:
            parts = described_parts(operation, self.body, self.context, error, values=values)
        elif self._is_large_group() and "Execute" in self.name:
            operation = None  # only parsing the statements would tell their tables
        return request_feed.RequestRecord(
            time=self._gateway.clock.wall(),
            operation=self.name,
            table=tables_of(operation, self.body),
            status=status,
            error=error,
            message=shortened(message),
            milliseconds=round((seconds + self._received.waited) * 1000, 3),
            request_id=self.request_id,
            attempt=attempt_of(self._received.headers),
            faults=self.faults,
            parts=parts,
            has_units=isinstance(self.context.executor, CallTap),
            user=caller.user if (caller := self._known_caller()) else "",
            replans=self.replans,
        )


class InternalRequestHandler(RequestHandler):
    """The handler of a `Gateway.invoke`, whose outcome goes to the future `result`.

    It reports nothing to metrics or feeds: only the client's request that caused it is counted. A change gets its
    own audit line, though.
    """

    result: asyncio.Future[bytes]

    def succeed(self, body: bytes) -> None:
        self.audit(200, "")
        if not self.result.done():
            self.result.set_result(body)

    def _refuse(self, error: ApiError) -> None:
        self.audit(error.status, error.type)
        if not self.result.done():
            self.result.set_exception(error)
