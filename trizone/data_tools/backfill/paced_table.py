"""Sends the requests of a backfill within its limits on capacity units. Many threads share one `PacedTable`.

Reads and writes each have a token bucket. A request first *takes* its estimated units, which may wait. Afterwards it
*settles* the difference from the actual units; a negative amount is a refund.

A `GuardedChange` is one item's UpdateItem, conditional on the values that it was computed from, with its estimated
write `units`. The `ChangePlanner` computes it from the item with the user's transform.

Changes first travel in batches (`batches.py`), but only to Trizone: another server's PartiQL may not keep a condition.
A change that a batch does not apply goes on alone, with the retries and errors of its UpdateItem.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from random import Random
from typing import Any, Final, NamedTuple, Protocol

from trizone.data_tools.backfill.batches import BATCH_CHANGES_MAX, UNKNOWN_OUTCOME, error_in, in_batches, statement_of
from trizone.data_tools.backfill.changes import ChangePlanner, GuardedChange, LackingInputError, UnconvertibleError
from trizone.data_tools.backfill.checkpoint import ItemOutcome
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.capacity import read_units
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError
from trizone.dynamo.reasons import Reason
from trizone.dynamo.values import Item
from trizone.toolkit.client.dynamo_client import THROTTLED
from trizone.toolkit.client.endpoint_client import EndpointClient, EndpointError, reported_units, rough_size
from trizone.toolkit.client.paced_scan import BURST_S, SharedBucket, paced_pages

ATTEMPTS_MAX: Final = 8
CONFLICT_BACKOFF: Final = Backoff(0.0125, 2.0, Random())
_CONFLICTS: Final = (
    "ConditionalCheckFailedException",
    "TransactionConflictException",
    "ReplicatedWriteConflictException",
)
_ITEM_ERRORS: Final = ("ValidationException", "ItemCollectionSizeLimitExceededException")
_BATCH_REFUSALS: Final = ("AccessDeniedException", "ValidationException")
"""The errors of a whole batch that an UpdateItem may not get. A statement needs the permission PartiQLUpdate."""


class WriteHook(Protocol):
    """A callback for the changes of one request."""

    def __call__(self, *changes: GuardedChange) -> None: ...


class WriteHooks(NamedTuple):
    """Callbacks of writes: `before` runs before they are sent, and `not_applied` if they surely had no effect."""

    before: WriteHook = lambda *_: None
    not_applied: WriteHook = lambda *_: None


_NO_HOOKS: Final = WriteHooks()


class PacedTable:
    """Reads and writes one table. Its methods raise CommandError, and whatever `sleep` raises to end them."""

    def __init__(
        self, client: EndpointClient, name: str, read_limit: int, write_limit: int, sleep: Callable[[float], None]
    ) -> None:
        self._client = client
        self._name = name
        self._sleep = sleep
        self._are_batches_refused = False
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

    def batch_size(self) -> int:
        """Return how many changes `write_all` can send in one request at most."""
        if self._are_batches_refused or not self._client.is_trizone:
            return 1
        return max(1, min(BATCH_CHANGES_MAX, int(self._burst_units())))

    def write_all(
        self, changes: Sequence[GuardedChange], planner: ChangePlanner, hooks: WriteHooks
    ) -> list[ItemOutcome]:
        """Make the changes of different items, in as few requests as the rate allows. Return the outcomes in order."""
        outcomes: list[ItemOutcome] = []
        for batch in in_batches(changes, self._burst_units()):
            statements = {at: each for at, change in enumerate(batch) if (each := statement_of(self._name, change))}
            batched = {}
            if len(statements) > 1 and self.batch_size() > 1:
                written = self._write_batch([batch[at] for at in statements], [*statements.values()], planner, hooks)
                batched = dict(zip(statements, written, strict=True))
            outcomes += (batched.get(at) or self.write(change, planner, hooks) for at, change in enumerate(batch))
        return outcomes

    def write(self, change: GuardedChange, planner: ChangePlanner, hooks: WriteHooks = _NO_HOOKS) -> ItemOutcome:
        """Make the change. After a conflict, read the item and plan again."""
        self.writes.take(change.units)
        return self._write(change, planner, hooks, [])

    def _burst_units(self) -> float:
        """Return the write units that may be spent at once, without disturbing the pace."""
        return BURST_S * self.writes.rate

    def _write_batch(
        self, changes: list[GuardedChange], statements: list[dict[str, Any]], planner: ChangePlanner, hooks: WriteHooks
    ) -> list[ItemOutcome]:
        """Send one batch, and then finish the changes that it has not applied one by one."""
        units = sum(change.units for change in changes)
        retried: list[ApiError] = []
        self.writes.take(units)
        try:
            answer = self._send("BatchExecuteStatement", {"Statements": statements}, changes, hooks, retried)
        except EndpointError as error:
            if error.kind not in _BATCH_REFUSALS:
                raise
            self._are_batches_refused = True
            return [self._write_again(change, planner, hooks, retried.copy()) for change in changes]
        results = list(zip(changes, map(error_in, answer["Responses"]), strict=True))
        if not retried and (refused := [each for each, error in results if error and error.type != UNKNOWN_OUTCOME]):
            hooks.not_applied(*refused)
        extra = max(0.0, sum(each["CapacityUnits"] for each in answer.get("ConsumedCapacity") or ()) - units)
        self.writes.settle(extra)
        outcomes = [
            self._after_statement(change, error, planner, hooks, retried.copy())
            if error
            else ItemOutcome("changed", change.units, change=change)
            for change, error in results
        ]
        outcomes[0] = outcomes[0]._replace(units=outcomes[0].units + extra)  # only the total is known, and shown
        return outcomes

    def _after_statement(
        self, change: GuardedChange, error: ApiError, planner: ChangePlanner, hooks: WriteHooks, retried: list[ApiError]
    ) -> ItemOutcome:
        """Finish a change whose statement has failed, as if that had been the first attempt at its UpdateItem."""
        if error.type in _CONFLICTS:
            return self._write(change, planner, hooks, retried, has_conflicted=True)
        if error.type == UNKNOWN_OUTCOME:
            retried.append(error)
        elif error.type not in THROTTLED:
            return self._write_again(change, planner, hooks, retried)
        self.writes.retry(change.units, error)
        return self._write(change, planner, hooks, retried)

    def _write_again(
        self, change: GuardedChange, planner: ChangePlanner, hooks: WriteHooks, retried: list[ApiError]
    ) -> ItemOutcome:
        """Make a change whose statement was refused at no cost. It waits for its units again, to keep the pace."""
        self.writes.settle(-change.units)
        self.writes.take(change.units)
        return self._write(change, planner, hooks, retried)

    def _write(
        self,
        change: GuardedChange,
        planner: ChangePlanner,
        hooks: WriteHooks,
        retried: list[ApiError],
        *,
        has_conflicted: bool = False,
    ) -> ItemOutcome:
        """Do the work of `write`, once the first attempt has its units. With `has_conflicted`, that one is over."""
        units = 0.0
        try:
            for attempt in range(ATTEMPTS_MAX):
                if (attempt or not has_conflicted) and (answer := self._update(change, hooks, retried)) is not None:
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

    def _update(self, change: GuardedChange, hooks: WriteHooks, retried: list[ApiError]) -> dict[str, Any] | None:
        """Send the UpdateItem, and return its answer, or None if the item must be read again."""
        try:
            return self._send("UpdateItem", change.request | {"TableName": self._name}, [change], hooks, retried)
        except EndpointError as error:
            if error.kind in _ITEM_ERRORS:
                raise UnconvertibleError(str(error)) from None
            if error.kind not in _CONFLICTS and error.reason is not Reason.REPLY_TRIMMED:
                raise
        return None

    def _send(
        self,
        operation: str,
        request: dict[str, Any],
        changes: Sequence[GuardedChange],
        hooks: WriteHooks,
        retried: list[ApiError],
    ) -> dict[str, Any]:
        """Send the request that makes these changes. `retried` gets the error of each attempt that may have done so."""
        hooks.before(*changes)
        earlier = len(retried)
        try:
            return self._call(operation, request, self.writes, sum(each.units for each in changes), retried.append)
        except Exception as error:
            # The write may have been applied despite these errors: a reply that is no DynamoDB error, as from a
            # proxy, or Trizone's notice that it applied an earlier attempt but no longer has the reply.
            is_unclear = isinstance(error, EndpointError) and (
                error.kind == NOT_AN_API_ERROR or error.reason is Reason.REPLY_TRIMMED
            )
            if len(retried) == earlier and not is_unclear:
                hooks.not_applied(*changes)
            raise

    def _get_for_write(self, change: GuardedChange) -> Item | None:
        """Take the units of the next write, and then read the item again.

        Waiting for those units after the read would give a busy item the time to change once more.
        """
        units = read_units(rough_size(change.old), consistent=True)
        self.reads.take(units)
        self.writes.take(change.units)
        return self._get(change.key, units)

    def _get(self, key: Item, units: float) -> Item | None:
        request = {"TableName": self._name, "Key": key, "ConsistentRead": True}
        answer = self._call("GetItem", request, self.reads, units)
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

        return self._client.call(operation, request | {"ReturnConsumedCapacity": "TOTAL"}, before_retry)


def outcome_of(error: UnconvertibleError | LackingInputError, units: float = 0.0) -> ItemOutcome:
    """Return the outcome of an item that the transform cannot convert."""
    if isinstance(error, LackingInputError):
        return ItemOutcome("lacking", units)
    return ItemOutcome("failed", units, str(error)[:1_000].rstrip("."))
