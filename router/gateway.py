"""The request pipeline, from HTTP message to response.

The stages: resolve the operation, authenticate the sender, decode and validate the body, plan, execute. One object
carries a request through all stages, since an object per stage would cost as much as the work itself.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias

import msgspec

from trizone.cluster.faults.model import PATH as FAULTS_PATH
from trizone.cluster.monitoring import request_feed
from trizone.cluster.monitoring.hot_keys import PATH as HOT_KEYS_PATH
from trizone.cluster.monitoring.slow_log import SlowLog
from trizone.cluster.objects.storage import ObjectStorage
from trizone.cluster.requests.call import PartitionSplitError
from trizone.cluster.requests.executor import REQUEST_TIME_MAX, Executor
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID, RouterSettings
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.checksum import crc32
from trizone.dynamo.errors import ApiError, internal, overloaded, unknown_operation
from trizone.router.access.authorization import UnknownTable
from trizone.router.access.sigv4 import Request, access_key
from trizone.router.admin.request_records import message_of, tables_of
from trizone.router.context import RequestContext
from trizone.router.http.messages import (
    NO_REPLY,
    HttpRequest,
    HttpResponse,
    Respond,
    error_body,
    may_be_retry,
    plain_response,
)
from trizone.router.plan import Immediate, Plan, Single, StalePlanError, Work, carry_out
from trizone.router.request_body import decoded
from trizone.router.shapes.validation import OperationShape
from trizone.router.unsupported import UnsupportedOperations

if TYPE_CHECKING:
    from trizone.router.access.guard import Guard, Principal
    from trizone.router.catalog import RouterCatalog

REPLANS_MAX = 4
SPLIT_REPLANS_MAX = 32  # a router with an old catalog learns one generation of children with each plan
REQUEST_ID_LENGTH = 52  # as on DynamoDB
FIRST_NUMBER = 1_000_000_000
"""The first request number. It keeps ids at a fixed length for a long time without padding."""
_READING = ("Get", "BatchGet", "TransactGet", "Query", "Scan", "Describe", "List")

_log = logging.getLogger(__name__)


Operation: TypeAlias = Callable[[dict[str, Any], RequestContext], Plan]
"""The entry point of a file in `operations/`: validates the request and returns a plan. Raises ApiError."""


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

    def wrap(self, operation: Operation, drop_reply: Callable[[], None]) -> Operation:
        """The operation under the active faults, for one request."""
        ...

    async def serve(self, request: HttpRequest) -> bytes:
        """Answer an admin's request to the route of the faults. Raises ApiError."""
        ...


