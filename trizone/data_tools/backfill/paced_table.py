"""Sends the requests of a backfill within its limits on capacity units. Many threads share one `PacedTable`.

Reads and writes each have a token bucket. A request first *takes* its estimated units, which may wait. Afterwards it
*settles* the difference from the actual units; a negative amount is a refund.

A `GuardedChange` is one item's UpdateItem, conditional on the values that it was computed from, with its estimated
write `units`. The `ChangePlanner` computes it from the item with the user's transform.
"""

import time
from collections.abc import Callable, Iterator
from random import Random
from typing import Any, Final, NamedTuple

from trizone.data_tools.backfill.changes import ChangePlanner, GuardedChange, LackingInputError, UnconvertibleError
from trizone.data_tools.backfill.checkpoint import ItemOutcome
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.capacity import read_units
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError
from trizone.dynamo.reasons import Reason
from trizone.dynamo.values import Item
from trizone.toolkit.client.dynamo_client import THROTTLED
from trizone.toolkit.client.endpoint_client import EndpointClient, EndpointError, reported_units, rough_size
from trizone.toolkit.client.paced_scan import SharedBucket, paced_pages

ATTEMPTS_MAX: Final = 8
CONFLICT_BACKOFF: Final = Backoff(0.0125, 2.0, Random())
_CONFLICTS: Final = (
    "ConditionalCheckFailedException",
    "TransactionConflictException",
    "ReplicatedWriteConflictException",
)
_ITEM_ERRORS: Final = ("ValidationException", "ItemCollectionSizeLimitExceededException")


class WriteHooks(NamedTuple):
    """Callbacks of a write: `before` runs before it is sent, and `not_applied` if it is known to have had no effect."""

    before: Callable[[GuardedChange], None] = lambda _: None
    not_applied: Callable[[GuardedChange], None] = lambda _: None


_NO_HOOKS: Final = WriteHooks()


class PacedTable:
    """Reads and writes one table. Its methods raise CommandError, and whatever `sleep` raises to end them."""

    def __init__(
        self, client: EndpointClient, name: str, read_limit: int, write_limit: int, sleep: Callable[[float], None]
    ) -> None:
        self._client = client
        self._name = name
        self._sleep = sleep
        self.reads = SharedBucket(read_limit, sleep, time.monotonic)
        self.writes = SharedBucket(write_limit, sleep, time.monotonic)

    def pages(self, segment: int, segments: int, after: Item | None, items_max: int) -> Iterator[dict[str, Any]]:
        """Yield the pages of a consistent scan of one segment, starting past the key `after`."""
        request = {"TableName": self._name, "Segment": segment, "TotalSegments": segments}
        start = {"ExclusiveStartKey": after} if after else {}
        return paced_pages(self._client, request | start, self.reads, items_max)

    def read(self, key: Item) -> Item | None:
        """Return the item of this key, read consistently."""
        self.reads.take(1.0)
        return self._get(key, 1.0)

    def write(self, change: GuardedChange, planner: ChangePlanner, hooks: WriteHooks = _NO_HOOKS) -> ItemOutcome:
        """Make the change. After a conflict, read the item and plan again."""
        units = 0.0
        retried: list[ApiError] = []
        self.writes.take(change.units)
        try:
            for attempt in range(ATTEMPTS_MAX):
                try:
                    answer = self._update(change, hooks, retried)
                except EndpointError as error:
                    if error.kind in _ITEM_ERRORS:
                        raise UnconvertibleError(str(error)) from None
                    if error.kind not in _CONFLICTS and error.reason is not Reason.REPLY_TRIMMED:
                        raise
                else:
                    extra = max(0.0, reported_units(answer) - change.units)
                    self.writes.settle(extra)
                    return ItemOutcome("changed", units + change.units + extra, change=change)
                units += change.units  # a failed condition costs at most that
                self._sleep(CONFLICT_BACKOFF.delay(attempt))
                item = self._get_for_write(change)
                planned = None
                try:
                    if item is None:
                        return ItemOutcome("deleted", units)
                    if retried and change.shows_in(item):  # the answer to our own write was lost
                        return ItemOutcome("changed", units, change=change)
                    if (planned := planner.plan(item)) is None:
                        return ItemOutcome("unchanged", units)
                finally:  # `_get_for_write` took the old plan's units for the next attempt
                    self.writes.settle((planned.units if planned else 0.0) - change.units)
                change = planned
            self.writes.settle(-change.units)
            raise UnconvertibleError(f"Each of {ATTEMPTS_MAX} attempts met another write to the item")
        except (UnconvertibleError, LackingInputError) as error:
            return outcome_of(error, units)

    def _update(self, change: GuardedChange, hooks: WriteHooks, retried: list[ApiError]) -> dict[str, Any]:
        """Send the UpdateItem. `retried` gets the error of each attempt that may have been applied."""
        hooks.before(change)
        earlier = len(retried)
        try:
            return self._call("UpdateItem", change.request, self.writes, change.units, retried.append)
        except Exception as error:
            # The write may have been applied despite these errors: a reply that is no DynamoDB error, as from a
            # proxy, or Trizone's notice that it applied an earlier attempt but no longer has the reply.
            is_unclear = isinstance(error, EndpointError) and (
                error.kind == NOT_AN_API_ERROR or error.reason is Reason.REPLY_TRIMMED
            )
            if len(retried) == earlier and not is_unclear:
                hooks.not_applied(change)
            raise

    def _get_for_write(self, change: GuardedChange) -> Item | None:
        """Take the units of the next write, and then read the item again.

        Waiting for those units after the read would give a busy item the time to change once more.
        """
        units = read_units(rough_size(change.old), consistent=True)
        self.reads.take(units)
        self.writes.take(change.units)
        return self._get(change.request["Key"], units)

    def _get(self, key: Item, units: float) -> Item | None:
        answer = self._call("GetItem", {"Key": key, "ConsistentRead": True}, self.reads, units)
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
        """Send a request. The caller has taken the units of the first attempt, and each retry takes its own."""

        def before_retry(error: ApiError) -> None:
            if error.type not in THROTTLED:
                on_unknown_outcome(error)
            bucket.retry(units, error)

        whole = request | {"TableName": self._name, "ReturnConsumedCapacity": "TOTAL"}
        return self._client.call(operation, whole, before_retry)


def outcome_of(error: UnconvertibleError | LackingInputError, units: float = 0.0) -> ItemOutcome:
    """Return the outcome of an item that the transform cannot convert."""
    if isinstance(error, LackingInputError):
        return ItemOutcome("lacking", units)
    return ItemOutcome("failed", units, str(error)[:1_000].rstrip("."))
