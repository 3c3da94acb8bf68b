"""In a global table, expiries and commits get the version of what they read, and the change row gets the present."""

import msgspec
import pytest

from tests.support.samples.partition import NOW_MS, TABLE, Leader, item, key
from tests.support.samples.regional import EAST, SOUTH, WEST, append, global_table, row, take, tombstones
from tests.support.samples.transactions import finish, prepare, put
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.codec import make_stamp, stamp_milliseconds
from trizone.dynamo.regions import AHEAD_MS_MAX, OWN, replica_of
from trizone.dynamo.values import dump
from trizone.storagenode.state.changes import regional_reads as reads
from trizone.storagenode.state.changes.slices import read_changes
from trizone.storagenode.state.regional import AHEAD

EXPIRING = msgspec.structs.replace(TABLE, ttl_attribute="ends")
TABLES = global_table(EAST, WEST, table=EXPIRING)
NUMBER = replica_of(TABLES[EAST], WEST).number
KEY = key("a", 1)
LATER_MS = NOW_MS + 600_000
SESSION = item("a", 1, ends={"N": str(NOW_MS // 1000 + 1)})


@pytest.fixture
def east():
    return Leader(table=TABLES[EAST])


def expire(leader):
    append(leader, leader.partition.expire(KEY, LATER_MS, leader.position + 1).payload)


def last_sent(leader):
    return reads.rows_for(leader.store, TABLES[EAST], NUMBER, read_changes(leader.store, 0)).rows[-1]


def settled(leader):
    return reads.state_of(leader.store, leader.partition.readers, leader.partition.marks.values(), NUMBER).settled


def stamp_of_item(leader):
    return codec.header_of(leader.store.get(KEY)).stamp


@pytest.mark.parametrize("ahead_ms", [0, 2 * AHEAD_MS_MAX], ids=["right clock", "rewound clock"])
def test_an_expiry_loses_to_the_very_next_stamp(east, ahead_ms):
    written = make_stamp(NOW_MS, 5)
    take(east, [row(KEY, dump(SESSION), written, WEST, 1)], 1)
    if ahead_ms:
        append(east, east.partition.items.clock.rewind(NOW_MS - ahead_ms, east.position + 1))
    expire(east)
    assert (east.get("a", 1), tombstones(east)[KEY].stamp) == (None, written)
    sent = last_sent(east)
    assert (sent.deleted, sent.stamp, sent.region, stamp_milliseconds(sent.clock)) == (True, written, WEST, LATER_MS)
    take(east, [row(KEY, dump(item("a", 1)), written + 1, WEST, 2)], 2, wall_ms=LATER_MS)
    assert east.get("a", 1) == item("a", 1)


def test_an_undelivered_expiry_holds_the_horizon_only_at_its_own_time(east):
    take(east, [row(KEY, dump(SESSION), make_stamp(NOW_MS, 0), WEST, 1)], 1)
    expire(east)
    assert settled(east) == make_stamp(LATER_MS, 0) - 1


def test_the_expiry_of_a_region_whose_clock_is_ahead_is_refused(east):
    take(east, [row(KEY, dump(SESSION), make_stamp(NOW_MS, 0), WEST, 1)], 1)
    early = row(KEY, None, make_stamp(NOW_MS, 0), WEST, 2)
    early.clock = make_stamp(LATER_MS, 0)
    assert take(east, [early], 2, read_ms=LATER_MS).type == AHEAD
    assert take(east, [early], 2, wall_ms=LATER_MS - 30_000, read_ms=LATER_MS).won == 1
    assert east.partition.applied.stamp > early.clock, "the tombstone would age from before the expiry"


def test_the_tombstones_of_a_removed_regions_expired_items_are_no_orphans():
    tables = global_table(EAST, WEST, SOUTH, table=EXPIRING)
    east, written = Leader(table=tables[EAST]), make_stamp(NOW_MS, 0)
    take(east, [row(KEY, dump(SESSION), written, SOUTH, 1)], 1)
    expire(east)
    expired, deleted = row(key("b", 1), None, written, SOUTH, 2), row(key("c", 1), None, written, SOUTH, 3)
    expired.clock = make_stamp(LATER_MS, 0)
    take(east, [expired, deleted], 3, wall_ms=LATER_MS)
    found, _ = reads.old_tombstones(east.store, b"", written, frozenset({OWN}))
    assert {each.key for each in found} == {KEY, key("b", 1)}


def test_an_old_tombstone_does_not_let_a_comparison_revive_a_later_deleted_version(east):
    first, second, deleted = (make_stamp(NOW_MS, count) for count in (1, 2, 3))
    append(east, east.partition.items.clock.raise_floor(deleted))
    take(east, [row(KEY, None, first, WEST)])
    write = storage_pb2.RegionalWrite(rows=[row(KEY, dump(SESSION), second, WEST)], read_ms=NOW_MS, checks_floor=True)
    reply = east.decide(storage_pb2.Request(regional_write=write)).reply
    assert (reply.won, list(reply.below_floor)) == (0, [KEY])


def lock(leader):
    leader.decide(prepare(put(item("a", 1)), operation_id=900, attempt="one"))
    leader.apply()
    return leader.partition.marks[KEY].stamp


def commit(leader, wall_ms):
    leader.decide(finish("one", ("a", 1), commit=True), wall_ms)
    in_flight = leader.partition.items.current(KEY)[0].stored
    leader.apply()
    assert leader.store.get(KEY) == in_flight


def test_a_commit_has_the_stamp_of_its_prepare_and_holds_the_horizon_there(east):
    prepared = lock(east)
    assert settled(east) == prepared - 1
    commit(east, LATER_MS)
    assert (stamp_of_item(east), stamp_milliseconds(last_sent(east).clock)) == (prepared, LATER_MS)
    assert settled(east) == prepared - 1


@pytest.mark.parametrize("delay_ms", [1_500, 600_000])
def test_a_commit_holds_the_horizon_also_behind_more_changes_than_are_scanned(east, delay_ms):
    prepared = lock(east)
    for number in range(reads.LOOK_ROWS + 1):
        operation = put(item("b", number)).put
        east.decide(storage_pb2.Request(operation_id=1000 + number, put=operation), NOW_MS + delay_ms)
    commit(east, NOW_MS + delay_ms)
    assert settled(east) < prepared


def test_a_commit_after_a_rewind_still_beats_the_item_that_it_read(east):
    future = make_stamp(NOW_MS + 50_000, 0)
    take(east, [row(KEY, dump(SESSION), future, WEST, 1)], 1)
    lock(east)
    append(east, east.partition.items.clock.rewind(NOW_MS - 100_000, east.position + 1))
    commit(east, NOW_MS - 100_000)
    assert stamp_of_item(east) == future + 1
    assert stamp_milliseconds(east.partition.applied.stamp) == NOW_MS - 100_000
