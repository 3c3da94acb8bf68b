"""The request pipeline, from HTTP message to response.

The stages: resolve the operation, authenticate the sender, decode and validate the body, plan, execute. One object
carries a request through all stages, since an object per stage would cost as much as the work itself.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, Protocol

import msgspec
from msgspec.structs import replace

from trizone.cluster.features import Feature
from trizone.cluster.monitoring import request_feed, usage_feed
from trizone.cluster.monitoring.slow_log import SlowLog
from trizone.cluster.requests.call import PartitionSplitError, TableLockedError
from trizone.cluster.requests.executor import REQUEST_TIME_MAX
from trizone.cluster.security.sigv4 import Request, access_key
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.checksum import crc32
from trizone.dynamo.errors import ApiError, in_doubt, internal, overloaded, unknown_operation
from trizone.dynamo.table import Table
from trizone.router.access.authorization import UnknownTable
from trizone.router.access.permissions import Arns
from trizone.router.admin.call_tap import CallTap, record_usage
from trizone.router.admin.request_records import shortened, tables_of
from trizone.router.admin.routes import AdminRoute
from trizone.router.api import Api, ApiProtocol, Operation, Planner, operations_by_name, operations_by_target
from trizone.router.context import RequestContext
from trizone.router.http.messages import (
    NO_REPLY,
    HttpRequest,
    HttpResponse,
    Respond,
    may_be_retry,
    plain_response,
    with_reason,
)
from trizone.router.json_protocol import JsonProtocol
from trizone.router.plan import Immediate, Plan, Single, StalePlanError, Work, carry_out
from trizone.router.unsupported import UnsupportedOperations

if TYPE_CHECKING:
    from trizone.router.access.guard import Guard, Principal

REPLANS_MAX = 4
SPLIT_REPLANS_MAX = 32  # a router with an old catalog learns one generation of children with each plan
REQUEST_ID_LENGTH = 52  # as on DynamoDB
FIRST_NUMBER = 1_000_000_000
"""The first request number. It keeps ids at a fixed length for a long time without padding."""

_log = logging.getLogger(__name__)


class Observer(Protocol):
    """The gateway's metrics hook, called once per response to an operation."""

    def answered(self, operation: str, table: str, status: int, error: str, seconds: float) -> None:
        """`table` as the request names it, "" for none or several; `error` is the error's type, "" for success."""
        ...


class Unobserved:
    """Counts nothing."""

    def answered(self, operation: str, table: str, status: int, error: str, seconds: float) -> None:
        """Nothing."""


class FaultInjector(Protocol):
    """The gateway's hook for injected faults. `active`: one may affect requests."""

    active: bool

    def wrap(self, operation: Operation, drop_reply: Callable[[], None]) -> Planner:
        """The operation's plan under the active faults, for one request."""
        ...


