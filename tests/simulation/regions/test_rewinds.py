"""One partition of a global table, entry by entry, around a rewind of its clock."""

import pytest

from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.samples import transactions
from tests.support.samples.partition import NOW_MS, Leader, item, key, put
from tests.support.samples.regional import EAST, WEST, append, global_table, row, tombstones
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.codec import header_of, make_stamp, stamp_milliseconds
from trizone.dynamo.regions import number_of
from trizone.storagenode.state.changes import regional_reads
from trizone.storagenode.state.clock_history import ClockHistory, encode_floor
from trizone.storagenode.state.commands.regions import Tombstone, encode_tombstones
from trizone.storagenode.state.partition import PartitionMachine, Propose
from trizone.storagenode.state.regional import AHEAD
from trizone.storagenode.storage.lmdb_store import memory_store
from trizone.storagenode.upkeep.ledger_sweep import _written_ms

TABLE = global_table(EAST, WEST)[EAST]
KEY = key("a", 1)
MINUTE_MS = 60_000
YEAR_MS = 365 * 86_400_000
FUTURE = make_stamp(NOW_MS + YEAR_MS, 0)


def rewind(leader, to_ms=NOW_MS):
    leader._append(leader.partition.items.clock.rewind(to_ms, leader.position + 1))


def is_executed(leader, later_ms, operation_id, token=""):
    request = put(item("a", 1), operation_id=operation_id)
    if token:
        request = transactions.transact(transactions.put(item("a", 1)), operation_id=operation_id, token=token)
    decision = leader.decide(request, NOW_MS + later_ms)
    leader.apply()
    return isinstance(decision, Propose)


def receive(leader, stamp, body=b"{}"):
    write = storage_pb2.RegionalWrite(rows=[row(KEY, body, stamp, WEST)], read_ms=NOW_MS)
    request = storage_pb2.Request(regional_write=write)
    decision = leader.partition.decide(request, NOW_MS, leader.position + 1, 0, lambda: True)
    if isinstance(decision, Propose):
        leader._append(decision.payload)
    return decision.reply


@pytest.fixture
def east():
    """A leader whose log must give a follower the same rows, though that restarts after every entry."""
    leader = Leader(table=TABLE)
    yield leader
    leader.apply()
    follower = memory_store()
    for entry in leader.log:
        PartitionMachine(follower).apply([entry])
    assert (follower.applied(), follower.row_sum()) == (leader.store.applied(), leader.store.row_sum())


def test_a_future_stamp_stays_with_its_item(east):
    receive(east, FUTURE)
    east.delete("a", 1)
    east.put(item("a", 1))
    east.put(item("b", 1))
    assert receive(east, FUTURE + 1).lost == 1
    east.apply()
    assert header_of(east.store.get(KEY)).stamp > FUTURE + 1
    assert stamp_milliseconds(header_of(east.store.get(key("b", 1))).stamp) == NOW_MS


@pytest.mark.parametrize(
    ("read_ms", "failure"), [(NOW_MS + MINUTE_MS, ""), (NOW_MS + MINUTE_MS + 1, AHEAD), (0, AHEAD)]
)
def test_a_future_stamp_is_refused_while_its_sender_is_ahead_or_tells_no_time(east, read_ms, failure):
    write = storage_pb2.RegionalWrite(rows=[row(KEY, b"{}", FUTURE, WEST, 1)], position=1, read_ms=read_ms)
    request = storage_pb2.Request(regional_write=write)
    decision = east.partition.decide(request, NOW_MS, east.position + 1, 0, lambda: True)
    assert ("" if isinstance(decision, Propose) else decision.reply.type) == failure


def test_earlier_entries_do_not_undo_a_rewind_but_a_lost_leadership_does(east):
    clock = east.partition.items.clock
    east.decide(put(item("a", 1), operation_id=9), NOW_MS + YEAR_MS)
    clock.rewind(NOW_MS, east.position + 1)
    east.apply()
    assert stamp_milliseconds(clock.next_stamp(NOW_MS)) == NOW_MS
    east.partition.abandon()
    assert clock.next_stamp(NOW_MS) > FUTURE


def test_a_write_beats_a_tombstone_that_only_another_region_still_has(east):
    east.put(item("a", 1))
    east.delete("a", 1)
    east.apply()
    stamp = tombstones(east)[KEY].stamp
    assert regional_reads.old_tombstones(east.store, b"", stamp, None, east.position - 1) == ([], b"")
    append(east, east.partition.items.clock.raise_floor(stamp))
    append(east, encode_tombstones([Tombstone(KEY, stamp)]))
    rewind(east, NOW_MS - YEAR_MS)
    assert is_executed(east, -YEAR_MS, 9)
    assert header_of(east.store.get(KEY)).stamp > stamp


