"""Recognises a retried write by its operation id, so that it gets the earlier answer and is not executed again.

`pipeline` asks here, on the leader, before it evaluates a call. The earlier attempt may be in flight (proposed, and not
yet applied), may be applied, or may have written nothing.

A client may repeat its ids, so a second first attempt is a new write. To tell them apart, routers give each first
attempt a *tag*, and the log records a *tagged id* beside the operation id. An SDK's retry has tag 0. See
docs/developing/retries.md.
"""

from collections.abc import Iterable, Sequence
from contextlib import closing
from itertools import takewhile
from math import inf

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.commands.codec import Command, WriteCommand
from trizone.storagenode.state.commands.forgetting import load_forgotten
from trizone.storagenode.state.commands.transaction_groups import PreparesCommand
from trizone.storagenode.state.commands.transactions import PrepareCommand
from trizone.storagenode.state.commands.writes import WritesCommand
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.state.writes.calls import WriteCall
from trizone.storagenode.state.writes.decisions import Answer, Repeat, Result
from trizone.storagenode.state.writes.operation_ids import OperationIds, is_tagged, tagged
from trizone.storagenode.state.writes.results import result_at
from trizone.storagenode.state.writes.unwritten_answers import UnwrittenAnswers
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreBroken, StoreRows

STEP_IDS = 1024
"""Loading so many ids takes under two milliseconds."""
EXPECTED_BYTES = 16 << 20
"""The rows of over a million ids."""


def expect_ids(probe: RowProbe) -> None:
    """Tell the probe which rows an `IdReader` will read."""
    low, high = layout.OPERATION_IDS, layout.prefix_end(layout.OPERATION_IDS)
    probe.expect_range(RowRange(low, high, EXPECTED_BYTES, EXPECTED_BYTES))


class IdReader:
    """Reads a store's operation ids in steps. The store must not be written before `finish`."""

    def __init__(self, store: StoreRows) -> None:
        self._ids = OperationIds(load_forgotten(store))
        self._next_position = self._ids.first_position

    def step(self, store: StoreRows, count: float) -> bool:
        """Read at least `count` more ids, and return whether none is left. Raises StoreBroken."""
        with closing(store.operation_ids(self._next_position)) as rows:
            for row in rows:
                # A row's checksum omits its key, which has the position, and the row sum omits the row.
                if row.positions[0] < self._next_position or row.positions[-1] > store.applied().position:
                    raise StoreBroken("a row of operation ids is out of place")
                self._ids.add_all(*row)
                self._next_position = row.positions[-1] + 1
                count -= len(row.ids)
                if count <= 0:
                    return False
        return True

    def finish(self, store: StoreRows) -> OperationIds:
        """Read the remaining ids, and return all. Raises StoreBroken."""
        self.step(store, inf)
        return self._ids


