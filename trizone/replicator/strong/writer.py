"""Carries this region's writes and barriers for a strong table through its journal, the log that all regions share.

A write waits for earlier ones of its item. Then the item's partition *evaluates* it: it computes the new row and the
response, but stores nothing. The row goes to the journal's leader in a *submission*, with the *base*: the position that
the table had applied before. The leader leaves out rows whose item was written after the base (`admission.py`), and the
committed journal alone decides the outcome. A write that was left out starts again, or ends with a conflict.

Every submission becomes an entry, so it is also a *barrier*: once that is applied, the table has every write that any
region had acknowledged before. A consistent read waits for one. Only after a barrier may a write end without a change,
as by a failed condition, or with a conflict. So writes that do not overlap in time never conflict.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from trizone.cluster.failures import failed_action
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.requests.writes import operation_of
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import (
    OUTCOME_UNKNOWN,
    ApiError,
    may_repeat,
    replicated_write_conflict,
    unavailable,
)
from trizone.dynamo.table import Table
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.log import JournalLog
from trizone.replicator.strong.store import SET_BACK
from trizone.replicator.strong.voter import RESEND_TIMEOUT_S, SMALL_BATCH_BYTES

ROUND_WRITES_MAX: Final = 200
BATCH_BYTES: Final = 512 << 10
SUBMITTED_BYTES_MAX: Final = 16 << 20
"""No more writes are evaluated while submissions of this total size await their outcome."""
STALE_RETRY_INTERVAL_S: Final = 0.02

type StrongAnswer = Callable[[storage_pb2.ActionResult], None]
_BARRIER_PASSED: Final = storage_pb2.ActionResult(write=storage_pb2.WriteReply())


@dataclass(slots=True, eq=False)
class StrongCall:
    """A router's request in progress: a write, or a barrier for a consistent read."""

    request: regions_pb2.StrongRequest
    deadline: float  # boot time
    answer: StrongAnswer | None  # None once it has been called
    key: bytes = b""  # the item's row key; empty for a barrier
    # The evaluation's response, which holds if the journal admits the row.
    result: storage_pb2.ActionResult = field(default_factory=storage_pb2.ActionResult)
    is_admitted: bool = False  # by the throughput limits, so a further evaluation is not metered
    is_submitted: bool = False  # its row is under way, and may be written
    passed_barrier: bool = False  # a submission made after the call began has been applied

    @property
    def may_add_data(self) -> bool:
        """Whether it is a put or an update."""
        return self.request.write.WhichOneof("action") in ("put", "update")

    def end(self, result: storage_pb2.ActionResult) -> None:
        """Send the result to the router, unless the call has been answered already."""
        answer, self.answer = self.answer, None
        if answer is not None:
            answer(result)

    def give_up(self, reason: str) -> None:
        """Answer with an error that SDKs retry. If the row is under way, the error says that it may be written."""
        cause = f"{reason}; try again"
        self.end(failed_action(may_repeat(cause) if self.is_submitted else unavailable(cause)))


@dataclass(slots=True)
class _Submission:
    """A proposed entry with the calls that wait for it.

    `writes` has the call of each row, in order. `barrier_waiters` has barriers, and writes that changed nothing when
    they were evaluated.
    """

    entry: regions_pb2.JournalEntry
    writes: list[StrongCall] = field(default_factory=list)
    barrier_waiters: list[StrongCall] = field(default_factory=list)
    size: int = 0
    sent_at: float = 0.0
    resend_timeout_s: float = RESEND_TIMEOUT_S
    is_committed: bool = False


