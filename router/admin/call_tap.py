"""Records a request's calls to storage nodes, to work out the capacity that it used.

Operators' tools can poll two *feeds* of a router: one of recent requests, and one of their use of tables and keys.
While either is polled, the gateway gives each request on items a `CallTap` in place of the executor, which sends calls
to nodes. When the request is answered, `record_usage` and `described_parts` evaluate the recorded replies.
"""

import logging
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.cost import read_size
from trizone.cluster.monitoring.request_feed import RequestPart
from trizone.cluster.monitoring.slow_log import SlowLog
from trizone.cluster.monitoring.usage_feed import TableAccess, UsageFeed, UsageRecord
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.router.core.api import Operation
from trizone.router.core.context import RequestContext

if TYPE_CHECKING:
    from trizone.cluster.requests.executor import CallRunner

type _Result = storage_pb2.Reply | ApiError
_failures = SlowLog(logging.getLogger(__name__), "the request's usage is unknown")


class CallTap:
    """Stands for the executor in one request, and keeps the replies to its calls. Writes report their index units."""

    def __init__(self, executor: CallRunner) -> None:
        self._executor, self.clients = executor, executor.clients
        self._attempt = b""
        self.replies: list[tuple[Call, storage_pb2.Reply]] = []

    @property
    def topology(self) -> Topology:
        return self._executor.topology

    def submit(self, call: Call, done: Callable[[_Result], None]) -> None:
        """Start a call, and record its result before `done` gets it."""
        self._executor.submit(_in_full(call), lambda result: done(self._kept(call, result)))

    async def call(self, call: Call) -> storage_pb2.Reply:
        """Send a call, and record and return its reply."""
        self._kept(call, reply := await self._executor.call(_in_full(call)))
        return reply

    async def call_all(self, calls: Sequence[Call]) -> list[_Result]:
        """Send all calls, and record and return their results."""
        return list(map(self._kept, calls, await self._executor.call_all(list(map(_in_full, calls)))))

    def _kept(self, call: Call, result: _Result) -> _Result:
        """Record the result, unless it is an error or concerns an internal table, and return it unchanged."""
        if isinstance(result, ApiError) or call.table.internal:
            return result
        # A Prepare with a new attempt id means that a transaction has started its two-phase commit anew.
        if isinstance(prepare := call.operation, storage_pb2.Prepare) and prepare.attempt != self._attempt:
            self._attempt = prepare.attempt
            self.replies.clear()  # only the last attempt counts, and each has its own copy of all items
        self.replies.append(_without_payload(call, result))
        return result


def _without_payload(call: Call, reply: storage_pb2.Reply) -> tuple[Call, storage_pb2.Reply]:
    """Reduce a read to its counts and sizes, so that its items and filter values do not stay in memory."""
    if reply.HasField("item"):
        return call, storage_pb2.Reply(item={"size": read_size(reply.item)})
    if reply.HasField("query"):
        numbers = {name: getattr(reply.query, name) for name in ("count", "scanned_count", "fetched_units")}
        numbers["size"] = read_size(reply.query)
        return Call(call.table, call.key, storage_pb2.Query()), storage_pb2.Reply(query=numbers)
    return call, reply


def _in_full(call: Call) -> Call:
    """Make the call ask for a full reply, which includes the units of indexes, and return it."""
    call.brief = False
    return call


def record_usage(
    feed: UsageFeed, operation: Operation, body: dict[str, Any], context: RequestContext, error: str
) -> None:
    """Add an answered request to the feed, if its calls were tapped. It never raises."""
    if not isinstance(tap := context.executor, CallTap):
        return
    try:
        from trizone.router.admin.table_accesses import accesses_of

        accesses = accesses_of(operation, body, tap.replies, context.executor.topology, has_failed=bool(error))
    except Exception:  # the client must still get its answer
        _failures.add(context.clock.boottime(), lambda: {"request_id": context.request_id})
        accesses = []
    feed.record(UsageRecord(context.clock.wall(), [each for _, each in accesses]), [table for table, _ in accesses])


def described_parts(
    operation: Operation, body: dict[str, Any], context: RequestContext, error: str, *, values: bool
) -> tuple[RequestPart, ...]:
    """Describe what an answered request asked of items, with its units if its calls were tapped. It never raises."""
    # Only operations that read or write items have members.
    if operation.spec.members is None:
        return ()
    from trizone.router.admin.request_parts import parts_of_request

    try:
        accesses = _tapped_accesses(operation, body, context.executor, error)
        return tuple(parts_of_request(operation, body, accesses, context.executor.topology, values=values))
    except Exception:  # The request is malformed. The exception may quote a value, so it is not logged.
        return ()


def _tapped_accesses(operation: Operation, body: dict[str, Any], tap: CallRunner, error: str) -> list[TableAccess]:
    if not isinstance(tap, CallTap):
        return []
    from trizone.router.admin.table_accesses import accesses_of

    accesses = accesses_of(operation, body, tap.replies, tap.topology, has_failed=bool(error), with_keys=False)
    return [each for _, each in accesses]