class Gateway:
    """Answers requests for `apis` and `admin_routes`. Each request's context is a copy of `context`.

    `guard` authenticates and authorizes. Without it everything is allowed, and the router serves only loopback
    addresses.
    """

    def __init__(
        self,
        apis: Sequence[Api],
        context: RequestContext,
        *,
        guard: Guard | None = None,
        observer: Observer | None = None,
        faults: FaultInjector | None = None,
        admin_routes: Sequence[AdminRoute] = (),
        amend_plain: Callable[[HttpRequest, HttpResponse], HttpResponse] | None = None,
    ) -> None:
        settings = context.settings
        self.targets = operations_by_target(apis)
        self._apis = apis
        self._by_name = operations_by_name(apis)
        self._context = replace(context, invoke=self.invoke, check_in_replica=self.check_in_replica)
        self._executor, self._clock = context.executor, context.clock
        self._arns = Arns(context.region, context.account_id)
        self._guard = guard
        self._observer = observer or Unobserved()
        self._faults = faults
        self._admin_routes = (*admin_routes, AdminRoute(request_feed.PATH, self._serve_feed, is_prefix=True))
        self._amend_plain = amend_plain or (lambda _, answer: answer)
        self._about = (settings.console_url, settings.cluster_id) if settings else ("", "")
        self._slow_seconds = settings.slow_request_seconds if settings else 1.0
        self._slow_log = SlowLog(_log)
        self._deadline_seconds = min(settings.retry_seconds, REQUEST_TIME_MAX) if settings else REQUEST_TIME_MAX
        self._prefix = _base32(context.random.bytes(16)).ljust(REQUEST_ID_LENGTH - len(str(FIRST_NUMBER)), "0")
        self._feed = request_feed.RequestFeed(self._prefix, self._clock)
        self._usage = usage_feed.UsageFeed(self._prefix, self._clock)
        self._unsupported = UnsupportedOperations()
        self._numbers = count(FIRST_NUMBER)
        self._tags = count(crc32(self._prefix.encode()))
        self._tasks: set[asyncio.Task[None]] = set()

    def handle(self, received: HttpRequest, respond: Respond) -> None:
        """Answer a request, at once or later. `respond` is called exactly once."""
        received.request_id = request_id = self._request_id()
        if received.method != b"POST" and self._serve_outside_apis(received, respond):
            return
        journey = _RequestHandler(self, received, self._clock.boottime(), respond)
        if received.waited:
            self._executor.clients.shorten(
                request_id, self._clock.boottime() + self._deadline_seconds - received.waited
            )
        try:
            operation = self.targets.get(received.headers.get(b"x-amz-target", b""))
            if operation is None or received.method != b"POST":
                operation = self._resolve(received, journey)
            journey.operation, journey.name, journey.protocol = operation, operation.name, operation.api.protocol
            if received.is_refused:
                raise overloaded(may_have_written=operation.may_write and may_be_retry(received.headers))
            account, caller = self._authenticated(received, operation)
            journey.body = body = journey.protocol.decode(received, operation.shape)
            operation.shape.validate(body)
            journey.context = self._context_of(received, operation, account, caller)
            if self._usage.watched and operation.spec.members is not None:
                journey.context.executor = CallTap(self._executor)
            if (faults := self._faults) is not None and faults.active:
                journey.plan = faults.wrap(operation, journey.drop_reply)
            else:
                journey.plan = operation.spec.plan
            self._run(journey.make_plan(), journey)
        except ApiError as error:
            journey.fail(error)
        except Exception:
            journey.fail_unexpectedly()

    async def invoke(self, name: str, body: dict[str, Any], caller: Principal | None, fixed_id: str = "") -> bytes:
        """Validate, authorize and run an operation without HTTP, and return its JSON. Raises ApiError.

        It has a deadline of its own, and no injected fault affects it. `fixed_id`: see `RequestContext`.
        """
        assert caller is not None or self._guard is None
        operation = self._by_name[name]
        operation.shape.validate(body)
        received = HttpRequest(b"POST", b"/", {}, b"", request_id=self._request_id())
        journey = _Invocation(self, received, self._clock.boottime(), lambda _: None)
        journey.operation, journey.name, journey.plan, journey.body = (
            operation,
            operation.name,
            operation.spec.plan,
            body,
        )
        journey.context = self._context_of(received, operation, caller.access_key if caller else "", caller)
        journey.context.fixed_id = fixed_id
        journey.result = asyncio.get_running_loop().create_future()
        self._run(journey.make_plan(), journey)
        return await journey.result

    def check_in_replica(self, name: str, body: dict[str, Any], caller: Principal | None, replica: Table) -> None:
        """Validate and authorize a request for the table of another region. Raises ApiError."""
        operation = self._by_name[name]
        operation.shape.validate(body)
        if self._guard is not None:
            assert caller is not None
            self._guard.authorize(caller, operation, body, final=True, replica=replica)

    def abandon(self, received: HttpRequest) -> None:
        """Drop what can be dropped of an unanswered request whose client has gone."""
        if received.request_id:
            self._executor.clients.abandon(received.request_id)

    async def close(self) -> None:
        """Cancel the tasks of requests in flight, whose clients no longer wait."""
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    def _serve_outside_apis(self, received: HttpRequest, respond: Respond) -> bool:
        """Answer an admin route, the health check or a stray request. Returns False if it is for an API."""
        if route := next((each for each in self._admin_routes if each.matches(received)), None):
            task = asyncio.create_task(self._serve_admin(route, received, respond))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        elif any(api.protocol.resolve(received) is not None for api in self._apis):
            return False
        else:
            respond(self._amend_plain(received, plain_response(received, received.request_id, *self._about)))
        return True

    async def _serve_admin(self, route: AdminRoute, received: HttpRequest, respond: Respond) -> None:
        try:
            if self._guard is not None:
                request = Request(received.method, received.target, received.headers, received.body)
                self._guard.require_admin(request, received.address, received.secure, route.action)
            answer = HttpResponse(200, await route.serve(received), received.request_id)
        except ApiError as error:
            answer = with_reason(_JSON.encode_error(error, received.request_id, self._arns), error)
        except Exception:
            _log.exception("request failed", extra={"request_id": received.request_id})
            answer = _JSON.encode_error(internal(), received.request_id, self._arns)
        self._executor.clients.pop(received.request_id, None)
        respond(answer)

    async def _serve_feed(self, request: HttpRequest) -> bytes:
        feed = self._usage if request.target.startswith(usage_feed.PATH.encode()) else self._feed
        return msgspec.json.encode(feed.poll(request.target))

    # --- the stages, in order ---

    def _resolve(self, received: HttpRequest, journey: _RequestHandler) -> Operation:
        """Ask each API's protocol for the operation. Raises ApiError unless it exists and is implemented."""
        for api in self._apis:
            if (name := api.protocol.resolve(received)) is not None:
                if name in api.specs:
                    return api.operation(name)
                journey.protocol = api.protocol
                if name in api.shapes:
                    journey.name = self._unsupported.not_built(api.prefix + name)
                    raise ApiError("UnknownOperationException", f"Trizone has no {journey.name} yet.")
                journey.name = self._unsupported.unknown(api.prefix, name)
                break
        raise unknown_operation()

    def _authenticated(self, received: HttpRequest, operation: Operation) -> tuple[str, Principal | None]:
        """The sender's access key ("" if anonymous) and identity (None without a guard)."""
        caller: Principal | None = None
        if self._guard is not None:
            sent = received.body if received.sent is None else received.sent
            request = Request(received.method, received.target, received.headers, sent)
            caller = self._guard.authenticate(request, received.address, received.secure, operation.api.signing_name)
            if caller.access_key:
                return caller.access_key, caller
        header = received.headers.get(b"authorization", b"")
        return access_key(header.decode("latin-1")), caller

    def _context_of(
        self, received: HttpRequest, operation: Operation, account: str, caller: Principal | None
    ) -> RequestContext:
        headers = received.headers
        invocation_id = headers.get(b"amz-sdk-invocation-id", b"").decode("latin-1")
        context = replace(
            self._context,
            request_id=received.request_id,
            operation=operation.name,
            account=account,
            invocation_id=invocation_id,
            body_crc=crc32(received.body) if invocation_id else 0,
            host=headers.get(b"host", b"").decode("latin-1"),
            caller=caller,
        )
        if operation.may_write and invocation_id and b"amz-sdk-request" in headers:
            if may_be_retry(headers):
                context.is_retry = True
            elif context.catalog.topology.enabled(Feature.FIRST_ATTEMPTS):
                context.tag = next(self._tags) % 0xFFFFFFFF + 1
        return context

    def _run(self, plan: Plan, journey: _RequestHandler) -> None:
        if isinstance(plan, Single):
            journey.reply = plan.reply
            journey.context.executor.submit(plan.call, journey.done)
        elif isinstance(plan, Immediate):
            journey.succeed(plan.body)
        else:
            self._tasks.add(asyncio.create_task(self._work(plan, journey)))

    async def _work(self, work: Work, journey: _RequestHandler) -> None:
        task = asyncio.current_task()
        try:
            body = await work.run()
        except StalePlanError as error:
            self._plan_again(error, journey)
        except ApiError as error:
            journey.fail(error)
        except Exception:
            journey.fail_unexpectedly()
        else:
            journey.succeed(body)
        finally:
            self._tasks.discard(task)  # a done callback would cost another turn of the event loop

    def _plan_again(self, error: StalePlanError, journey: _RequestHandler) -> None:
        """Plan again with the new catalog, after the table changed during the request."""
        journey.replans += 1
        if journey.replans > (SPLIT_REPLANS_MAX if isinstance(error, PartitionSplitError) else REPLANS_MAX):
            journey.fail(error)
            return
        try:
            self._run(journey.make_plan(), journey)
        except ApiError as refused:
            journey.fail(refused)
        except Exception:
            journey.fail_unexpectedly()

    def _request_id(self) -> str:
        """Unique and cheap to make: this router's 26 random characters, then a number."""
        return f"{self._prefix}{next(self._numbers)}"


