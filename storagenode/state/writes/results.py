"""The result of one write in a batch or transaction."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.capacity import write_units
from trizone.dynamo.errors import ApiError, transaction_conflict
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.writes.decisions import Answer, failure
from trizone.storagenode.state.writes.evaluation import Changed, OldItem, Outcome, Refused, Unchanged
from trizone.storagenode.state.writes.metering import CONDITION_FAILED, WriteCost, WriteMeter


class WriteDecision(msgspec.Struct, frozen=True):
    """A write's result and item collection growth. It depends on the entries up to `resting_on`."""

    key: bytes
    old: OldItem
    outcome: Outcome
    growth: int
    result: storage_pb2.WriteReply | storage_pb2.Failure
    resting_on: int
    cost: WriteCost | None

    @property
    def size(self) -> int:
        """The larger of the item's sizes before and after."""
        return max(self.old.size, self.outcome.size if isinstance(self.outcome, Changed) else 0)


def refuse(key: bytes, old: OldItem, error: ApiError, resting_on: int) -> WriteDecision:
    """The write fails with this error."""
    result = failure(error, old.size)
    return WriteDecision(key, old, Refused(error), 0, result, resting_on, unwritten_cost(key, old, error))


def result_of(items: Items, key: bytes, old: OldItem, outcome: Outcome, resting_on: int) -> WriteDecision:
    """The result of this outcome, or a failure if a transaction holds the item or its item collection is full."""
    mark, since = items.marks.current(key)
    if mark is not None:
        return refuse(key, old, transaction_conflict(), since)
    if isinstance(outcome, Refused):
        return refuse(key, old, outcome.error, resting_on)
    if isinstance(outcome, Unchanged):
        reply = storage_pb2.WriteReply(old_size=old.size, new_size=old.size)
        return WriteDecision(key, old, outcome, 0, reply, resting_on, unwritten_cost(key, old))
    effect = items.effect(key, old, outcome)
    if isinstance(effect, ApiError):
        return refuse(key, old, effect, resting_on)
    return WriteDecision(key, old, outcome, effect.growth, effect.reply, resting_on, effect.cost)


def reply_of_all(decided: Sequence[WriteDecision]) -> storage_pb2.TransactReply:
    """The reply with a result for each write."""
    reply = storage_pb2.TransactReply()
    for each in decided:
        if isinstance(each.result, storage_pb2.WriteReply):
            reply.results.add().write.CopyFrom(each.result)
        else:
            reply.results.add().failure.CopyFrom(each.result)
        reply.sizes.append(each.size)
    return reply


def reply_of_sizes(old_sizes: Sequence[int], new_sizes: Sequence[int]) -> storage_pb2.TransactReply:
    """`reply_of_all` for successful writes in a table without indexes."""
    reply = storage_pb2.TransactReply(sizes=map(max, old_sizes, new_sizes))
    add = reply.results.add
    for old_size, new_size in zip(old_sizes, new_sizes, strict=True):
        write = add().write
        write.old_size, write.new_size = old_size, new_size
    return reply


def transaction_units(old_sizes: Sequence[int], new_sizes: Sequence[int]) -> list[float]:
    """The cost of each write of a transaction, for both phases, in a table without indexes."""
    return [2 * units for units in map(write_units, old_sizes, new_sizes)]


def any_failed(decided: Sequence[WriteDecision]) -> bool:
    """Whether a write fails."""
    return Refused in [type(each.outcome) for each in decided]


def resting_on_all(decided: Sequence[WriteDecision]) -> int:
    """The last position that any of the results depends on."""
    return max(each.resting_on for each in decided)


def unwritten_cost(key: bytes, old: OldItem, error: ApiError | None = None) -> WriteCost | None:
    """The cost of a write that changes nothing. Of the failures, DynamoDB charges only a failed condition."""
    return WriteCost(key, write_units(old.size, 0)) if error is None or error.type == CONDITION_FAILED else None


def costs_of(decided: Sequence[WriteDecision]) -> list[WriteCost]:
    """The costs of independent writes."""
    return [each.cost for each in decided if each.cost is not None]


def count_failures(meter: WriteMeter, decided: Sequence[WriteDecision]) -> None:
    """Count the writes that fail."""
    for each in decided:
        if isinstance(each.outcome, Refused):
            meter.count_failure(each.outcome.error.type)


def admit_transaction(meter: WriteMeter, decided: Sequence[WriteDecision]) -> Answer | None:
    """Charge a partition's part of a transaction for both phases. Returns the answer if it fails or is throttled."""
    if failed := [each for each in decided if isinstance(each.outcome, Refused)]:
        costs = costs_of(failed)
    else:
        costs = [
            WriteCost(cost.key, cost.units + write_units(each.size, 0), cost.index_rows)
            for each in decided
            if (cost := each.cost) is not None
        ]
    if (throttled := meter.admit_all(costs)) is not None:
        return Answer(throttled, 0, throttled=True)
    count_failures(meter, failed)
    return Answer(reply_of_all(decided), resting_on_all(decided)) if failed else None
