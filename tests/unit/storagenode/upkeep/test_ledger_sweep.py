"""Expired rows leave the ledger as fast as they can be deleted, but never before the marks of their transactions."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from tests.support.samples.ledger import NOW, PAYLOAD, LedgerPartition
from tests.support.samples.partition import TABLE, Leader, item, key
from tests.support.samples.transactions import finish, identity, prepare, put
from trizone.cluster import ledger
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import unavailable
from trizone.storagenode.storage.memory_store import MemoryStore
from trizone.storagenode.upkeep.ledger_sweep import SLICE_ROWS, LedgerSweep

ROWS = 2 * SLICE_ROWS + 10
PARTICIPANT = 2


class Node:
    """Leads the ledger and one other partition, and stands for the executor."""

    def __init__(self, *, confirms=True):
        self.store, self.leader = MemoryStore(), Leader()
        self.ledger = LedgerPartition(self.store)
        self.participant = SimpleNamespace(owns_keys=True, holds_lease=lambda: True, partition=self.leader.partition)
        self.topology = SimpleNamespace(
            internal_table=lambda _: ledger.ledger_table(0.0),
            partition_for=lambda *_: SimpleNamespace(id=PARTICIPANT),
            table=lambda _: TABLE,
        )
        self.commits, self.deletes, self._confirms = [], [], confirms

    async def call_all(self, calls):
        return [self._answer(call) for call in calls]

    def _answer(self, call):
        if isinstance(call.operation, storage_pb2.Finish):
            self.commits.append(call.operation)
            return storage_pb2.Reply() if self._confirms else unavailable("no leader")
        self.deletes.append(call)
        self.ledger.do(call.operation)
        return storage_pb2.Reply()

    def commit_in_ledger(self):
        items = [ledger.ItemLocation(TABLE.id, key("a", number)) for number in (1, 2)]
        self.ledger.do(ledger.first_commit(identity("token"), identity("ours"), PAYLOAD, items, (5, 5), NOW))

    def mark(self, attempt="ours", *, applied=True):
        self.leader.decide(prepare(put(item("a", 2)), operation_id=101, attempt=attempt))
        if applied:
            self.leader.apply()

    async def rows_after_sweep(self, age_s=602):
        clock = SimpleNamespace(wall=lambda: NOW / 1000 + age_s, boottime=lambda: 0.0)
        hosted = SimpleNamespace(partition_id=1, owns_keys=True, dropped=False, store=self.store)
        sweep = LedgerSweep(clock, {PARTICIPANT: self.participant}.get, self)
        await sweep.delete(hosted, sweep.next_expired(hosted))
        return len(list(self.store.scan(b"", b"")))


@pytest.mark.parametrize(("age_s", "left"), [(599, ROWS), (602, 0)])
async def test_one_sweep_clears_a_backlog_and_spares_rows_in_use(age_s, left):
    node = Node()
    for number in range(ROWS):
        node.ledger.do(ledger.claim(identity(str(number)), PAYLOAD, NOW))
    assert await node.rows_after_sweep(age_s) == left
    assert len({call.operation_id for call in node.deletes} - {0}) == ROWS - left, "only calls with ids form groups"


async def test_a_leader_without_marks_of_the_attempt_gets_no_commit():
    node = Node()
    node.commit_in_ledger()
    node.mark("another")
    assert (await node.rows_after_sweep(), node.commits) == (0, [])


DOUBTS = {
    "applied mark": Node.mark,
    "mark in flight": lambda node: node.mark(applied=False),
    "commit in flight": lambda node: (node.mark(), node.leader.decide(finish("ours", ("a", 2), commit=True))),
    "no lease": lambda node: setattr(node.participant, "holds_lease", lambda: False),
    "follower or sealed": lambda node: setattr(node.participant, "owns_keys", False),
    "on another node": lambda node: setattr(node, "participant", None),
}


@pytest.mark.parametrize("doubt", DOUBTS)
@pytest.mark.parametrize(("confirms", "left"), [(True, 0), (False, 1)])
async def test_in_doubt_the_row_stays_until_the_participant_confirms_the_commit(doubt, confirms, left):
    node = Node(confirms=confirms)
    node.commit_in_ledger()
    DOUBTS[doubt](node)
    assert await node.rows_after_sweep() == left
    assert node.commits == [finish("ours", ("a", 1), ("a", 2), commit=True).finish]
