"""Evaluates a partition's share of two-phase transactions: prepare, commit and cancel.

Actions see the items after all writes in flight, and conflict with any other transaction's mark. Either all actions of
a request succeed in one entry, or none does and the reply gives each action's result.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from trizone.cluster.requests.writes import action_key
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import transaction_conflict, unavailable
from trizone.storagenode.state.commands.transactions import (
    MarkedItem,
    OnCommit,
    PrepareCommand,
    encode_finish,
    encode_prepare,
)
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.transactions.marks import Mark, marks_of
from trizone.storagenode.state.transactions.tokens import Tokens
from trizone.storagenode.state.writes.decisions import Answer, Decision, Propose, failure
from trizone.storagenode.state.writes.evaluation import Changed, OldItem, Outcome, decide_action
from trizone.storagenode.state.writes.results import (
    WriteDecision,
    admit_transaction,
    any_failed,
    reply_of_all,
    result_of,
)
from trizone.storagenode.storage.store import Store

PREPARE_MS_MAX: Final = 60_000
"""Maximum age of a prepare, by this node's clock.

Operation ids last 90 s, so a long-delayed prepare could mark the items of a finished transaction. No coordinator runs
for more than 30 s.
"""


class Transactions:
    """A partition's marks and tokens, and the decisions that depend on them."""

    def __init__(
        self, store: Store, items: Items, remember: Callable[[int, int, storage_pb2.TransactReply], None]
    ) -> None:
        """`remember(operation_id, position, reply)` records the entry that executes a request."""
        self.marks = items.marks
        self.tokens = Tokens(store, items.in_flight)
        self._items = items
        self._remember = remember

    def conflict(self, key: bytes) -> Answer | None:
        """The answer to a write of an item that a transaction holds; None if none does."""
        mark, resting_on = self.marks.current(key)
        return None if mark is None else Answer(failure(transaction_conflict(), 0), resting_on)

    def decide(self, request: storage_pb2.Request, wall_ms: int, position: int) -> Decision:
        """Evaluate a Prepare or a Finish, like `PartitionMachine.decide`."""
        if request.HasField("finish"):
            return self._finish(request.finish, wall_ms, position)
        return self._prepare(request, wall_ms, position)

    def _prepare(self, request: storage_pb2.Request, wall_ms: int, position: int) -> Decision:
        prepare = request.prepare
        stamp = self._items.next_stamp(wall_ms)
        if abs(wall_ms - prepare.started_ms) > PREPARE_MS_MAX:
            late = failure(unavailable("The transaction took too long, or the clocks of the cluster differ"), 0)
            results = [storage_pb2.ActionResult(failure=late)] * len(prepare.actions)
            return Answer(storage_pb2.TransactReply(results=results), 0)
        if (earlier := self.tokens.earlier_answer(prepare.transaction, prepare.payload, stamp)) is not None:
            return earlier
        decided = list(map(self._decide, prepare.actions[:]))
        if any_failed(decided) and (other := self._other_attempt(prepare.transaction, decided)) is not None:
            return other
        if (refused := admit_transaction(self._items.meter, decided)) is not None:
            return refused
        reply = reply_of_all(decided)
        items = tuple([MarkedItem(each.key, *pending_write(each.old, each.outcome)) for each in decided])
        command = PrepareCommand(
            request.operation_id, stamp, prepare.transaction, prepare.attempt, items, reply.SerializeToString()
        )
        for key, mark in marks_of(command).items():
            self.marks.change(key, mark, position)
        self._remember(request.operation_id, position, reply)
        return Propose(encode_prepare(command), reply)

    def _finish(self, finish: storage_pb2.Finish, wall_ms: int, position: int) -> Decision:
        held, resting_on = self.held_by([finish])
        reply = storage_pb2.TransactReply()
        if not held:
            return Answer(reply, resting_on)
        stamp = self._items.next_stamp(wall_ms)
        self.release(held, stamp, position, commit=finish.commit)
        return Propose(encode_finish(finish.commit, stamp, finish.attempt, list(held)), reply)

    def held_by(self, finishes: Iterable[storage_pb2.Finish]) -> tuple[dict[bytes, Mark], int]:
        """The marks that these attempts still hold, and the last position in flight that changes their other marks."""
        held, resting_on = {}, 0
        for finish in finishes:
            for key in finish.keys[:]:
                mark, since = self.marks.current(key)
                if mark is not None and mark.attempt == finish.attempt:
                    held[key] = mark
                else:
                    resting_on = max(resting_on, since)
        return held, resting_on

    def release(self, held: Mapping[bytes, Mark], stamp: int, position: int, *, commit: bool) -> None:
        """Put the removal of these marks in flight, and with `commit` their writes. CorruptItem changes nothing."""
        items, writes = self._items, []
        for key, mark in held.items():
            if commit and mark.on_commit is not OnCommit.NOTHING:
                changed = Changed(None if mark.on_commit is OnCommit.DELETE else mark.body, mark.size, b"")
                writes.append((key, changed, items.growth(key, changed)))
        for key in held:
            self.marks.change(key, None, position)
        for key, changed, growth in writes:
            items.put_in_flight(key, changed, growth, stamp, position)

    def _other_attempt(self, transaction: bytes, decided: Sequence[WriteDecision]) -> Answer | None:
        """The reply when another attempt at the same transaction is in progress."""
        for each in decided:
            mark, since = self.marks.current(each.key)
            if mark is not None and mark.transaction == transaction:
                return Answer(storage_pb2.TransactReply(earlier=storage_pb2.TransactReply.IN_PROGRESS), since)
        return None

    def _decide(self, action: storage_pb2.Action) -> WriteDecision:
        key = action_key(action)
        old, resting_on = self._items.current(key)
        return result_of(self._items, key, old, decide_action(action, old, self._items.schema), resting_on)


def pending_write(old: OldItem, outcome: Outcome) -> tuple[OnCommit, int, int, bytes]:
    """What a mark holds: the action at commit, the item's size before and after, and its new body."""
    if not isinstance(outcome, Changed):
        return OnCommit.NOTHING, old.size, old.size, b""
    if outcome.body is None:
        return OnCommit.DELETE, old.size, 0, b""
    return OnCommit.PUT, old.size, outcome.size, outcome.body
