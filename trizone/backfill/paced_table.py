"""The requests of a backfill, within its limits on units. Many threads share one `PacedTable`."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Any, Final

from trizone.backfill.changes import ChangePlanner, GuardedChange, LackingInputError, UnconvertibleError
from trizone.backfill.checkpoint import ItemOutcome
from trizone.backfill.pacing import UnitBucket
from trizone.client.endpoint_client import (
    EndpointClient,
    EndpointError,
    page_units,
    reported_units,
    retry_pause_s,
    rough_size,
)
from trizone.client.router_client import THROTTLED
from trizone.dynamo.capacity import read_units
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import Item

ATTEMPTS_MAX: Final = 8
_CONFLICTS: Final = (
    "ConditionalCheckFailedException",
    "TransactionConflictException",
    "ReplicatedWriteConflictException",
)
_ITEM_ERRORS: Final = ("ValidationException", "ItemCollectionSizeLimitExceededException")


class SharedBucket:
    """A `UnitBucket` with the clock, for several threads."""

    def __init__(self, limit: int, sleep: Callable[[float], None]) -> None:
        self._bucket, self._sleep = UnitBucket(limit, time.monotonic()), sleep
        self._turn, self._lock = threading.Lock(), threading.Lock()

    @property
    def rate(self) -> float:
        """Units a second, at present."""
        return self._bucket.rate

    def take(self, units: float) -> None:
        """Wait for the turn of a request."""
        with self._turn:
            while True:
                with self._lock:
                    seconds = self._bucket.take(units, time.monotonic())
                self._sleep(min(seconds, 0.25))  # the rate may change meanwhile
                if not seconds:
                    return

    def settle(self, units: float) -> None:
        """See `UnitBucket`."""
        with self._lock:
            self._bucket.settle(units)

    def retry(self, units: float, error: ApiError) -> None:
        """Wait for the turn of a retry. A throttled request has cost nothing, and any other may have."""
        if error.type in THROTTLED:
            with self._lock:
                self._bucket.settle(-units)
                self._bucket.throttled(time.monotonic())
        self.take(units)


class PacedTable:
    """Its methods raise CommandError, and whatever `sleep` raises to end them."""

    def __init__(
        self, client: EndpointClient, name: str, read_limit: int, write_limit: int, sleep: Callable[[float], None]
    ) -> None:
        self._client, self._name, self._sleep = client, name, sleep
        self.reads, self.writes = SharedBucket(read_limit, sleep), SharedBucket(write_limit, sleep)

    def scan(self, segment: int, segments: int, after: Item | None, limit: int, units: float) -> dict[str, Any]:
        """A consistent page, which is expected to cost `units`."""
        request = {"Segment": segment, "TotalSegments": segments, "Limit": limit, "ConsistentRead": True}
        self.reads.take(units)
        page = self._call("Scan", request | ({"ExclusiveStartKey": after} if after else {}), self.reads, units)
        self.reads.settle(page_units(page) - units)
        if after and page.get("LastEvaluatedKey") == after:
            raise self._client.foreign()
        return page

    def write(self, change: GuardedChange, planner: ChangePlanner) -> ItemOutcome:
        """Make the change. After a conflict it reads the item, and plans again."""
        units, retried = 0.0, list[ApiError]()
        self.writes.take(change.units)
        try:
            for attempt in range(ATTEMPTS_MAX):
                try:
                    answer = self._call("UpdateItem", change.request, self.writes, change.units, retried.append)
                except EndpointError as error:
                    if error.kind in _ITEM_ERRORS:
                        raise UnconvertibleError(str(error)) from None
                    if error.kind not in _CONFLICTS:
                        raise
                else:
                    self.writes.settle(extra := max(0.0, reported_units(answer) - change.units))
                    return ItemOutcome("changed", units + change.units + extra)
                units += change.units  # a failed condition costs at most that
                self._sleep(retry_pause_s(attempt - 2))
                item, planned = self._get_for_write(change), None
                try:
                    if item is None:
                        return ItemOutcome("deleted", units)
                    if retried and change.shows_in(item):  # the answer to our own write was lost
                        return ItemOutcome("changed", units)
                    if (planned := planner.plan(item)) is None:
                        return ItemOutcome("unchanged", units)
                finally:
                    self.writes.settle((planned.units if planned else 0.0) - change.units)
                change = planned
            self.writes.settle(-change.units)
            raise UnconvertibleError(f"Each of {ATTEMPTS_MAX} attempts met another write to the item")
        except (UnconvertibleError, LackingInputError) as error:
            return outcome_of(error, units)

    def _get_for_write(self, change: GuardedChange) -> Item | None:
        """It takes the next write's units first. A busy item would change again during a later wait for them."""
        self.reads.take(units := read_units(rough_size(change.old), True))
        self.writes.take(change.units)
        answer = self._call("GetItem", {"Key": change.request["Key"], "ConsistentRead": True}, self.reads, units)
        self.reads.settle(max(0.0, reported_units(answer) - units))
        return answer.get("Item") or None

    def _call(
        self,
        operation: str,
        request: dict[str, Any],
        bucket: SharedBucket,
        units: float,
        on_unknown_outcome: Callable[[ApiError], None] = lambda _: None,
    ) -> dict[str, Any]:
        """The caller has taken the units of the first attempt."""

        def before_retry(error: ApiError) -> None:
            if error.type not in THROTTLED:
                on_unknown_outcome(error)
            bucket.retry(units, error)

        whole = request | {"TableName": self._name, "ReturnConsumedCapacity": "TOTAL"}
        return self._client.call(operation, whole, before_retry)


def outcome_of(error: UnconvertibleError | LackingInputError, units: float = 0.0) -> ItemOutcome:
    """Of an item that the transform cannot convert."""
    if isinstance(error, LackingInputError):
        return ItemOutcome("lacking", units)
    return ItemOutcome("failed", units, str(error)[:1_000].rstrip("."))
