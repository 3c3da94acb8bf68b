"""Takes the writes and consistent reads of a table with strong consistency to the replicator that owns its journal.

Such a global table orders its writes in a *journal*, a log that its regions share. In each region one *replicator*
process, the *owner*, serves it. A *barrier* is a request without a write, which is answered once this region has
applied all writes that were acknowledged before it.

A write is sent once. If the stream breaks before the reply, its outcome is unknown. A read first waits for a barrier,
which is sent again freely, and then goes to its partition as any other. Once a client has gone, its requests are not
sent any more, and the owner is told to cancel those that it has.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from itertools import count
from typing import Final

from trizone.cluster.catalog.setbacks import setback_of
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.failures import error_of, failed_action
from trizone.cluster.net.owner_stream import OwnerStream
from trizone.cluster.net.transport import Transport
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.deadlines import ClientDeadlines, client_has_gone
from trizone.cluster.requests.executor import OUTSTANDING_MAX, REQUEST_TIMEOUT_MAX_S, TICK_INTERVAL_S, Done
from trizone.cluster.requests.writes import PlainPut
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import may_repeat, overloaded, unavailable
from trizone.router.core.conditions import wire_action

METHOD: Final = "Replicator/Strong"
SWEEP_SECONDS: Final = 0.25
REMEMBERED_MAX: Final = 20_000
"""The number of results in each of the two generations that are remembered."""
REMEMBERED_BYTES_MAX: Final = 1 << 10
"""A larger result is remembered as the error `_TOO_LARGE`."""
NO_REPLICATORS: Final = "A table with strong consistency needs the router's setting `replicators`"

_TOO_LARGE: Final = failed_action(may_repeat("A table changed while the request was under way"))
type _Answer = Callable[[storage_pb2.ActionResult], None]


@dataclass(slots=True)
class _Pending:
    request: regions_pb2.StrongRequest
    answer: _Answer
    deadline: float
    request_id: str  # of the HTTP request
    sent: bool = False


class JournalCalls:
    """A router's requests to the journals' owner. `submit` sends a read to its partition, after its barrier."""

    def __init__(
        self,
        transport: Transport,
        clock: Clock,
        settings: RouterSettings,
        submit: Callable[[Call, Done], None],
        topology: Callable[[], Topology],
        clients: ClientDeadlines,
    ) -> None:
        self._clients = clients
        clients.on_departure = self._client_departed
        self._departures_timer: asyncio.TimerHandle | None = None
        self._topology = topology
        self._clock = clock
        self._settings = settings
        self._submit = submit
        self._stream = OwnerStream(transport, settings.replicators, METHOD, self._replied, self._owner_changed)
        self._pending: dict[int, _Pending] = {}
        self._ids = count(1)
        self._tasks = Tasks()
        # By HTTP request and operation id or, for a barrier, setback. A request that is planned again, because one of
        # its tables changed, must not write twice, and one that reads several partitions needs one barrier.
        self._results: dict[tuple[str, int, int, int], bytes] = {}
        self._older_results = self._results.copy()

    def takes(self, call: Call, done: Done) -> bool:
        """Start the call and return True, unless it does not involve the journal."""
        match operation := call.operation:
            case storage_pb2.Get(consistent=True) | storage_pb2.Query(consistent=True):
                self._send(call, 0, None, partial(self._read, call, done))
            case storage_pb2.Writes(atomic=False):
                self._write_all(call, operation, done)
            case PlainPut() | storage_pb2.Put() | storage_pb2.Update() | storage_pb2.Delete():
                self._send(call, call.operation_id, wire_action(operation), lambda result: done(_reply(result)))
            case _:
                return False
        return True

    def close(self) -> None:
        """End the stream, and the calls with it."""
        self._tasks.cancel()
        self._fail(list(self._pending))

    def _read(self, call: Call, done: Done, barrier: storage_pb2.ActionResult) -> None:
        if barrier.HasField("failure"):
            done(error_of(barrier.failure))
        else:
            self._submit(call, done)

    def _write_all(self, call: Call, writes: storage_pb2.Writes, done: Done) -> None:
        """Send each write of a batch by itself, and call `done` once all have a result."""
        actions = [
            wire_action(PlainPut(key, item, size) if item else storage_pb2.Delete(key=key))
            for key, item, size in zip(writes.keys, writes.items, writes.sizes, strict=False)
        ]
        actions += writes.actions
        results: dict[int, storage_pb2.ActionResult] = {}

        def answer(index: int, result: storage_pb2.ActionResult) -> None:
            results[index] = result
            if len(results) == len(actions):
                done(storage_pb2.Reply(transact={"results": [results[index] for index in sorted(results)]}))

        for index, (action, operation_id) in enumerate(zip(actions, writes.operation_ids, strict=True)):
            self._send(call, operation_id, action, partial(answer, index), unmetered=writes.unmetered)

    def _send(
        self, call: Call, operation_id: int, write: storage_pb2.Action | None, answer: _Answer, unmetered: bool = False
    ) -> None:
        """Send a write, or a barrier if `write` is None, unless its result is remembered. `answer` gets the result."""
        assert call.table.journal is not None
        # A barrier from before a forced recovery says nothing about the table after it.
        setback = setback_of(self._topology(), call.table.id).id if write is None else 0
        key = (call.request_id, call.table.id, operation_id, setback)
        known = self._results.get(key, self._older_results.get(key))
        if known is not None:
            answer(storage_pb2.ActionResult.FromString(known))
        elif self._clients.has_gone(call.request_id):
            answer(failed_action(client_has_gone()))
        elif not self._settings.replicators:
            answer(failed_action(unavailable(NO_REPLICATORS)))
        elif len(self._pending) >= OUTSTANDING_MAX:
            answer(failed_action(overloaded(may_have_written=False)))
        else:
            request = regions_pb2.StrongRequest(
                id=next(self._ids),
                journal=call.table.journal.id,
                write=write,
                unmetered=unmetered,
                brief=call.brief,
                setback=setback,
            )
            deadline = self._clock.boottime() + min(self._settings.retry_seconds, REQUEST_TIMEOUT_MAX_S)
            remember = partial(self._remember, key, answer)
            pending = self._pending[request.id] = _Pending(request, remember, deadline, call.request_id)
            self._transmit(pending)
            if request.id == 1:  # connect on first use
                self._tasks.restarting("journal_stream", self._stream.run)
                self._tasks.repeating("journal_deadlines", self._expire, lambda: SWEEP_SECONDS)

    def _remember(self, key: tuple[str, int, int, int], answer: _Answer, result: storage_pb2.ActionResult) -> None:
        """Keep the result if it belongs to an HTTP request, and pass it to `answer`."""
        request_id = key[0]
        if request_id:
            if len(self._results) >= REMEMBERED_MAX:
                self._older_results = self._results
                self._results = {}
            kept = result if result.ByteSize() <= REMEMBERED_BYTES_MAX else _TOO_LARGE
            self._results[key] = kept.SerializeToString()  # the message would keep its whole batch in memory
        answer(result)

    def _transmit(self, pending: _Pending) -> None:
        """Send the request if an owner is connected. Otherwise `_owner_changed` sends it later."""
        if (owner := self._stream.owner) is not None and not self._clients.has_gone(pending.request_id):
            pending.sent = True
            pending.request.deadline_ms = max(1, int((pending.deadline - self._clock.boottime()) * 1000))
            owner.send(regions_pb2.StrongRequests(requests=[pending.request]).SerializeToString())

    def _replied(self, message: bytes) -> None:
        for reply in regions_pb2.StrongReplies.FromString(message).replies:
            if (pending := self._pending.pop(reply.id, None)) is not None:
                pending.answer(reply.result)

    def _owner_changed(self) -> None:
        """Fail the writes that went to the former owner, and send all other requests to the new one."""
        self._fail([id_ for id_, each in self._pending.items() if each.sent and each.request.HasField("write")])
        for pending in self._pending.values():
            self._transmit(pending)

    def _client_departed(self) -> None:
        """Look for abandoned requests soon, once for all clients that leave together."""
        if self._pending and self._departures_timer is None:
            self._departures_timer = asyncio.get_running_loop().call_later(TICK_INTERVAL_S, self._cancel_abandoned)

    def _cancel_abandoned(self) -> None:
        """Fail the requests whose clients have gone, and have the owner give up those that were sent."""
        self._departures_timer = None
        ids = [id_ for id_, each in self._pending.items() if self._clients.has_gone(each.request_id)]
        if ids and (owner := self._stream.owner) is not None:
            owner.send(regions_pb2.StrongRequests(cancelled=ids).SerializeToString())
        self._fail(ids)

    def _fail(self, ids: list[int]) -> None:
        """Answer these requests with an error. For a write that was sent, it says that the outcome is unknown."""
        for pending in [self._pending.pop(id_) for id_ in ids]:
            error = may_repeat if pending.sent and pending.request.HasField("write") else unavailable
            pending.answer(failed_action(error("No replicator of this region answered in time; try again")))

    async def _expire(self) -> None:
        """Fail the overdue requests, after a short wait for the owner's own error, which says more."""
        late = self._clock.boottime() - 2 * SWEEP_SECONDS
        self._fail([id_ for id_, each in self._pending.items() if each.deadline <= late])


def _reply(result: storage_pb2.ActionResult) -> storage_pb2.Reply:
    return (
        storage_pb2.Reply(failure=result.failure)
        if result.HasField("failure")
        else storage_pb2.Reply(write=result.write)
    )
