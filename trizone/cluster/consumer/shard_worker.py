"""Reads one shard of a stream, delivers its records to a mapping's function in rounds, and moves its checkpoint.

consumer.py runs one worker for each ready shard while it holds the mapping's lease. A round divides its records by item
among *lanes*, as many as the mapping's parallelization, which call the function concurrently. The next round begins
when all lanes have ended, so each item's records stay in order.

The checkpoint is the first record that is neither handled nor stored as a failure, so a takeover repeats at most one
round. With a *tumbling window*, in which the function passes a state from batch to batch, the checkpoint stays at the
window's first record until the window closes, so a takeover repeats that window.
"""

import asyncio
from functools import partial
from itertools import chain, islice, takewhile
from math import inf
from typing import Final

from msgspec.structs import replace

from trizone.cluster.consumer.ports import WAIT_S, InjectedFaults
from trizone.cluster.consumer.term import Term
from trizone.cluster.runtime.clock import may_delete_by_age
from trizone.dynamo.triggers.batches import BATCH_BYTES_MAX, Outcome, Record, RecordBatch, batches, lanes
from trizone.dynamo.triggers.cursor import FINISHED, OLDEST
from trizone.dynamo.triggers.delivery import Delivery
from trizone.dynamo.triggers.failures import TRIMMED, Failure
from trizone.dynamo.triggers.progress import CALL_FAILED, OK
from trizone.dynamo.triggers.windows import STATE_BYTES_MAX, TumblingWindow

FILL_TIMEOUT_S: Final = 1.0
"""How long after its batching window a batch may still be filled from records that are already there."""
LATE_RECORDS_MS: Final = 1_000
"""A tumbling window closes so long after its end, because a record's time is older than its commit."""

_TRIMMED_MESSAGE: Final = "Records may have expired before they were delivered; see the setting stream_retention"


