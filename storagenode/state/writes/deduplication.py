"""Recognises a retried write by its operation id, whether the first attempt is in flight, applied or wrote nothing.

A client may repeat its ids, so a second first attempt is a new write (docs/developing/retries.md).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import takewhile

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.commands.codec import Command, WriteCommand
from trizone.storagenode.state.commands.transaction_groups import PreparesCommand
from trizone.storagenode.state.commands.transactions import PrepareCommand
from trizone.storagenode.state.commands.writes import WritesCommand
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.state.writes.calls import WriteCall
from trizone.storagenode.state.writes.decisions import Answer, Repeat, Result
from trizone.storagenode.state.writes.operation_ids import OperationIds, is_tagged, tagged
from trizone.storagenode.state.writes.results import result_at
from trizone.storagenode.state.writes.unwritten_answers import UnwrittenAnswers
from trizone.storagenode.storage.store import StoreRows


class Deduplication:
    """The operations that a partition remembers."""

    def __init__(self, store: StoreRows, in_flight: InFlightMaps, parent: Deduplication | None = None) -> None:
        """A new child copies its `parent`: reading millions of ids from the store would take seconds."""
        self._store = store
        self.in_flight: InFlight[int, Result | WritesCommand | PreparesCommand] = in_flight.new_map()
        self.unwritten: UnwrittenAnswers = UnwrittenAnswers() if parent is None else parent.unwritten.copy()
        self.applied: OperationIds = OperationIds() if parent is None else parent.applied.copy()
        if parent is None:
            for row in store.operation_ids():
                self.applied.add_all(*row)

    def earlier_answer(self, call: WriteCall, request_id: str, tag: int) -> Repeat | Answer | None:
        """The first answer, if the call is a retry. `request_id` and `tag` are those of its HTTP request."""
        if not isinstance(call.transaction, storage_pb2.Prepare):
            return self._answer(call.operation_id, request_id, tag)
        # A prepare's own id is random, but an ancestor may have run the whole transaction.
        return self._answer(call.operation_id, request_id, 0) or self._answer(call.transaction.single_round_id, "", tag)

    def _answer(self, operation_id: int, request_id: str, tag: int) -> Repeat | Answer | None:
        position, unwritten = self._position(operation_id), self.unwritten.get(operation_id)
        if not position and unwritten.answer is None:
            return None
        applied = self._store.applied().position
        if tag:
            tagged_id = tagged(operation_id, tag)
            if own_position := self._position(tagged_id):
                return self._logged(tagged_id, operation_id, own_position)
            own_id = operation_id if unwritten.tag == tag else tagged_id
            if self.unwritten.get(own_id).tag:
                if (own := self.unwritten.find(own_id, applied, request_id)) is not None:
                    return own
            elif unwritten.tag or (position and self._was_first_attempt(operation_id, position)):
                return None
            else:
                self.unwritten.add_tag(operation_id, tag)
        if position and position >= unwritten.position:
            return self._logged(operation_id, operation_id, position)
        return self.unwritten.find(operation_id, applied, request_id)

    def _position(self, id_: int) -> int:
        """That of the last entry with this id; 0 if there is none."""
        return joined[0] if (joined := self.in_flight.get(id_)) else self.applied.find(id_) or 0

    def _logged(self, found_by: int, operation_id: int, position: int) -> Repeat | Answer:
        if (joined := self.in_flight.get(found_by)) is None:
            return Repeat(position, operation_id)
        _, first = joined
        return Answer(first if isinstance(first, Result) else reply_from(first, operation_id), position)

    def _was_first_attempt(self, operation_id: int, position: int) -> bool:
        if operation_id not in self.in_flight:
            return self.applied.has_tagged(operation_id, position)
        return any(at == position and is_tagged(id_, operation_id) for id_, (at, _) in self.in_flight.items())

    def before_first_retry(self, calls: Sequence[WriteCall]) -> Iterable[WriteCall]:
        """The calls up to the first that may have an earlier answer."""
        if self.knows_any(_ids_of(calls)):
            return takewhile(lambda call: not self.knows_any(_ids_of([call])), calls)
        return calls

    def knows_any(self, ids: Sequence[int]) -> bool:
        """Whether any of these operations may have an earlier answer."""
        return not self.in_flight.keys().isdisjoint(ids) or self.applied.knows_any(ids) or self.unwritten.knows_any(ids)

    def proposed(
        self, operation_ids: Sequence[int], done: Result | WritesCommand | PreparesCommand, position: int
    ) -> None:
        """Record operations in flight, so that a retry shares their reply. A command's is built only for a retry."""
        self.in_flight.update(dict.fromkeys(operation_ids, (position, done)))
        self.in_flight.pop(0, None)  # stands for no operation


def _ids_of(calls: Sequence[WriteCall]) -> list[int]:
    ids = [call.operation_id for call in calls]
    return ids + [call.transaction.single_round_id for call in calls if type(call.transaction) is storage_pb2.Prepare]


def reply_from(command: Command, operation_id: int) -> Result | storage_pb2.Failure:
    """Reconstruct an operation's reply from its logged command."""
    if isinstance(command, WriteCommand):
        return storage_pb2.WriteReply.FromString(command.reply)
    if isinstance(command, PreparesCommand):
        return command.reply_to(operation_id)
    assert isinstance(command, PrepareCommand | WritesCommand), "an operation id stands for a write"
    reply = storage_pb2.TransactReply.FromString(command.reply)
    if isinstance(command, WritesCommand) and command.operation_ids:
        return result_at(reply, command.operation_ids.index(operation_id))
    return reply