def test_tokens_and_ledger_rows_age_from_the_rewind(east):
    assert is_executed(east, YEAR_MS, 9, "t")
    rewind(east)
    assert not is_executed(east, 0, 10, "t")
    assert not is_executed(east, 9 * MINUTE_MS, 11, "t")
    assert _written_ms(east.store.get(KEY), east.partition.items.clock.history, NOW_MS + MINUTE_MS) == NOW_MS
    assert is_executed(east, 11 * MINUTE_MS, 12, "t")


def test_operation_ids_age_from_the_rewind(east):
    assert is_executed(east, YEAR_MS, 9)
    rewind(east)
    for minute in range(6):
        assert is_executed(east, minute * MINUTE_MS, 10 + minute)
        assert minute > 2 or not is_executed(east, minute * MINUTE_MS, 9)
    assert is_executed(east, 5 * MINUTE_MS, 9)


def test_a_short_time_in_the_past_forgets_nothing(east):
    assert is_executed(east, 0, 9, "before")
    rewind(east, NOW_MS - YEAR_MS)
    assert is_executed(east, -YEAR_MS, 10, "during")
    assert is_executed(east, -YEAR_MS, 11)
    assert is_executed(east, MINUTE_MS, 12, "after")
    assert not is_executed(east, MINUTE_MS, 13, "before")
    assert not is_executed(east, MINUTE_MS, 14, "during")
    assert not is_executed(east, MINUTE_MS, 11)


def test_a_region_has_not_settled_a_change_that_waits_behind_more_future_ones_than_are_scanned(east):
    number = number_of(TABLE, WEST)
    filled = append(east, regional_reads.next_fill(east.store, number, b""))
    assert all(is_executed(east, YEAR_MS, 1000 + count) for count in range(regional_reads.LOOK_ROWS))
    rewind(east)
    east.put(item("b", 1))
    east.apply()
    assert is_executed(east, MINUTE_MS, 9)
    settled = regional_reads.state_of(east.store, east.partition.readers, (), number, filled).settled
    assert 0 < settled < header_of(east.store.get(key("b", 1))).stamp


_STATE = "trizone.storagenode.state"
MUTANTS = Mutants(lambda _, test: test(Leader(table=TABLE)))
MUTANTS.add(
    "future stamps advance the clock",
    test_a_future_stamp_stays_with_its_item,
    "stamp_milliseconds.* == NOW_MS",
    replaced(f"{_STATE}.regional", "_is_ahead", lambda *_: False),
)
MUTANTS.add(
    "writes get the clock's stamp",
    test_a_future_stamp_stays_with_its_item,
    "stamp > FUTURE",
    replaced(f"{_STATE}.applying", "stamped_above", lambda _key, written, *_: written),
)
MUTANTS.add(
    "writes in flight get the clock's stamp",
    test_a_future_stamp_stays_with_its_item,
    "lost == 1",
    replaced(f"{_STATE}.items", "stamped_above", lambda _key, written, *_: written),
)
MUTANTS.add(
    "no floor",
    test_a_write_beats_a_tombstone_that_only_another_region_still_has,
    "stamp > stamp",
    replaced(f"{_STATE}.partition_clock", "encode_floor", lambda _: encode_floor(0)),
)
MUTANTS.add(
    "ages ignore rewinds",
    test_tokens_and_ledger_rows_age_from_the_rewind,
    "assert _written_ms",
    replaced(f"{_STATE}.clock_history.ClockHistory", "ages_from", lambda _, _at, time_ms, _now: time_ms),
)
MUTANTS.add(
    "ids ignore rewinds",
    test_operation_ids_age_from_the_rewind,
    "assert is_executed",
    replaced(f"{_STATE}.writes.operation_ids.OperationIds", "_follow_rewind", lambda *_: None),
)
MUTANTS.add(
    "every rewind was right",
    test_a_short_time_in_the_past_forgets_nothing,
    "assert not is_executed",
    replaced(f"{_STATE}.clock_history", "is_future", lambda *_: True),
)
MUTANTS.add(
    "settling ignores rewinds",
    test_a_region_has_not_settled_a_change_that_waits_behind_more_future_ones_than_are_scanned,
    "0 < settled <",
    replaced(f"{_STATE}.changes.regional_reads", "load_history", lambda _: ClockHistory()),
)


class TestMutants(CheapMutantTests):
    mutants = MUTANTS