class _RequestHandler:
    """The state of one request in the pipeline. Until its body is valid, `context` is the gateway's template."""

    __slots__ = (
        "_began",
        "_gateway",
        "_received",
        "_respond",
        "body",
        "context",
        "name",
        "node_ms",
        "operation",
        "plan",
        "protocol",
        "replans",
        "reply",
        "request_id",
    )

    operation: Operation
    plan: Planner
    reply: Callable[[storage_pb2.Reply], bytes]

    def __init__(self, gateway: Gateway, received: HttpRequest, began: float, respond: Respond) -> None:
        self._gateway = gateway
        self._began = began
        self._respond = respond
        self._received = received
        self.request_id = received.request_id
        self.context = gateway._context
        self.name = ""
        self.protocol: ApiProtocol = _JSON
        self.body: dict[str, Any] = _NOTHING
        self.replans = 0
        self.node_ms = 0

    def make_plan(self) -> Plan:
        """The operation's plan by the newest catalog, if the caller may do it. Raises ApiError."""
        guard = self._gateway._guard
        if guard is not None and (caller := self.context.caller) is not None:
            try:
                guard.authorize(caller, self.operation, self.body)
            except UnknownTable:
                return Work(partial(self._with_newer_catalog, guard, caller))
        return self.plan(self.body, self.context)

    async def _with_newer_catalog(self, guard: Guard, caller: Principal) -> bytes:
        """Refresh the catalog: authorization needs an unknown table's resource policy and key schema."""
        await self.context.catalog.refresh()
        guard.authorize(caller, self.operation, self.body, final=True)
        return await carry_out(self.plan(self.body, self.context), self.context.executor)

    def done(self, result: storage_pb2.Reply | ApiError) -> None:
        """The executor's answer to a `Single`."""
        if isinstance(result, ApiError):
            if isinstance(result, StalePlanError):
                self._gateway._plan_again(result, self)
            else:
                self.fail(result)
            return
        self.node_ms = result.node_ms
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

    def succeed(self, body: bytes) -> None:
        self._answer(self.protocol.encode(body, self.operation.shape, self.request_id), "")

    def fail(self, error: ApiError) -> None:
        error = error.detached()
        if self.replans and isinstance(error, TableLockedError) and self.operation.may_write:
            error = in_doubt(error.message)  # an earlier plan may have written
        answer = self.protocol.encode_error(error, self.request_id, self._gateway._arns)
        self._answer(with_reason(answer, error), error.type, error.message)

    def fail_unexpectedly(self) -> None:
        """Respond to an unexpected exception. Call it from the `except` block."""
        _log.exception("request failed", extra={"request_id": self.request_id, "operation": self.name})
        self.fail(internal())

    def _slow_line(self, status: int, error: str, seconds: float) -> dict[str, object]:
        """Describe a slow request. Time not spent on the replying node went to retries, waiting for a leader, or
        queueing in this process.
        """
        told: dict[str, object] = {
            "request_id": self.request_id,
            "operation": self.name,
            "table": self._table(),
            "status": status,
            "error": error,
            "seconds": round(seconds, 3),
            "replans": self.replans,
        }
        if self._received.waited:
            told["waited_seconds"] = round(self._received.waited, 3)
        if self.node_ms:
            told |= {"node_seconds": self.node_ms / 1000, "elsewhere_seconds": round(seconds - self.node_ms / 1000, 3)}
        return told

    def _is_valid(self) -> bool:
        """Return whether the request names an operation, and its body has passed that operation's shape."""
        return self.context is not self._gateway._context

    def _table(self) -> str:
        """The table that the request names, "" if it names none, several, or anything else."""
        name = self.body.get("TableName", "")
        return name if type(name) is str else ""

    def _answer(self, answer: HttpResponse, error: str, message: str = "") -> None:
        gateway = self._gateway
        seconds = gateway._clock.boottime() - self._began
        received = self._received
        if received.waited or received.has_left:
            gateway._executor.clients.pop(self.request_id, None)
        gateway._observer.answered(self.name, self._table(), answer.status, error, seconds + received.waited)
        if seconds >= gateway._slow_seconds and seconds - self.context.held_s >= gateway._slow_seconds:
            gateway._slow_log.add(self._began + seconds, partial(self._slow_line, answer.status, error, seconds))
        if gateway._feed.watched:
            self._record(answer, error, message, seconds + received.waited)
        if gateway._usage.watched and self._is_valid():
            record_usage(gateway._usage, self.operation, self.body, self.context, error)
        self._respond(answer)

    def _record(self, answer: HttpResponse, error: str, message: str, seconds: float) -> None:
        record = request_feed.RequestRecord(
            time=self._gateway._clock.wall(),
            operation=self.name,
            table=tables_of(self.operation if self._is_valid() else None, self.body),
            status=answer.status,
            error=error,
            message=shortened(message),
            milliseconds=round(seconds * 1000, 3),
            request_id=self.request_id,
        )
        self._gateway._feed.add(record)


class _Invocation(_RequestHandler):
    """A request of `Gateway.invoke`. Only the request that causes it is counted."""

    result: asyncio.Future[bytes]

    def succeed(self, body: bytes) -> None:
        if not self.result.done():
            self.result.set_result(body)

    def fail(self, error: ApiError) -> None:
        if not self.result.done():
            self.result.set_exception(error)


_JSON = JsonProtocol("")  # for errors outside any API
_NOTHING: dict[str, Any] = {}  # placeholder until the body is decoded; never modified


_ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"


def _base32(data: bytes) -> str:
    number = int.from_bytes(data, "big")
    return "".join(_ALPHABET[(number >> shift) & 31] for shift in range(0, 26 * 5, 5))
