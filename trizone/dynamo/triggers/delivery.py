"""Decides how a trigger retries, splits and gives up batches of stream records, by the rules of AWS Lambda.

It makes no calls and reads no clock. trizone/cluster/consumer/shard_worker.py calls the function, and reports each
outcome to a `Delivery`.
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import Final

from msgspec.structs import replace

from trizone.dynamo.backoff import Backoff
from trizone.dynamo.triggers.batches import NotCalled, Outcome, Raised, Record, Returned, batches, first_failure
from trizone.dynamo.triggers.failures import AGE_EXCEEDED, RETRIES_EXHAUSTED, Failure
from trizone.dynamo.triggers.mappings import UNLIMITED, EventSourceMapping

PAUSE_MIN_S: Final = 0.05
PAUSE_MAX_S: Final = 5.0
_BACKOFF: Final = Backoff(PAUSE_MIN_S, PAUSE_MAX_S)
"""The pauses before a batch is sent again."""
ERROR_LENGTH_MAX: Final = 1_000
RESPONSE_BYTES_SHOWN: Final = 200


@dataclass(slots=True)
class _QueuedBatch:
    """The records for one call.

    `attempts` counts the failed calls that count against the mapping's retry limit. `pauses` sets the backoff, and also
    counts the tries in which the function could not be called at all.
    """

    records: Sequence[Record]
    attempts: int = 0
    pauses: int = 0


class Delivery:
    """Takes a sequence of one shard's records through function calls, until each has succeeded or was given up.

    The caller repeats these steps until `is_over`: store the failure that `expire` returns, or else call the function
    with `records`, pass the outcome to `after` and store the failure that this returns; then wait for `pause_s`. A
    delivery without any records makes one call, the last one of a tumbling window.
    """

    def __init__(self, mapping: EventSourceMapping, shard: str, records: Sequence[Record]) -> None:
        self._mapping, self._shard = mapping, shard
        self._parts = deque(map(_QueuedBatch, list(batches(records, mapping.batch_size)) or [[]]))
        self._request_id = ""  # of the last call that failed, for the failure record
        self._has_returned = False  # likewise
        self.error = ""
        """Why the last call did not succeed in full."""
        self.handled = 0
        """How many records the function has processed successfully."""

    @property
    def is_over(self) -> bool:
        """Whether no call is left."""
        return not self._parts

    @property
    def records(self) -> Sequence[Record]:
        """The batch for the next call. All records before it have succeeded or were given up."""
        return self._parts[0].records if self._parts else ()

    @property
    def pause_s(self) -> float:
        """How long to wait before the next call."""
        return _BACKOFF.delay(self._parts[0].pauses - 1) if self._parts and self._parts[0].pauses else 0.0

    def expire(self, now_ms: int) -> Failure | None:
        """Give up the next batch's records that exceed the mapping's maximum age.

        Return their failure record, or None.
        """
        if self._mapping.record_age_max_s == UNLIMITED:
            return None
        oldest_ms = now_ms - self._mapping.record_age_max_s * 1000
        count = len(list(takewhile(lambda record: record.time_ms < oldest_ms, self.records)))
        return self._give_up(count, AGE_EXCEEDED, now_ms) if count else None

    def after(self, outcome: Outcome, now_ms: int) -> Failure | None:
        """Record the outcome of the call with `records`. Return a failure record if that exhausts the retries.

        Records that succeeded are not sent again. With the mapping's `bisect`, a batch that fails as a whole is halved,
        until a single record is left to retry.
        """
        batch, (succeeded, error) = self._parts[0], self._count_successes(outcome)
        self.error, self.handled = error[:ERROR_LENGTH_MAX], self.handled + succeeded
        if not error:
            self._parts.popleft()
            return None
        batch.records = batch.records[succeeded:]
        if not isinstance(outcome, NotCalled):
            self._request_id, self._has_returned = outcome.request_id, isinstance(outcome, Returned)
            if self._mapping.bisect and (succeeded or len(batch.records) > 1):  # cutting a batch is no attempt
                if not succeeded:
                    self._halve()
                return None
            batch.attempts += 1
            # `UNLIMITED` is -1, so this means that there is a limit and it is exceeded.
            if UNLIMITED < self._mapping.retries_max < batch.attempts:
                return self._give_up(len(batch.records), RETRIES_EXHAUSTED, now_ms)
        batch.pauses += 1
        return None

    def succeeds_with(self, outcome: Outcome) -> bool:
        """Return whether this outcome would end the next batch without an error. It changes nothing."""
        return not self._count_successes(outcome)[1]

    def _count_successes(self, outcome: Outcome) -> tuple[int, str]:
        """Return how many records succeeded before the first that did not, and why that one failed; "" if none did."""
        if isinstance(outcome, Raised | NotCalled):
            return 0, outcome.error or "The function failed"
        assert isinstance(outcome, Returned)
        records = self.records
        may_fail_partly = self._mapping.reports_item_failures and records
        if may_fail_partly and (at := first_failure(outcome.payload, records)) is not None:
            shown = outcome.payload[:RESPONSE_BYTES_SHOWN].decode(errors="replace").strip()
            return at, f"The function's response fails the batch from the record {records[at].sequence} on: {shown}"
        return len(records), ""

    def _halve(self) -> None:
        """Replace the next batch by its two halves, each with no attempts yet."""
        records = self._parts.popleft().records
        middle = (len(records) + 1) // 2
        self._parts.extendleft((_QueuedBatch(records[middle:]), _QueuedBatch(records[:middle])))

    def _give_up(self, count: int, condition: str, now_ms: int) -> Failure:
        """Drop the next batch's first `count` records, and return their failure record. `condition` is the reason."""
        batch = self._parts[0]
        dropped, batch.records = batch.records[:count], batch.records[count:]
        if not batch.records:
            self._parts.popleft()
        failure = Failure.of(condition, self._shard, dropped, now_ms, batch.attempts, self.error, self._request_id)
        return replace(failure, has_returned=self._has_returned)