class ShardWorker:
    """Delivers one shard, starting at its checkpoint in `term`, the state that all workers of the lease's owner share.

    Two flags decide whether a first read from the oldest record stores a failure record about lost data. With
    `must_be_whole` it does if the shard's first records have expired. With `has_gap` it always does, because whole
    shards before this one may have expired.
    """

    def __init__(self, term: Term, shard: str, *, must_be_whole: bool = False, has_gap: bool = False) -> None:
        self._must_be_whole, self._has_gap = must_be_whole, has_gap
        self._term, self._mapping, self._shard = term, term.mapping, shard
        self._next = term.cursor.positions.get(shard, OLDEST)  # the position of the next read
        self._pending: list[Record] = []  # read and filtered, but not yet in a round
        self._held_bytes = 0  # of the records in memory
        self._round: dict[Delivery, Record] = {}
        """The first record of each lane that is neither handled nor stored as a failure."""
        self._window: TumblingWindow | None = None
        self._caught_up_ms = 0
        """When the shard was last seen to have no newer records; 0 if it may have some."""
        self._may_have_faults = False  # whether an injected fault may apply, according to the last page

    async def run(self) -> None:
        """Deliver records until the shard is closed and finished, and that is saved."""
        try:
            while self._pending or self._window or self._next != FINISHED:
                await self._gather()
                if records := self._take_round():
                    await self._deliver(lanes(records, self._mapping.parallelization))
                elif self._window is not None:
                    await self._deliver([[]])  # the window's final call, which has no records
                self._count_held_bytes(-_size(records))
            self._advance()
            await self._term.lease.saved()
        finally:
            self._count_held_bytes(-self._held_bytes)
            self._term.waiting_since_ms.pop(self._shard, None)

    # --- reading ---

    async def _gather(self) -> None:
        """Read into `_pending` until a round is full or due, the tumbling window is over, or the shard ends."""
        term, due_at = self._term, inf
        while self._next != FINISHED and not self._is_full():
            now = term.clock.boottime()
            if self._pending:
                due_at = min(due_at, now + self._mapping.batching_window_s)
                if not term.has_room or now >= due_at + (0 if self._caught_up_ms else FILL_TIMEOUT_S):
                    return
            seconds = min(WAIT_S, due_at - now)
            if self._window is not None:
                closes_ms = self._window.end_ms + LATE_RECORDS_MS
                if self._caught_up_ms and not self._window.earliest_ms <= self._caught_up_ms < closes_ms:
                    return
                seconds = min(seconds, max(0, closes_ms - term.now_ms()) / 1000)
            if not self._caught_up_ms:
                await self._read()
            elif await term.with_retries(partial(term.host.wait, self._shard, self._next, seconds)):
                self._caught_up_ms = 0
            else:
                self._caught_up_ms = term.now_ms()

    def _is_full(self) -> bool:
        """Return whether to stop reading: the records fill a round, or the tumbling window takes no more."""
        if (window := self._window) and (
            window.is_too_large or (self._pending and not window.takes(self._pending[-1]))
        ):
            return True
        count = self._mapping.parallelization
        return len(self._pending) >= count * self._mapping.batch_size or self._held_bytes >= count * BATCH_BYTES_MAX

    async def _read(self) -> None:
        """Read and filter one page, store a failure record if records have expired, and move the checkpoint."""
        term = self._term
        began_ms = term.now_ms()
        page = await term.with_retries(partial(term.read, self._shard, self._next))
        self._count_held_bytes(_size(page.records))
        records = await term.filtered(page.records)
        self._count_held_bytes(_size(records) - _size(page.records))
        lacks_start = self._next == OLDEST and (self._has_gap or (self._must_be_whole and page.lacks_start))
        if is_trimmed := page.trimmed or lacks_start:
            trimmed = Failure.of(TRIMMED, self._shard, (), term.now_ms(), error=_TRIMMED_MESSAGE)
            await self._store_failure(replace(trimmed, first_sequence=self._next))
        self._pending += records
        self._next, self._may_have_faults = page.next, page.faulty
        self._caught_up_ms = began_ms if page.at_head else 0
        self._advance()
        # No delivery follows a page that was filtered out entirely, so its checkpoint is saved here.
        if is_trimmed or (page.records and not self._pending):
            await term.lease.saved()

    def _count_held_bytes(self, size: int) -> None:
        """Add `size`, which may be negative, to the bytes that count against the limits on reading ahead."""
        self._held_bytes += size
        self._term.hold(size)

    def _take_round(self) -> list[Record]:
        """Remove and return the next round's pending records; none if the tumbling window must close first."""
        mapping, records, bytes_max = self._mapping, iter(self._pending), BATCH_BYTES_MAX
        if mapping.tumbling_window_s and self._pending:
            self._window = self._window or TumblingWindow(mapping, self._shard, self._pending[0])
            records, bytes_max = takewhile(self._window.takes, records), bytes_max - STATE_BYTES_MAX
        taken = list(chain(*islice(batches(records, mapping.batch_size, bytes_max), mapping.parallelization)))
        del self._pending[: len(taken)]
        return taken

    # --- delivering ---

    async def _deliver(self, by_lane: list[list[Record]]) -> None:
        """Deliver one round: run the lanes concurrently, and return when all have ended."""
        deliveries = [Delivery(self._mapping, self._shard, records) for records in by_lane]
        self._round = {each: each.records[0] for each in deliveries if each.records}
        if len(deliveries) == 1:
            await self._run_lane(deliveries[0])
            return
        async with asyncio.TaskGroup() as group:
            for each in deliveries:
                group.create_task(self._run_lane(each))

    async def _run_lane(self, delivery: Delivery) -> None:
        """Call the function until each of the lane's records is handled or given up.

        Save the checkpoint after each call.
        """
        term, is_final = self._term, not delivery.records
        try:
            while not delivery.is_over:
                failure = delivery.expire(term.now_ms()) if may_delete_by_age(term.clock) else None
                if failure is None:
                    failure = await self._attempt(delivery)
                if failure is not None:
                    await self._store_failure(failure)
                self._round.pop(delivery, None)
                if delivery.records:
                    self._round[delivery] = delivery.records[0]
                elif is_final and delivery.is_over:
                    self._window = None
                self._advance()
                await term.lease.saved()
                if delivery.pause_s:
                    await asyncio.sleep(delivery.pause_s)
        finally:
            term.report(delivery, "")

    async def _attempt(self, delivery: Delivery) -> Failure | None:
        """Call the function once and update the term's status. Return a failure record if records are given up."""
        term, handled_before = self._term, delivery.handled
        outcome = await self._call(delivery)
        if self._window is not None and delivery.records:
            outcome = self._window.after(outcome)
        failure = delivery.after(outcome, term.now_ms())
        term.handled += delivery.handled - handled_before
        term.failed_calls += bool(delivery.error)
        term.last_result = CALL_FAILED if delivery.error else OK
        term.report(delivery, delivery.error)
        return failure

    async def _call(self, delivery: Delivery) -> Outcome:
        """Send the delivery's next batch, delayed or repeated if an injected fault says so, and return the outcome."""
        term, window = self._term, self._window
        members = {} if window is None else window.members(is_final=not delivery.records)
        batch = RecordBatch(self._mapping, self._shard, delivery.records, members)
        faults = await term.with_retries(term.host.injected) if self._may_have_faults else InjectedFaults()
        if faults.delay_s:
            await asyncio.sleep(faults.delay_s)
        outcome = await term.call(batch)
        return await term.call(batch) if faults.twice and delivery.succeeds_with(outcome) else outcome

    async def _store_failure(self, failure: Failure) -> None:
        """Store and count a failure record. This must happen before the checkpoint passes its records."""
        await self._term.with_retries(partial(self._term.host.add_failure, failure))
        self._term.dropped += failure.size
        self._term.failures += 1
        self._term.note_error(failure.error or "Records were older than the mapping's maximum age")

    def _advance(self) -> None:
        """Move the checkpoint in memory to the first record that is still needed, and note the oldest that waits."""
        term, waiting = self._term, [*self._round.values(), *self._pending[:1]]
        if waiting:
            term.waiting_since_ms[self._shard] = min(record.time_ms for record in waiting)
        else:
            term.waiting_since_ms.pop(self._shard, None)
        if self._window is not None:
            waiting.append(self._window.first)
        term.cursor.positions[self._shard] = min((record.sequence for record in waiting), default=self._next)


def _size(records: list[Record]) -> int:
    return sum(len(record.json) for record in records)
