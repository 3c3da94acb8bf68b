"""Recognises a retried write by its operation id, whether the first attempt is in flight, applied or wrote nothing."""

from __future__ import annotations

from collections.abc import Sequence

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.commands.codec import Command, WriteCommand
from trizone.storagenode.state.commands.transaction_groups import PreparesCommand
from trizone.storagenode.state.commands.transactions import PrepareCommand
from trizone.storagenode.state.commands.writes import WritesCommand
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.state.writes.decisions import Answer, Repeat, Result
from trizone.storagenode.state.writes.operation_ids import OperationIds
from trizone.storagenode.state.writes.unwritten_answers import UnwrittenAnswers
from trizone.storagenode.storage.store import Store


class Deduplication:
    """The operations that a partition remembers."""

    def __init__(self, store: Store, in_flight: InFlightMaps, parent: Deduplication | None = None) -> None:
        """A new child copies its `parent`: reading millions of ids from the store would take seconds."""
        self.in_flight: InFlight[int, Result | WritesCommand | PreparesCommand] = in_flight.new_map()
        self.unwritten: UnwrittenAnswers = UnwrittenAnswers() if parent is None else parent.unwritten.copy()
        self.applied: OperationIds = OperationIds() if parent is None else parent.applied.copy()
        if parent is None:
            for row in store.operation_ids():
                self.applied.add_all(*row)

    def knows_any(self, operation_ids: Sequence[int]) -> bool:
        """Whether any of these operations is a retry."""
        return (
            not self.in_flight.keys().isdisjoint(operation_ids)
            or self.applied.knows_any(operation_ids)
            or self.unwritten.knows_any(operation_ids)
        )

    def inherited_answer(self, operation_id: int, applied: int) -> Repeat | Answer | None:
        """The first answer of an operation that an ancestor decided, so that it cannot be in flight."""
        position = self.applied.find(operation_id)
        return self.unwritten.find(operation_id, applied) if position is None else Repeat(position, operation_id)

    def proposed(self, operation_id: int, position: int, reply: Result) -> None:
        """Record an operation in flight, so that a retry shares its reply. Id 0 means no operation."""
        if operation_id:
            self.in_flight[operation_id] = (position, reply)

    def proposed_all(
        self, operation_ids: Sequence[int], command: WritesCommand | PreparesCommand, position: int
    ) -> None:
        """Record the operations of an entry in flight. Their replies are built only if a retry arrives."""
        self.in_flight.update(dict.fromkeys(operation_ids, (position, command)))

    def answered_each(self, operation_ids: Sequence[int], reply: storage_pb2.TransactReply, resting_on: int) -> None:
        """Record the results of writes that needed no entry."""
        for index, operation_id in enumerate(operation_ids):
            self.unwritten.add(operation_id, Answer(_result_at(reply, index), resting_on))


def reply_from(command: Command, operation_id: int) -> Result | storage_pb2.Failure:
    """Reconstruct an operation's reply from its logged command."""
    if isinstance(command, WriteCommand):
        return storage_pb2.WriteReply.FromString(command.reply)
    if isinstance(command, PreparesCommand):
        return command.reply_to(operation_id)
    assert isinstance(command, PrepareCommand | WritesCommand), "an operation id stands for a write"
    reply = storage_pb2.TransactReply.FromString(command.reply)
    if isinstance(command, WritesCommand) and command.operation_ids:
        return _result_at(reply, command.operation_ids.index(operation_id))
    return reply


def _result_at(reply: storage_pb2.TransactReply, index: int) -> storage_pb2.WriteReply | storage_pb2.Failure:
    if not reply.results:
        return storage_pb2.WriteReply(old_size=reply.old_sizes[index], new_size=reply.new_sizes[index])
    result = reply.results[index]
    return result.failure if result.HasField("failure") else result.write
