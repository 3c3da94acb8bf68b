"""Answers a write request in several parts, when one log entry cannot hold all of its writes.

A request may hold many *calls*: writes that each have their own operation id and outcome. A partition decides as many
consecutive calls as can share one log entry. It stops early at a retry, a throttled write or a failing prepare, and the
remaining calls are queued for a later decision. How the parts are answered depends on the request:

- A *group* (`Request.count` is not 0) joins the writes of different clients. Each part gets a reply of its own.
- A *batch* (`Writes` with operation ids, outside a group) is one client's. It gets one reply, after its last part.
- Any other request has one call, and so one part.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.replicas.pending_answers import WriteResult
from trizone.storagenode.state.writes.results import result_at

type Defer = Callable[[Responder], None]
"""Queues the calls of a responder in the backlog, from which they come back for their own decision."""


def responder_for_part(calls: int, responder: Responder, defer: Defer) -> Responder:
    """Return the responder for the first `calls` of `responder`'s calls, and arrange for the rest to be queued."""
    if responder.count:
        return responder if calls == responder.count > 1 else _first_of_group(calls, responder, defer)
    if isinstance(responder, _BatchPart):
        responder.defer_from(responder.first + calls)
    elif responder.request.writes.operation_ids:
        return _BatchPart(responder, 0, _BatchOutcome(), defer)  # it queues the rest once it has its own result
    return responder


def first_calls(group: Responder, count: int, defer: Defer) -> Responder:
    """Defer a group's calls after the first `count`, and return a responder whose request ends with those first ones.

    The partition would otherwise decide as many of the request's calls as fit into one entry.
    """
    if count == group.count:
        return group
    defer(group.for_calls(count, group.count - count))
    part, end = group.for_calls(0, count), group.first + count
    part.request = storage_pb2.Request.FromString(group.request.SerializeToString())
    if part.request.HasField("prepares"):
        del part.request.prepares.prepares[end:], part.request.prepares.operation_ids[end:]
    else:
        writes = part.request.writes
        del writes.keys[end:], writes.operation_ids[end:], writes.actions[max(0, end - len(writes.sizes)) :]
        del writes.items[end:], writes.sizes[end:]
    return part


def _first_of_group(calls: int, group: Responder, defer: Defer) -> Responder:
    """Queue the group's calls after the first `calls`, and return a responder for those first ones."""
    if calls < group.count:
        defer(group.for_calls(calls, group.count - calls))
    return group.for_calls(0, calls if calls > 1 else 0)  # a lone call gets the reply of an ungrouped request


@dataclass(slots=True)
class _BatchOutcome:
    """What the parts of one batch have received so far."""

    results: dict[int, WriteResult] = field(default_factory=dict)
    """By the write's index in the batch."""
    is_refused: bool = False


class _BatchPart(Responder):
    """Collects the results of a batch's writes from index `first` on. The part that completes them sends the reply.

    If any part is refused, that refusal is the batch's only reply, and the router sends the whole batch again. The
    writes that were applied are then recognised by their operation ids.
    """

    __slots__ = ("_defer", "_outcome")

    def __init__(self, batch: Responder, first: int, outcome: _BatchOutcome, defer: Defer) -> None:
        super().__init__(batch.connection, batch.request)
        self.received_at, self.size, self.first = batch.received_at, batch.size, first
        self._outcome = outcome
        self._defer = defer

    def defer_from(self, first: int) -> None:
        """Queue the batch's writes from this index on as a new part, if there are any."""
        if first < len(self.request.writes.keys):
            self._defer(_BatchPart(self, first, self._outcome, self._defer))

    def write(self, reply: WriteResult) -> None:
        """Record this part's results: a `TransactReply` has several, and any other reply is that of one write."""
        outcome, total, results = self._outcome, len(self.request.writes.keys), [reply]
        if isinstance(reply, storage_pb2.TransactReply):
            # Its brief form has only `old_sizes`, one for each write, instead of `results`.
            if (count := len(reply.results or reply.old_sizes)) >= total:  # this part is the whole batch
                super().write(reply)
                return
            results = [result_at(reply, index) for index in range(count)]
        outcome.results.update(enumerate(results, self.first))
        if self.first == 0:
            self.defer_from(len(results))  # only now is it known that writes are left
        if len(outcome.results) == total and not outcome.is_refused:
            ordered = [outcome.results[index] for index in range(total)]
            fields = [{"failure" if isinstance(each, storage_pb2.Failure) else "write": each} for each in ordered]
            super().write(storage_pb2.TransactReply(results=fields))

    def refuse(self, refusal: common_pb2.Refusal) -> None:
        """Refuse the whole batch, unless another part has already done so."""
        if not self._outcome.is_refused:
            self._outcome.is_refused = True
            super().refuse(refusal)
