"""Evaluates the prepares or the commits of concurrent transactions for one log entry.

It handles only the usual case, in which all of them succeed. For any other it changes nothing and returns `Separately`,
and `transactions` decides them one by one.
"""

from __future__ import annotations

from trizone.cluster.requests.writes import GROUP_BYTES_MAX
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.commands.transaction_groups import CommitsCommand, PreparesCommand, encode_group
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.transactions.marks import Mark
from trizone.storagenode.state.transactions.steps import PREPARE_MS_MAX, Transactions, pending_write
from trizone.storagenode.state.writes.decisions import Answer, Propose, Separately
from trizone.storagenode.state.writes.deduplication import Deduplication
from trizone.storagenode.state.writes.evaluation import Refused, decide_action
from trizone.storagenode.state.writes.results import transaction_units


class TransactionGroups:
    """A partition's decisions on `Prepares` and `Commits` messages. Arguments are as for `PartitionMachine.decide`."""

    def __init__(self, items: Items, transactions: Transactions, deduplication: Deduplication) -> None:
        self._items = items
        self._transactions = transactions
        self._deduplication = deduplication

    def prepare(self, group: storage_pb2.Prepares, wall_ms: int, position: int) -> Propose | Separately:
        """Mark the items of all prepares."""
        items, prepares, operation_ids = self._items, group.prepares[:], group.operation_ids[:]
        single_round_ids = [prepare.single_round_id for prepare in prepares]
        if items.is_indexed or self._deduplication.knows_any(operation_ids + single_round_ids):
            return Separately()
        command = PreparesCommand(items.next_stamp(wall_ms), {}, operation_ids, [])
        if not self._add_marks(command, prepares, wall_ms):
            return Separately()
        marks = command.marks
        old_sizes, new_sizes = [mark.old_size for mark in marks.values()], [mark.size for mark in marks.values()]
        if not items.meter.charge_plain(list(marks), transaction_units(old_sizes, new_sizes), if_covered=True):
            return Separately()
        for key, mark in marks.items():
            items.marks.change(key, mark, position)
        self._deduplication.proposed_all(operation_ids, command, position)
        reply = storage_pb2.TransactReply(old_sizes=old_sizes, new_sizes=new_sizes, counts=command.counts)
        return Propose(encode_group(command), reply)

    def commit(self, group: storage_pb2.Commits, wall_ms: int, position: int) -> Propose | Answer | Separately:
        """Commit the marks that these attempts still hold."""
        held, resting_on = self._transactions.held_by(group.commits[:])
        reply = storage_pb2.TransactReply()
        if not held:
            return Answer(reply, resting_on)
        if sum([max(mark.old_size, mark.size) for mark in held.values()]) > GROUP_BYTES_MAX:
            return Separately()  # readers take the changes of an entry as a whole
        stamp = self._items.next_stamp(wall_ms)
        self._transactions.release(held, stamp, position, commit=True)
        return Propose(encode_group(CommitsCommand(stamp, {key: mark.attempt for key, mark in held.items()})), reply)

    def _add_marks(self, command: PreparesCommand, prepares: list[storage_pb2.Prepare], wall_ms: int) -> bool:
        """False if a prepare is late, has a known token or fails, or if the marks are too large for one entry."""
        items, marks, stamp, size = self._items, command.marks, command.stamp, 0
        for prepare in prepares:
            transaction, attempt, keys = prepare.transaction, prepare.attempt, prepare.keys[:]
            if abs(wall_ms - prepare.started_ms) > PREPARE_MS_MAX or self._transactions.tokens.find(transaction, stamp):
                return False
            command.counts.append(len(keys))
            for key, action in zip(keys, prepare.actions[:], strict=True):
                if key in marks or items.is_marked(key):
                    return False
                old, _ = items.current(key)
                outcome = decide_action(action, old, None)
                mark = marks[key] = Mark(transaction, attempt, stamp, *pending_write(old, outcome))
                size += mark.size
                if isinstance(outcome, Refused) or size > GROUP_BYTES_MAX:
                    return False
        return True
