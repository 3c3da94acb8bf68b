"""Expired rows leave the ledger as fast as they can be deleted, but never before the marks of their transactions."""

import pytest
from msgspec.structs import replace

from tests.support.builders.node import LoneNode
from tests.support.builders.writes import HostedLeader
from tests.support.samples.ledger import NOW, PAYLOAD
from tests.support.samples.partition import TABLE, item, key
from tests.support.samples.transactions import finish, identity, prepare, put
from tests.support.simulated.machine import SimulatedClock
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster import ledger
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import unavailable
from trizone.storagenode.upkeep.ledger_sweep import SLICE_ROWS, LedgerSweep

ROWS = 2 * SLICE_ROWS + 10
PARTICIPANT = 2


class Sweep:
    """A node that leads the ledger and one other partition. This object answers the sweep's calls to the cluster."""

    def __init__(self, *, confirms=True):
        self.clock = SimulatedClock()
        self.node = LoneNode(clock=self.clock)
        self.ledger = HostedLeader(self.node.leader(1, replace(ledger.ledger_table(0.0), id=TABLE.id + 1)))
        self.participant = self.node.leader(PARTICIPANT)
        self.leader = HostedLeader(self.participant)
        self.topology = self.node.topology
        self.commits = []
        self.deletes = []
        self._confirms = confirms

    def write_ledger(self, operation):
        self.ledger.decide(storage_pb2.Request(**{type(operation).__name__.lower(): operation}), NOW)
        self.ledger.apply()

    def lose_lease(self):
        for beats in self.node.peers.leads.values():
            beats.withdraw(PARTICIPANT)

    async def call_all(self, calls):
        return [self._answer(call) for call in calls]

    def _answer(self, call):
        if isinstance(call.operation, storage_pb2.Finish):
            self.commits.append(call.operation)
            return storage_pb2.Reply() if self._confirms else unavailable("no leader")
        self.deletes.append(call)
        self.write_ledger(call.operation)
        return storage_pb2.Reply()

    def commit_in_ledger(self):
        items = [ledger.ItemLocation(TABLE.id, key("a", number)) for number in (1, 2)]
        self.write_ledger(ledger.first_commit(identity("token"), identity("ours"), PAYLOAD, items, (5, 5), NOW))

    def mark(self, attempt="ours", *, applied=True):
        self.leader.decide(prepare(put(item("a", 2)), operation_id=101, attempt=attempt))
        if applied:
            self.leader.apply()

    async def rows_after_sweep(self, age_s=602):
        self.clock.skew += NOW / 1000 + age_s - self.clock.wall()
        hosted = self.ledger.hosted
        sweep = LedgerSweep(self.clock, self.node.hosted, self)
        await sweep.delete(hosted, sweep.next_expired(hosted))
        return len(list(hosted.store.scan(b"", b"")))


@pytest.mark.parametrize(("age_s", "left"), [(599, ROWS), (602, 0)])
@in_virtual_time
async def test_one_sweep_clears_a_backlog_and_spares_rows_in_use(age_s, left):
    sweep = Sweep()
    for number in range(ROWS):
        sweep.write_ledger(ledger.claim(identity(str(number)), PAYLOAD, NOW))
    assert await sweep.rows_after_sweep(age_s) == left
    assert len({call.operation_id for call in sweep.deletes} - {0}) == ROWS - left, "only calls with ids form groups"


@in_virtual_time
async def test_a_leader_without_marks_of_the_attempt_gets_no_commit():
    sweep = Sweep()
    sweep.commit_in_ledger()
    sweep.mark("another")
    assert (await sweep.rows_after_sweep(), sweep.commits) == (0, [])


DOUBTS = {
    "applied mark": Sweep.mark,
    "mark in flight": lambda sweep: sweep.mark(applied=False),
    "commit in flight": lambda sweep: (sweep.mark(), sweep.leader.decide(finish("ours", ("a", 2), commit=True))),
    "no lease": Sweep.lose_lease,
    "follower or sealed": lambda sweep: setattr(sweep.participant.splitting, "held", []),
    "on another node": lambda sweep: sweep.node.drop(sweep.participant),
}


@pytest.mark.parametrize("doubt", DOUBTS)
@pytest.mark.parametrize(("confirms", "left"), [(True, 0), (False, 1)])
@in_virtual_time
async def test_in_doubt_the_row_stays_until_the_participant_confirms_the_commit(doubt, confirms, left):
    sweep = Sweep(confirms=confirms)
    sweep.commit_in_ledger()
    DOUBTS[doubt](sweep)
    assert await sweep.rows_after_sweep() == left
    assert sweep.commits == [finish("ours", ("a", 1), ("a", 2), commit=True).finish]
