"""Answers a group or a batch in parts, when its calls do not all share one decision."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeAlias

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.replicas.pending_answers import WriteResult
from trizone.storagenode.requests import Responder
from trizone.storagenode.state.writes.results import result_at

Defer: TypeAlias = Callable[[Responder], None]
"""Queues the calls that a responder still has to answer."""


def responder_of_next(calls: int, responder: Responder, defer: Defer) -> Responder:
    """The responder of the next `calls`. The rest of a group is deferred now, that of a batch after their reply."""
    if responder.count:
        if calls < responder.count:
            defer(responder.for_calls(calls, responder.count - calls))
        return responder.for_calls(0, calls if calls > 1 else 0)
    if responder.request.writes.operation_ids and not isinstance(responder, _BatchResponder):
        return _BatchResponder(responder, defer)
    return responder


class _BatchResponder(Responder):
    """Collects the results of a batch's parts into one reply.

    Each part waits for the one before it. Below the feature level MULTI_WRITES the first write's operation id stood for
    the whole batch, so the answer to its retry may hold all results.
    """

    __slots__ = ("_defer", "_reply_so_far")

    def __init__(self, batch: Responder, defer: Defer) -> None:
        super().__init__(batch.connection, batch.request)
        self.received_at = batch.received_at
        self._defer = defer
        self._reply_so_far = storage_pb2.TransactReply()

    def write(self, reply: WriteResult) -> None:
        count, part = len(self.request.writes.keys), [reply]
        if isinstance(reply, storage_pb2.TransactReply):
            if (answered := len(reply.results or reply.old_sizes)) >= count:
                return super().write(reply)
            part = [result_at(reply, index) for index in range(answered)]
        for result in part:
            self._reply_so_far.results.add(
                **{"failure" if isinstance(result, storage_pb2.Failure) else "write": result}
            )
        self.first += len(part)
        return self._defer(self) if self.first < count else super().write(self._reply_so_far)
