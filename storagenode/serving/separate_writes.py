"""Handles the members of a group or batch one by one, when they cannot share a log entry."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TypeAlias

from trizone.cluster.requests.writes import single_requests
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.replicas.pending_answers import WriteResult
from trizone.storagenode.requests import Responder

Handle: TypeAlias = Callable[[storage_pb2.Request, Responder], bool]
"""Answers a single write, or queues its entry and returns True."""
_Outcome: TypeAlias = WriteResult | common_pb2.Refusal


class SeparateWrites:
    """A group, or a batch whose writes have their own operation ids.

    Each write of a group gets its own reply. A batch gets one reply with all results, or the first refusal.
    """

    def __init__(
        self,
        request: storage_pb2.Request,
        responder: Responder,
        handle: Handle,
        propose: Callable[[], None],
        tasks: Tasks,
    ) -> None:
        """`propose()` proposes the entries that `handle` has queued."""
        self._singles = single_requests(request)
        self._responder = responder
        self._handle = handle
        self._propose = propose
        self._tasks = tasks
        self._results: dict[int, storage_pb2.ActionResult] = {}
        self._refused = False

    def start(self) -> bool:
        """Returns True if the caller must propose queued entries."""
        if self._responder.count:
            queued = [self._handle(single, self._responder.for_part(single)) for single in self._singles]
            return any(queued)
        # The others wait for the first: below the feature level, its operation id stood for the whole batch.
        return self._handle_member(0)

    def _handle_member(self, index: int) -> bool:
        single = self._singles[index]
        return self._handle(single, _MemberResponder(self._responder, single, partial(self._finished, index)))

    async def _handle_others(self) -> None:
        queued = [self._handle_member(index) for index in range(1, len(self._singles))]
        if any(queued):
            self._propose()

    def _finished(self, index: int, outcome: _Outcome) -> None:
        if self._refused:
            return
        if isinstance(outcome, common_pb2.Refusal):
            self._refused = True
            self._responder.refuse(outcome)
        elif isinstance(outcome, storage_pb2.TransactReply):
            self._responder.write(outcome)
        elif isinstance(outcome, storage_pb2.Failure):
            self._add(index, storage_pb2.ActionResult(failure=outcome))
        else:
            self._add(index, storage_pb2.ActionResult(write=outcome))

    def _add(self, index: int, result: storage_pb2.ActionResult) -> None:
        results = self._results
        results[index] = result
        if len(results) == len(self._singles):
            self._responder.write(storage_pb2.TransactReply(results=[results[each] for each in sorted(results)]))
        elif index == 0:
            self._tasks.essential(self._handle_others())  # not inline: the replica may be in the middle of a commit


class _MemberResponder(Responder):
    """Passes the outcome of a batch's member to `finished` instead of sending it."""

    __slots__ = ("_finished",)

    def __init__(self, batch: Responder, single: storage_pb2.Request, finished: Callable[[_Outcome], None]) -> None:
        super().__init__(batch.connection, single)
        self._finished = finished

    def write(self, reply: WriteResult) -> None:
        self._finished(reply)

    def refuse(self, refusal: common_pb2.Refusal) -> None:
        self._finished(refusal)
