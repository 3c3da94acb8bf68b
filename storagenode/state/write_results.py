"""The result of one write in a batch or transaction."""

from __future__ import annotations

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.storagenode.state.decisions import failure
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.writes import Changed, OldItem, Outcome, Refused, Unchanged


class WriteDecision(msgspec.Struct, frozen=True):
    """A write's result and item collection growth. It depends on the entries up to `resting_on`."""

    key: bytes
    old: OldItem
    outcome: Outcome
    growth: int
    result: storage_pb2.ActionResult
    resting_on: int

    @property
    def size(self) -> int:
        """The larger of the item's sizes before and after."""
        return max(self.old.size, self.outcome.size if isinstance(self.outcome, Changed) else 0)


def refuse(key: bytes, old: OldItem, error: ApiError, resting_on: int) -> WriteDecision:
    """The write fails with this error."""
    result = storage_pb2.ActionResult(failure=failure(error, old.size))
    return WriteDecision(key, old, Refused(error), 0, result, resting_on)


def result_of(items: Items, key: bytes, old: OldItem, outcome: Outcome, resting_on: int) -> WriteDecision:
    """Record this outcome, or a failure if the item collection is full."""
    if isinstance(outcome, Refused):
        return refuse(key, old, outcome.error, resting_on)
    if isinstance(outcome, Unchanged):
        reply = storage_pb2.WriteReply(old_size=old.size, new_size=old.size)
        return WriteDecision(key, old, outcome, 0, storage_pb2.ActionResult(write=reply), resting_on)
    effect = items.effect(key, old, outcome)
    if isinstance(effect, ApiError):
        return refuse(key, old, effect, resting_on)
    return WriteDecision(key, old, outcome, effect.growth, storage_pb2.ActionResult(write=effect.reply), resting_on)
