"""Evaluates several writes for one log entry: a router's group, a part of a batch or a single-partition transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeAlias

from trizone.cluster.requests.writes import GROUP_BYTES_MAX
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.capacity import write_units
from trizone.storagenode.state.commands.writes import WritesCommand, encode_writes
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.transactions.tokens import TokenRow, Tokens
from trizone.storagenode.state.writes.decisions import Answer, Propose, Separately
from trizone.storagenode.state.writes.deduplication import Deduplication
from trizone.storagenode.state.writes.evaluation import Changed, OldItem, Outcome, Unchanged, decide_action
from trizone.storagenode.state.writes.metering import UNMETERED, WriteMeter
from trizone.storagenode.state.writes.results import (
    WriteDecision,
    admit_transaction,
    costs_of,
    count_failures,
    reply_of_all,
    reply_of_sizes,
    resting_on_all,
    result_of,
    transaction_units,
)

_Members: TypeAlias = Iterable[tuple[bytes, tuple[OldItem, int], Outcome]]
"""For each write: its row key, the result of `Items.current`, and its outcome on that item."""
_Staged: TypeAlias = tuple[list[tuple[bytes, bytes, int]], storage_pb2.TransactReply, int]
"""The rows put in flight, the reply, and the last position that the reply depends on if there are no rows."""


class MultiWrites:
    """A partition's decisions on `Writes` messages."""

    def __init__(self, items: Items, tokens: Tokens, deduplication: Deduplication) -> None:
        self._items = items
        self._tokens = tokens
        self._deduplication = deduplication

    def decide(
        self,
        writes: storage_pb2.Writes,
        shared_id: int,
        wall_ms: int,
        position: int,
        encode: Callable[[WritesCommand], bytes] = encode_writes,
    ) -> Propose | Answer | Separately:
        """Evaluate the writes, like `PartitionMachine.decide`. `shared_id` is 0 if each has its own operation id.

        Nothing is in flight after `Separately` or CorruptItem.
        """
        items, atomic = self._items, writes.atomic
        keys, operation_ids = writes.keys[:], writes.operation_ids[:]
        if operation_ids and (len(set(keys)) < len(keys) or self._deduplication.knows_any(operation_ids)):
            return Separately()
        stamp = items.next_stamp(wall_ms)
        if atomic and (earlier := self._tokens.earlier_answer(writes.transaction, writes.payload, stamp)):
            return earlier
        found = list(map(items.current, keys))
        outcomes = self._outcomes(writes, found, separable=bool(operation_ids))
        if outcomes is None:
            return Separately()
        members, meter = zip(keys, found, outcomes, strict=True), UNMETERED if writes.unmetered else items.meter
        staged: _Staged | Answer | None
        if atomic:
            staged = self._stage_transaction(keys, found, outcomes, meter, stamp, position)
        elif self._sizes_suffice(keys, outcomes[len(writes.sizes) :]):
            staged = self._stage_plain(keys, found, outcomes, meter, stamp, position, separable=bool(operation_ids))
        elif meter.throttles and operation_ids:
            staged = self._stage_if_covered(list(members), meter, stamp, position)
        else:
            staged = self._stage(self._results(members), meter, stamp, position)
        if staged is None:  # near a limit, each write needs its own admission
            return Separately()
        if isinstance(staged, Answer):
            return staged
        rows, reply, resting_on = staged
        if not rows and not atomic:
            self._deduplication.answered_each(operation_ids, reply, resting_on)
            return Answer(reply, resting_on)
        command = WritesCommand(stamp, rows, reply.SerializeToString(), operation_ids, shared_id)
        if atomic:
            command.transaction, command.payload, command.sizes = (
                writes.transaction,
                writes.payload,
                tuple(reply.sizes[:]),
            )
            self._tokens.add(command.transaction, TokenRow(command.payload, stamp, command.sizes), position)
        self._deduplication.proposed_all([shared_id] if shared_id else operation_ids, command, position)
        return Propose(encode(command), reply)

    def _outcomes(
        self, writes: storage_pb2.Writes, found: list[tuple[OldItem, int]], *, separable: bool
    ) -> list[Outcome] | None:
        """The outcome of each write. None if they are `separable` and updates make them too large for one entry."""
        outcomes: list[Outcome] = [
            Changed(item or None, size, b"") if item or old.stored is not None else Unchanged()
            for item, size, (old, _) in zip(writes.items[:], writes.sizes[:], found, strict=False)
        ]
        if len(outcomes) == len(found):
            return outcomes
        table, size = self._items.schema if self._items.is_indexed else None, 0
        for action, (old, _) in zip(writes.actions[:], found[len(outcomes) :], strict=True):
            outcome = decide_action(action, old, table)
            outcomes.append(outcome)
            if separable and isinstance(outcome, Changed) and (size := size + outcome.size) > GROUP_BYTES_MAX:
                return None
        return outcomes

    def _sizes_suffice(self, keys: list[bytes], of_actions: list[Outcome]) -> bool:
        """Whether every write succeeds and the reply needs only sizes."""
        items = self._items
        if items.is_indexed or (items.marks and any(map(items.is_marked, keys))):
            return False
        return not of_actions or all(isinstance(each, Changed) and not each.attributes for each in of_actions)

    def _results(self, members: _Members) -> Iterable[WriteDecision]:
        """Evaluated lazily, so that each write sees the item collection after those staged before it."""
        return (result_of(self._items, key, old, outcome, since) for key, (old, since), outcome in members)

    def _stage_transaction(
        self,
        keys: list[bytes],
        found: list[tuple[OldItem, int]],
        outcomes: list[Outcome],
        meter: WriteMeter,
        stamp: int,
        position: int,
    ) -> _Staged | Answer:
        """Put all changes in flight, or return the answer if one fails or the transaction is throttled."""
        if self._sizes_suffice(keys, outcomes):
            old_sizes, new_sizes = _sizes(found, outcomes)
            if meter.charge_plain(keys, transaction_units(old_sizes, new_sizes), if_covered=True):
                return (
                    self._put_rows(keys, outcomes, old_sizes, stamp, position),
                    reply_of_sizes(old_sizes, new_sizes),
                    0,
                )
        decided = list(self._results(zip(keys, found, outcomes, strict=True)))
        return admit_transaction(meter, decided) or self._stage(decided, UNMETERED, stamp, position)

    def _stage_if_covered(self, members: _Members, meter: WriteMeter, stamp: int, position: int) -> _Staged | None:
        decided = list(self._results(members))
        if not meter.covers(costs_of(decided)):
            return None
        has_collections = self._items.local_indexes is not None
        return self._stage(self._results(members) if has_collections else decided, meter, stamp, position)

    def _stage(self, decisions: Iterable[WriteDecision], meter: WriteMeter, stamp: int, position: int) -> _Staged:
        """Put the successful changes in flight, and charge them."""
        rows, decided = [], []
        for each in decisions:
            decided.append(each)
            if isinstance(each.outcome, Changed):
                stored = self._items.put_in_flight(each.key, each.outcome, each.growth, stamp, position)
                rows.append((each.key, stored, each.old.size))
        if meter is not UNMETERED:
            meter.charge(costs_of(decided))
            count_failures(meter, decided)
        return rows, reply_of_all(decided), 0 if rows else resting_on_all(decided)

    def _stage_plain(
        self,
        keys: list[bytes],
        found: list[tuple[OldItem, int]],
        outcomes: list[Outcome],
        meter: WriteMeter,
        stamp: int,
        position: int,
        *,
        separable: bool,
    ) -> _Staged | None:
        """Like `_stage_if_covered`, without the cost of a result message for each write."""
        old_sizes, new_sizes = _sizes(found, outcomes)
        if not meter.charge_plain(keys, list(map(write_units, old_sizes, new_sizes)), if_covered=separable):
            return None
        rows = self._put_rows(keys, outcomes, old_sizes, stamp, position)
        resting_on = 0 if rows else max(since for _, since in found)
        return rows, storage_pb2.TransactReply(old_sizes=old_sizes, new_sizes=new_sizes), resting_on

    def _put_rows(
        self, keys: list[bytes], outcomes: list[Outcome], old_sizes: list[int], stamp: int, position: int
    ) -> list[tuple[bytes, bytes, int]]:
        put_in_flight = self._items.put_in_flight
        return [
            (key, put_in_flight(key, outcome, 0, stamp, position), old_size)
            for key, outcome, old_size in zip(keys, outcomes, old_sizes, strict=True)
            if isinstance(outcome, Changed)
        ]


def _sizes(found: list[tuple[OldItem, int]], outcomes: list[Outcome]) -> tuple[list[int], list[int]]:
    """The items' sizes before and after. An outcome other than `Changed` is the delete of a missing item."""
    return [old.size for old, _ in found], [each.size if isinstance(each, Changed) else 0 for each in outcomes]