class JournalWriter:
    """Evaluates, submits and answers this region's calls for one journal.

    `submit` sends an entry to the leader, and may lose it. `writes` and `conflicts` count outcomes, for the status.
    """

    def __init__(
        self,
        context: JournalContext,
        table: Table,
        log: JournalLog,
        submit: Callable[[regions_pb2.JournalEntry], None],
    ) -> None:
        self.writes = self.conflicts = 0
        self._context, self._table, self._log, self._submit = context, table, log, submit
        self._by_key: dict[bytes, deque[StrongCall]] = {}  # each item's writes; the first is under way
        self._ready: deque[StrongCall] = deque()  # writes to evaluate
        self._barriers: list[StrongCall] = []  # barriers that are not submitted yet
        self._submitted: dict[int, _Submission] = {}  # by id, until applied or given up
        self._submitted_bytes = 0
        self._wakeup = asyncio.Event()

    def add(self, call: StrongCall) -> None:
        """Start a call. A write queues behind the earlier writes of its item."""
        if call.request.HasField("write"):
            call.key, call.is_admitted = operation_of(call.request.write).key, call.request.unmetered
            queue = self._by_key.setdefault(call.key, deque())
            queue.append(call)
            if len(queue) == 1:
                self._queue_for_evaluation(call)
        elif call.request.setback != self._log.store.head.setbacks.table:
            call.give_up(SET_BACK)  # the router would read another state of the table than the barrier vouches for
        else:
            if not self._barriers:  # these share one new submission; one already sent could miss a recent write
                asyncio.get_running_loop().call_soon(self._submit_barrier)
            self._barriers.append(call)

    def dissolve(self) -> None:
        """Submit the entry that ends the journal and leaves the table to this region, unless it is under way."""
        if not any(each.entry.ends for each in self._submitted.values()):
            submission = self._new_submission(0)
            submission.entry.ends = True
            self._send(submission)

    def resend(self, *, at_once: bool) -> None:
        """Resend the uncommitted submissions that are overdue, or all of them with `at_once`."""
        now = self._context.clock.boottime()
        for submission in list(self._submitted.values()):
            if not submission.is_committed and (at_once or now - submission.sent_at >= submission.resend_timeout_s):
                submission.sent_at = now
                if submission.size > SMALL_BATCH_BYTES and not at_once:
                    submission.resend_timeout_s *= 2  # copies must not fill a slow stream
                self._submit(submission.entry)

    def committed(self, entry: regions_pb2.JournalEntry) -> None:
        """Note that an entry is committed, so that its submission is not sent again."""
        if (submission := self._submitted.get(entry.id)) is not None:
            submission.is_committed = True

    def applied(self, entry: regions_pb2.JournalEntry) -> None:
        """Finish or restart the calls of an entry that was applied.

        A submission that was resent may become several entries, of which only the first counts. The entry lists the
        rows that were left out, by index: in `lost` if another region wrote the item, and in `expired` otherwise.
        """
        if (submission := self._pop_submission(entry.id)) is None:
            return
        lost, refused = set(entry.lost), {*entry.lost, *entry.expired}
        for index, call in enumerate(submission.writes):
            call.is_submitted = False
            if index not in refused:
                self.writes += 1
                self._finish(call, call.result)
            elif index in lost and call.passed_barrier:
                self.conflicts += 1
                self._finish(call, failed_action(replicated_write_conflict()))
            else:
                call.passed_barrier = True
                self._queue_for_evaluation(call)
        for call in submission.barrier_waiters:
            call.passed_barrier = True
            if call.key:  # a write that changed nothing: evaluate it again, now that the table is current
                self._queue_for_evaluation(call)
            else:
                call.end(_BARRIER_PASSED)

    def drop_ended(self) -> None:
        """Forget the calls that have been given up, and the submissions that nobody waits for."""
        for key, queue in self._by_key.items():
            if len(queue) > 1:  # the first call is under way and must stay, since `_finish` pops it
                self._by_key[key] = deque(call for index, call in enumerate(queue) if call.answer or not index)
        for id_, submission in list(self._submitted.items()):
            calls = submission.writes + submission.barrier_waiters
            if calls and not any(call.answer for call in calls):
                self._pop_submission(id_)
                for call in calls:
                    self._finish(call, _BARRIER_PASSED)  # already answered: this only starts the item's next write

    def void(self) -> None:
        """Note that the journal has ended, so that calls under way fail as certainly not written."""
        for submission in self._submitted.values():
            for call in submission.writes:
                call.is_submitted = False

    async def run(self) -> None:
        """Evaluate and submit the writes that are ready, one round at a time, until cancelled."""
        while True:
            await self._wakeup.wait()
            self._wakeup.clear()
            while self._ready and self._submitted_bytes < SUBMITTED_BYTES_MAX:
                await self._round()

    async def _round(self) -> None:
        """Evaluate a batch of ready writes on their partitions, and submit the resulting rows."""
        context, table = self._context, self._context.newest(self._table)
        base = self._log.applied  # before the evaluation, which then sees at least this much
        groups = self._next_groups(table)
        results = await context.executor.call_all([_evaluation(table, group) for group in groups])
        await self._log.store.confirm()  # a table that was restored meanwhile does not have the base
        submission = self._new_submission(base)
        for group, result in zip(groups, results, strict=True):
            if isinstance(result, StalePlanError):
                self._ready += group
            elif isinstance(result, ApiError) or result.HasField("failure"):
                for call in group:
                    self._finish(call, _evaluation_failure(result))
            else:
                # The partition may have evaluated only the first ones.
                self._ready += group[len(result.transact.results) :]
                for call, each, row in zip(group, result.transact.results, result.transact.rows, strict=False):
                    self._handle_evaluation(call, each, row, submission)
                if submission.size >= BATCH_BYTES:
                    self._send(submission)
                    submission = self._new_submission(base)
        if submission.writes or submission.barrier_waiters:
            self._send(submission)
        if any(isinstance(result, StalePlanError) for result in results):
            await asyncio.sleep(STALE_RETRY_INTERVAL_S)

    def _next_groups(self, table: Table) -> list[list[StrongCall]]:
        """Take the next batch of ready writes, grouped by partition. Skips those given up, or whose table is gone."""
        groups: dict[int, list[StrongCall]] = {}
        topology, size = self._context.executor.topology, 0
        for _ in range(ROUND_WRITES_MAX):
            if not self._ready or size >= BATCH_BYTES:
                break
            call = self._ready.popleft()
            if call.answer is None or topology.table(table.id) is None:
                self._finish(call, failed_action(unavailable("The table was deleted")))
            else:
                groups.setdefault(topology.partition_for(table.id, call.key).id, []).append(call)
                size += call.request.ByteSize()
        return list(groups.values())

    def _handle_evaluation(
        self, call: StrongCall, result: storage_pb2.ActionResult, row: storage_pb2.RegionalRow, submission: _Submission
    ) -> None:
        """Add an evaluated write to the submission, or finish it. A `row` without a key means that nothing changes.

        Such a result may rest on a stale item, so it counts only after a barrier, unless the write was throttled.
        """
        call.is_admitted = True
        if call.answer is None or result.failure.throttle or (call.passed_barrier and not row.key):
            self._finish(call, result)
        elif row.key:
            call.result, call.is_submitted = result, True
            submission.writes.append(call)
            submission.entry.rows.append(row)
            submission.size += len(row.key) + len(row.body) + len(result.write.attributes)
        else:
            submission.barrier_waiters.append(call)

    def _submit_barrier(self) -> None:
        submission = self._new_submission(0)
        submission.barrier_waiters, self._barriers = self._barriers, []
        self._send(submission)

    def _new_submission(self, base: int) -> _Submission:
        """Return an empty submission. `base` matters only for rows, so callers that add none pass 0."""
        context = self._context
        return _Submission(regions_pb2.JournalEntry(id=context.new_id(), region=context.settings.region, base=base))

    def _send(self, submission: _Submission) -> None:
        self._submitted[submission.entry.id] = submission
        self._submitted_bytes += submission.size
        submission.sent_at = self._context.clock.boottime()
        self._submit(submission.entry)

    def _pop_submission(self, id_: int) -> _Submission | None:
        """Stop tracking a submission and return it, if it is known. Wakes `run`, which may be waiting for room."""
        if (submission := self._submitted.pop(id_, None)) is not None:
            self._submitted_bytes -= submission.size
            self._wakeup.set()
        return submission

    def _queue_for_evaluation(self, call: StrongCall) -> None:
        self._ready.append(call)
        self._wakeup.set()

    def _finish(self, call: StrongCall, result: storage_pb2.ActionResult) -> None:
        """Answer the call, and start the next write of its item."""
        call.end(result)
        if queue := self._by_key.get(call.key):
            queue.popleft()
            if queue:
                self._queue_for_evaluation(queue[0])
            else:
                del self._by_key[call.key]


def _evaluation(table: Table, group: list[StrongCall]) -> Call:
    """Build the request that evaluates writes of one partition."""
    evaluate = storage_pb2.Evaluate(
        actions=[call.request.write for call in group], admitted=[call.is_admitted for call in group]
    )
    return Call(table, group[0].key, evaluate, brief=all(call.request.brief for call in group))


def _evaluation_failure(result: storage_pb2.Reply | ApiError) -> storage_pb2.ActionResult:
    """Return the result of a write whose evaluation failed.

    An evaluation stores nothing, so the error's warning that the write may have happened is removed.
    """
    if not isinstance(result, ApiError):
        return storage_pb2.ActionResult(failure=result.failure)
    return failed_action(
        ApiError(result.type, result.message.removesuffix(OUTCOME_UNKNOWN).rstrip(), reason=result.reason)
    )
