"""Takes records through calls of a function until each has succeeded or was given up, by Lambda's rules."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import Final

from trizone.dynamo.backoff import Backoff
from trizone.dynamo.triggers.batches import NotCalled, Outcome, Raised, Record, Returned, batches, first_failure
from trizone.dynamo.triggers.failures import AGE_EXCEEDED, RETRIES_EXHAUSTED, Failure
from trizone.dynamo.triggers.mappings import UNLIMITED, EventSourceMapping

PAUSE_MIN_S: Final = 0.05
PAUSE_MAX_S: Final = 5.0
_BACKOFF: Final = Backoff(PAUSE_MIN_S, PAUSE_MAX_S)
"""The pauses before a batch is sent again."""
ERROR_LENGTH_MAX: Final = 1_000


@dataclass(slots=True)
class _Attempted:
    records: Sequence[Record]
    attempts: int = 0
    pauses: int = 0


class Delivery:
    """Until it `is_over`: store what `expire` gives up, call with `records`, pass the outcome to `after`, store what
    that gives up, and wait for `pause_s`. Without any records it makes one call, the last one of a tumbling window.
    """

    def __init__(self, mapping: EventSourceMapping, shard: str, records: Sequence[Record]) -> None:
        self._mapping, self._shard = mapping, shard
        self._parts = deque(map(_Attempted, list(batches(records, mapping.batch_size)) or [[]]))
        self._request_id = ""
        self.error = ""
        """Why the last call did not succeed in full."""
        self.handled = 0

    @property
    def is_over(self) -> bool:
        """Whether no call is left."""
        return not self._parts

    @property
    def records(self) -> Sequence[Record]:
        """The next batch. All records before it are over."""
        return self._parts[0].records if self._parts else ()

    @property
    def pause_s(self) -> float:
        """How long to wait before the next call."""
        return _BACKOFF.delay(self._parts[0].pauses - 1) if self._parts and self._parts[0].pauses else 0.0

    def expire(self, now_ms: int) -> Failure | None:
        """Give up the next batch's records that are too old, if there are any."""
        if self._mapping.record_age_max_s == UNLIMITED:
            return None
        oldest_ms = now_ms - self._mapping.record_age_max_s * 1000
        count = len(list(takewhile(lambda record: record.time_ms < oldest_ms, self.records)))
        return self._give_up(count, AGE_EXCEEDED, now_ms) if count else None

    def after(self, outcome: Outcome, now_ms: int) -> Failure | None:
        """Take the outcome of the call with `records`. Returns the records that are given up, if any."""
        part, (succeeded, error) = self._parts[0], self._judge(outcome)
        self.error, self.handled = error[:ERROR_LENGTH_MAX], self.handled + succeeded
        if not error:
            self._parts.popleft()
            return None
        part.records = part.records[succeeded:]
        if not isinstance(outcome, NotCalled):
            self._request_id = outcome.request_id
            if self._mapping.bisect and (succeeded or len(part.records) > 1):  # cutting a batch is no attempt
                if not succeeded:
                    self._halve()
                return None
            part.attempts += 1
            if UNLIMITED < self._mapping.retries_max < part.attempts:
                return self._give_up(len(part.records), RETRIES_EXHAUSTED, now_ms)
        part.pauses += 1
        return None

    def succeeds_with(self, outcome: Outcome) -> bool:
        """Whether this outcome would end the next batch without an error."""
        return not self._judge(outcome)[1]

    def _judge(self, outcome: Outcome) -> tuple[int, str]:
        """How many records succeeded before the first that did not, and why that one failed."""
        if isinstance(outcome, Raised | NotCalled):
            return 0, outcome.error or "The function failed"
        assert isinstance(outcome, Returned)
        records = self.records
        reports = self._mapping.reports_item_failures and records
        if reports and (at := first_failure(outcome.payload, records)) is not None:
            return at, f"The function's response fails the batch from the record {records[at].sequence} on"
        return len(records), ""

    def _halve(self) -> None:
        records = self._parts.popleft().records
        middle = (len(records) + 1) // 2
        self._parts.extendleft((_Attempted(records[middle:]), _Attempted(records[:middle])))

    def _give_up(self, count: int, condition: str, now_ms: int) -> Failure:
        part = self._parts[0]
        dropped, part.records = part.records[:count], part.records[count:]
        if not part.records:
            self._parts.popleft()
        return Failure.of(condition, self._shard, dropped, now_ms, part.attempts, self.error, self._request_id)