class Gateway:
    """Answers requests.

    `targets` has all API operations by X-Amz-Target, and `registry` the implemented ones by name. `guard` authenticates
    and authorizes. Without it everything is allowed, and the router serves only loopback addresses. `admin_pages`
    provide the JSON that an admin can GET, by path.
    """

    def __init__(
        self,
        *,
        targets: Mapping[bytes, OperationShape],
        registry: Mapping[str, Operation],
        catalog: RouterCatalog,
        executor: Executor,
        clock: Clock,
        random: RandomSource,
        region: str = "us-east-1",
        account_id: str = DEFAULT_ACCOUNT_ID,
        settings: RouterSettings | None = None,
        storage: ObjectStorage | None = None,
        guard: Guard | None = None,
        observer: Observer | None = None,
        slow_seconds: float = 1.0,
        hot_keys: Callable[[str], Awaitable[bytes]] | None = None,
        admin_pages: Mapping[bytes, Callable[[], Awaitable[bytes]]] | None = None,
        faults: FaultInjector | None = None,
    ) -> None:
        self._faults = faults
        self._targets = targets
        self._registry = registry
        self._catalog = catalog
        self._executor = executor
        self._clock = clock
        self._random = random
        self._region = region
        self._account_id = account_id
        self._settings = settings
        self._storage = storage
        self._guard = guard
        self._hot_keys = hot_keys
        self._admin_pages = admin_pages or {}
        self._observer = observer or Unobserved()
        self._slow_seconds = slow_seconds
        self._slow_log = SlowLog(_log)
        self._deadline_seconds = min(settings.retry_seconds, REQUEST_TIME_MAX) if settings else REQUEST_TIME_MAX
        self._prefix = _base32(random.bytes(16)).ljust(REQUEST_ID_LENGTH - len(str(FIRST_NUMBER)), "0")
        self._feed = request_feed.RequestFeed(self._prefix, clock)
        self._unsupported = UnsupportedOperations()
        self._numbers = count(FIRST_NUMBER)
        self._tasks: set[asyncio.Task[None]] = set()

    def handle(self, received: HttpRequest, respond: Respond) -> None:
        """Answer a request, at once or later. `respond` is called exactly once."""
        request_id = self._request_id()
        if received.method != b"POST":
            if page := self._admin_page(received):
                task = asyncio.create_task(self._serve_admin_page(page, received, request_id, respond))
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)
            else:
                respond(plain_response(received, request_id, self._settings.console_url if self._settings else ""))
            return
        received.request_id = request_id
        journey = _RequestHandler(self, received, self._clock.boottime(), respond)
        if received.waited:
            self._executor.clients.shorten(
                request_id, self._clock.boottime() + self._deadline_seconds - received.waited
            )
        try:
            shape, journey.plan = self._named(received, journey)
            journey.operation = shape.operation
            if received.is_refused:
                writes = not shape.operation.startswith(_READING)
                raise overloaded(may_have_written=writes and may_be_retry(received.headers))
            account, journey.caller = self._authenticated(received)
            journey.body = body = decoded(received.body, shape)
            shape.validate(body)
            journey.context = self._context(received, journey, account)
            if (faults := self._faults) is not None and faults.active:
                journey.plan = faults.wrap(journey.plan, journey.drop_reply)
            self._run(journey.make_plan(), journey)
        except ApiError as error:
            journey.fail(error)
        except Exception:
            journey.fail_unexpectedly()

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

    def _admin_page(self, received: HttpRequest) -> Callable[[], Awaitable[bytes]] | None:
        target = received.target
        if self._faults is not None and target.startswith(FAULTS_PATH.encode()) and received.method != b"HEAD":
            return partial(self._faults.serve, received)
        if received.method != b"GET":
            return None

        async def requests() -> bytes:
            return msgspec.json.encode(self._feed.poll(target))

        if self._hot_keys is not None and target.startswith(HOT_KEYS_PATH.encode()):
            return partial(self._hot_keys, target[len(HOT_KEYS_PATH) :].decode("latin-1"))
        return requests if target.startswith(request_feed.PATH.encode()) else self._admin_pages.get(target)

    async def _serve_admin_page(
        self, page: Callable[[], Awaitable[bytes]], received: HttpRequest, request_id: str, respond: Respond
    ) -> None:
        try:
            if self._guard is not None:
                request = Request(received.method, received.target, received.headers, received.body)
                self._guard.require_admin(request, received.address, received.secure)
            answer = HttpResponse(200, await page(), request_id)
        except ApiError as error:
            answer = HttpResponse(error.status, error_body(error), request_id)
        except Exception:
            _log.exception("request failed", extra={"request_id": request_id})
            answer = HttpResponse(500, error_body(internal()), request_id)
        respond(answer)

    # --- the stages, in order ---

    def _named(self, received: HttpRequest, journey: _RequestHandler) -> tuple[OperationShape, Operation]:
        """The requested operation, if it exists and is implemented."""
        shape = self._targets.get(received.headers.get(b"x-amz-target", b""))
        if shape is None:
            journey.operation = self._unsupported.unknown(received.headers.get(b"x-amz-target", b""))
            raise unknown_operation()
        plan = self._registry.get(shape.operation)
        if plan is None:
            journey.operation = self._unsupported.not_built(shape.operation)
            raise ApiError("UnknownOperationException", f"Trizone has no {shape.operation} yet.")
        return shape, plan

    def _authenticated(self, received: HttpRequest) -> tuple[str, Principal | None]:
        """The sender's access key ("" if anonymous) and identity (None without a guard)."""
        caller: Principal | None = None
        if self._guard is not None:
            sent = received.body if received.sent is None else received.sent
            request = Request(received.method, received.target, received.headers, sent)
            caller = self._guard.authenticate(request, received.address, received.secure)
            if caller.access_key:
                return caller.access_key, caller
        header = received.headers.get(b"authorization", b"")
        return access_key(header.decode("latin-1")), caller

    def _context(self, received: HttpRequest, journey: _RequestHandler, account: str) -> RequestContext:
        headers = received.headers
        invocation_id = headers.get(b"amz-sdk-invocation-id", b"").decode("latin-1")
        return RequestContext(
            request_id=journey.request_id,
            operation=journey.operation,
            account=account,
            invocation_id=invocation_id,
            body_crc=crc32(received.body) if invocation_id else 0,
            catalog=self._catalog,
            executor=self._executor,
            clock=self._clock,
            random=self._random,
            region=self._region,
            account_id=self._account_id,
            settings=self._settings,
            storage=self._storage,
            host=headers.get(b"host", b"").decode("latin-1"),
        )

    def _run(self, plan: Plan, journey: _RequestHandler) -> None:
        if isinstance(plan, Single):
            journey.reply = plan.reply
            self._executor.submit(plan.call, journey.done)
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
    """The state of one request in the pipeline. `context` is set once the body has passed shape validation."""

    __slots__ = (
        "_began",
        "_gateway",
        "_received",
        "_respond",
        "body",
        "caller",
        "context",
        "node_ms",
        "operation",
        "plan",
        "replans",
        "reply",
        "request_id",
    )

    plan: Operation
    context: RequestContext
    reply: Callable[[storage_pb2.Reply], bytes]

    def __init__(self, gateway: Gateway, received: HttpRequest, began: float, respond: Respond) -> None:
        self._gateway = gateway
        self._began = began
        self._respond = respond
        self._received = received
        self.request_id = received.request_id
        self.operation = ""
        self.caller: Principal | None = None
        self.body: dict[str, Any] = _NOTHING
        self.replans = 0
        self.node_ms = 0

    def make_plan(self) -> Plan:
        """The operation's plan by the newest catalog, if the caller may do it. Raises ApiError."""
        guard = self._gateway._guard
        if guard is not None and self.caller is not None:
            try:
                guard.authorize(self.caller, self.operation, self.body)
            except UnknownTable:
                return Work(partial(self._with_newer_catalog, guard, self.caller))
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
        self._answer(HttpResponse(200, body, self.request_id), "")

    def fail(self, error: ApiError) -> None:
        body = error_body(error, self._gateway._region, self._gateway._account_id)
        self._answer(HttpResponse(error.status, body, self.request_id), error.type)

    def fail_unexpectedly(self) -> None:
        """Respond to an unexpected exception. Call it from the `except` block."""
        _log.exception("request failed", extra={"request_id": self.request_id, "operation": self.operation})
        self.fail(internal())

    def _slow_line(self, status: int, error: str, seconds: float) -> dict[str, object]:
        """Describe a slow request. Time not spent on the replying node went to retries, waiting for a leader, or
        queueing in this process.
        """
        told: dict[str, object] = {
            "request_id": self.request_id,
            "operation": self.operation,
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

    def _table(self) -> str:
        """The table that the request names, "" if it names none, several, or anything else."""
        name = self.body.get("TableName", "")
        return name if type(name) is str else ""

    def _answer(self, answer: HttpResponse, error: str) -> None:
        gateway = self._gateway
        seconds = gateway._clock.boottime() - self._began
        received = self._received
        if received.waited or received.has_left:
            gateway._executor.clients.pop(self.request_id, None)
        gateway._observer.answered(self.operation, self._table(), answer.status, error, seconds + received.waited)
        if seconds >= gateway._slow_seconds:
            gateway._slow_log.add(self._began + seconds, partial(self._slow_line, answer.status, error, seconds))
        if gateway._feed.watched:
            self._record(answer, error, seconds + received.waited)
        self._respond(answer)

    def _record(self, answer: HttpResponse, error: str, seconds: float) -> None:
        record = request_feed.RequestRecord(
            time=self._gateway._clock.wall(),
            operation=self.operation,
            table=tables_of(self.operation, self.body, valid=hasattr(self, "context")),
            status=answer.status,
            error=error,
            message=message_of(answer.body) if error else "",
            milliseconds=round(seconds * 1000, 3),
            request_id=self.request_id,
        )
        self._gateway._feed.add(record)


# --- bodies ---

_NOTHING: dict[str, Any] = {}  # placeholder until the body is decoded; never modified


_ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"


def _base32(data: bytes) -> str:
    number = int.from_bytes(data, "big")
    return "".join(_ALPHABET[(number >> shift) & 31] for shift in range(0, 26 * 5, 5))