class Deduplication:
    """The operations that a partition remembers, by operation id.

    `in_flight` has the reply or the command of each proposed operation, and `applied` the log position of each recent
    applied one. `unwritten` has the answers that left no log entry, and exists only in the leader's memory.
    """

    def __init__(self, store: StoreRows, in_flight: InFlightMaps, known: KnownIds | None = None) -> None:
        """Load the applied ids from the store, unless they are `known`, since millions of them would take seconds.

        They are known if they were read beforehand, or from the partition that has just split, which is copied.
        """
        self._store = store
        self.in_flight: InFlight[int, Result | WritesCommand | PreparesCommand] = in_flight.new_map()
        self.unwritten: UnwrittenAnswers
        self.applied: OperationIds
        if isinstance(known, Deduplication):
            self.unwritten, self.applied = known.unwritten.copy(), known.applied.copy()
        else:
            self.unwritten, self.applied = UnwrittenAnswers(), (known or IdReader(store)).finish(store)

    def earlier_answer(self, call: WriteCall, request_id: str, tag: int) -> Repeat | Answer | None:
        """Return the earlier answer if the call is a retry, or None if it must be evaluated.

        A `Repeat` names the applied log entry that holds the answer. `request_id` and `tag` are those of the call's
        HTTP request.
        """
        if not isinstance(call.transaction, storage_pb2.Prepare):
            return self._find_answer(call.operation_id, request_id, tag)
        # A prepare's own id is random. But before a split, an ancestor of this partition may have run the whole
        # transaction in a single round, under another id.
        own_answer = self._find_answer(call.operation_id, request_id, 0)
        return own_answer or self._find_answer(call.transaction.single_round_id, "", tag)

    def _find_answer(self, operation_id: int, request_id: str, tag: int) -> Repeat | Answer | None:
        """Look up one operation id. Return its earlier answer, or None if the call must be evaluated.

        A retry (tag 0) gets the latest answer, whether it is logged or only cached. A first attempt gets its own
        earlier answer if it was resent, or that of its retries if they overtook it. Otherwise it is a new write.
        """
        position, unwritten = self._position_of(operation_id), self.unwritten.get(operation_id)
        if not position and unwritten.answer is None:
            return None
        applied = self._store.applied().position
        if tag:
            tagged_id = tagged(operation_id, tag)
            if own_position := self._position_of(tagged_id):  # this very attempt is logged: its router resent it
                return self._answer_from_log(tagged_id, operation_id, own_position)
            # An attempt that wrote nothing is cached under the plain id, until a later one moves it to its tagged id.
            own_id = operation_id if unwritten.tag == tag else tagged_id
            if self.unwritten.get(own_id).tag:  # this attempt was seen before; an absent record has tag 0
                if (own := self.unwritten.find(own_id, applied, request_id)) is not None:
                    return own
            elif unwritten.tag or (position and self._was_first_attempt(operation_id, position)):
                return None  # another first attempt came before, so this is a new write that repeats the id
            else:  # only retries came before: the first attempt is late, and shares their answer
                self.unwritten.add_tag(operation_id, tag)
        if position and position >= unwritten.position:  # the logged answer is the later one
            return self._answer_from_log(operation_id, operation_id, position)
        return self.unwritten.find(operation_id, applied, request_id)

    def _position_of(self, id_: int) -> int:
        """Return the position of the last entry with this id, in flight or applied; 0 if there is none."""
        return proposal[0] if (proposal := self.in_flight.get(id_)) else self.applied.find(id_) or 0

    def _answer_from_log(self, found_by: int, operation_id: int, position: int) -> Repeat | Answer:
        """Return the answer in the entry at `position`. `found_by` is the plain or tagged id that led to it."""
        if (proposal := self.in_flight.get(found_by)) is None:
            return Repeat(position, operation_id)
        _, outcome = proposal
        if isinstance(outcome, storage_pb2.WriteReply | storage_pb2.TransactReply):
            return Answer(outcome, position)
        return Answer(reply_from(outcome, operation_id), position)

    def _was_first_attempt(self, operation_id: int, position: int) -> bool:
        """Return whether the entry at `position` did this operation for a first attempt, so has its tagged id."""
        if operation_id not in self.in_flight:
            return self.applied.has_tagged(operation_id, position)
        return any(at == position and is_tagged(id_, operation_id) for id_, (at, _) in self.in_flight.items())

    def before_first_retry(self, calls: Sequence[WriteCall]) -> Iterable[WriteCall]:
        """Return the calls that precede the first one that may have an earlier answer."""
        if self.knows_any(_ids_of(calls)):
            return takewhile(lambda call: not self.knows_any(_ids_of([call])), calls)
        return calls

    def knows_any(self, ids: Sequence[int]) -> bool:
        """Return whether any of these operations may have an earlier answer."""
        return not self.in_flight.keys().isdisjoint(ids) or self.applied.knows_any(ids) or self.unwritten.knows_any(ids)

    def proposed(
        self, operation_ids: Sequence[int], outcome: Result | WritesCommand | PreparesCommand, position: int
    ) -> None:
        """Record that the entry at `position` does these operations, so that a retry shares their reply.

        If `outcome` is a command, the reply is built from it only when a retry arrives.
        """
        self.in_flight.update(dict.fromkeys(operation_ids, (position, outcome)))
        self.in_flight.pop(0, None)  # id 0 means that a write has no id


type KnownIds = Deduplication | IdReader


def _ids_of(calls: Sequence[WriteCall]) -> list[int]:
    """Return every id under which these calls may have an earlier answer."""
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
