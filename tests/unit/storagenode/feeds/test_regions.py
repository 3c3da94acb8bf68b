"""A leader's side of regions: who waits, who reads, what is noted when, and who is cut off."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import patch

import msgspec
import pytest

from tests.support.fakes.router import ManualClock
from tests.support.samples.partition import NOW_MS, Leader, item, key
from tests.support.samples.regional import EAST, WEST, append, global_table, row, take, tombstones
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.dynamo.codec import make_stamp
from trizone.dynamo.regions import made_global, replica_of
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.feeds.region_feed import HOLD_SECONDS, WAIT_MS_MAX
from trizone.storagenode.feeds.regions import CHECKPOINT_SECONDS, Regions
from trizone.storagenode.requests import Responder
from trizone.storagenode.state.changes.readers import region_fill, region_reader

TABLE = global_table(EAST, WEST)[EAST]
ENTRY = replica_of(TABLE, WEST)
assert ENTRY is not None
NUMBER = ENTRY.number
READER = region_reader(NUMBER)
RETENTION = 1_000.0
Answer = storage_pb2.Reply | common_pb2.Refusal


class Answers:
    """What one request was answered."""

    def __init__(self) -> None:
        self.given: list[Any] = []
        self.received_at = 0.0

    def __getattr__(self, _kind: str) -> Any:
        return self.given.append


class Hosted:
    """A replica, as far as regions ask for it."""

    wanted_schema = None

    def __init__(self, **members: Any) -> None:
        self.unverified_copies: set[object] = set()
        self.__dict__.update(members)


class World:
    """A node that leads one partition."""

    def __init__(self, leader: Leader | None = None) -> None:
        self.leader = leader or Leader(table=TABLE)
        self.manual = ManualClock()
        self.clock: Clock = self.manual
        self.timers: list[tuple[float, Any]] = []
        self.replica = SimpleNamespace(epoch=1, may_read=lambda _now: True)
        self.hosted: Any = Hosted(
            partition=self.leader.partition,
            store=self.leader.store,
            replica=self.replica,
            serving=True,
            dropped=False,
            partition_id=1,
            propose=lambda payload: append(self.leader, payload),
            not_serving=lambda: common_pb2.Refusal(reason=common_pb2.Refusal.NOT_LEADER),
        )
        self.loop = ReaderLoop(self.clock, list, None, lambda: None)
        self.regions = Regions(self.loop, self.clock, RETENTION)

    def call_later(self, seconds: float, callback: Any) -> Any:
        self.timers.append((seconds, callback))
        return SimpleNamespace(cancel=lambda: self.timers.remove((seconds, callback)))

    def end_waits(self) -> None:
        for _, callback in list(self.timers):
            callback()

    def read(self, after: int = 0, confirmed: int = 0, wait_ms: int = 100, reader: int = 1) -> Answers:
        answers = Answers()
        read = storage_pb2.ReadChanges(number=NUMBER, after=after, confirmed=confirmed, wait_ms=wait_ms, reader=reader)
        request = storage_pb2.Request(schema_version=self.leader.partition.schema.schema_version, read_changes=read)  # type: ignore[union-attr]
        with patch.object(asyncio, "get_running_loop", lambda: self):
            self.regions.handle(self.hosted, request, cast(Responder, answers))
        return answers

    def write(self, pk: str = "a") -> None:
        self.leader.put(item(pk, 1))
        self.leader.apply()
        self.loop.advance(self.hosted)

    def pass_time(self, seconds: float) -> None:
        self.manual.now += seconds

    @property
    def cursor(self) -> int:
        return self.leader.partition.readers.positions[READER]


@pytest.fixture
def world() -> World:
    return World()


def test_existing_changes_are_returned_at_once(world: World) -> None:
    world.write()
    (changes,) = world.read().given
    assert [each.key for each in changes.rows] == [key("a", 1)]
    assert changes.next == world.leader.position
    assert changes.filled


def test_a_read_that_finds_nothing_waits_for_the_next_change(world: World) -> None:
    answers = world.read(wait_ms=10 * WAIT_MS_MAX)
    assert answers.given == []
    assert [seconds for seconds, _ in world.timers] == [WAIT_MS_MAX / 1000]
    world.write()
    (changes,) = answers.given
    assert [each.key for each in changes.rows] == [key("a", 1)]
    world.end_waits()
    assert len(answers.given) == 1


def test_a_read_that_waited_for_a_change_is_not_slow(world: World) -> None:
    answers = world.read()
    world.pass_time(WAIT_MS_MAX / 1000)
    world.end_waits()
    assert len(answers.given) == 1
    assert answers.received_at == world.manual.now


def test_a_write_from_another_region_wakes_no_read(world: World) -> None:
    answers = world.read()
    take(world.leader, [row(key("w", 1), b"{}", make_stamp(NOW_MS, 1), WEST, 1)], 1)
    world.loop.advance(world.hosted)
    assert answers.given == []
    world.end_waits()
    (changes,) = answers.given
    assert (list(changes.rows), changes.next) == ([], world.leader.position)


def test_of_two_that_read_one_is_told_to_stand_by_until_the_other_falls_silent(world: World) -> None:
    world.write()
    assert not world.read(reader=1).given[0].busy
    assert world.read(reader=2).given[0].busy
    world.pass_time(HOLD_SECONDS / 2)
    assert not world.read(reader=1).given[0].busy
    world.pass_time(HOLD_SECONDS / 2 + 0.1)
    assert world.read(reader=2).given[0].busy
    world.pass_time(HOLD_SECONDS)
    assert not world.read(reader=2).given[0].busy
    assert world.read(reader=1).given[0].busy


def test_a_slow_replicator_that_lost_its_turn_still_confirms_what_it_sent(world: World) -> None:
    world.write()
    (changes,) = world.read(reader=1).given
    world.pass_time(HOLD_SECONDS + 0.1)
    assert world.read(reader=2).given[0].rows
    assert world.read(reader=1, after=changes.next, confirmed=changes.next).given[0].busy
    world.pass_time(CHECKPOINT_SECONDS + 0.01)
    world.read(reader=2, wait_ms=0)
    assert world.cursor == changes.next


def test_a_standby_reader_learns_when_the_region_is_filled() -> None:
    leader = Leader(table=msgspec.structs.replace(made_global(TABLE_ALONE, EAST, 1), id=7))
    leader.put(item("a", 1))
    leader.apply()
    append(leader, leader.partition.propose_schema(msgspec.structs.replace(TABLE, schema_version=2)))
    world = World(leader)
    assert not world.read(reader=1, wait_ms=0).given[0].filled
    (changes,) = world.read(reader=1, wait_ms=0).given
    assert not world.read(reader=2).given[0].filled, "nobody says yet that the region has it"
    world.read(reader=1, after=changes.next, confirmed=changes.next, wait_ms=0)
    assert not world.read(reader=2).given[0].filled, "the entry that follows the verification is unconfirmed"
    world.read(reader=1, after=leader.position, confirmed=leader.position, wait_ms=0)
    (told,) = world.read(reader=2).given
    assert told.busy
    assert told.filled


def test_progress_is_noted_now_and_then_and_only_where_rows_go(world: World) -> None:
    begin = world.cursor
    world.pass_time(CHECKPOINT_SECONDS + 0.01)
    world.read(confirmed=world.leader.position, wait_ms=0)
    assert world.cursor == begin, "there is nothing to let go"
    world.write("a")
    first = world.leader.position
    world.read(after=first, confirmed=first, wait_ms=0)
    assert world.cursor == first
    world.write("b")
    second = world.leader.position
    world.read(after=second, confirmed=second, wait_ms=0)
    assert world.cursor == first, "not so soon again"
    world.pass_time(CHECKPOINT_SECONDS + 0.01)
    world.read(after=second, confirmed=second, wait_ms=0)
    assert world.cursor == second
    world.pass_time(CHECKPOINT_SECONDS + 0.01)
    world.read(confirmed=second + 100, wait_ms=0)
    assert world.cursor == second, "nobody confirms what is not there"


def test_a_region_that_has_read_everything_is_filled_on() -> None:
    leader = Leader(table=msgspec.structs.replace(made_global(TABLE_ALONE, EAST, 1), id=7))
    for n in range(300):
        leader.put(item("a", n))
    leader.apply()
    append(leader, leader.partition.propose_schema(msgspec.structs.replace(TABLE, schema_version=2)))
    world = World(leader)
    after, found = 0, []
    for _ in range(10):
        answers = world.read(after=after, confirmed=after)
        world.loop.advance(world.hosted)
        if not answers.given:
            world.end_waits()
        (changes,) = answers.given
        found += [each.key for each in changes.rows]
        after = changes.next
        if changes.filled:
            break
    assert set(found) == {key("a", n) for n in range(300)}
    assert leader.partition.readers.fills[region_fill(NUMBER)].done


TABLE_ALONE = msgspec.structs.replace(TABLE, region="", origins=(), replicas=())


def test_a_deposed_leader_refuses_its_waiting_reads(world: World) -> None:
    answers = world.read()
    world.hosted.serving = False
    world.loop.advance(world.hosted)
    assert [each.reason for each in answers.given] == [common_pb2.Refusal.NOT_LEADER]
    assert [each.reason for each in world.read().given] == [common_pb2.Refusal.NOT_LEADER]
    world.end_waits()


def test_a_region_that_takes_nothing_for_too_long_is_cut_off(world: World) -> None:
    world.write()
    hosted = world.hosted
    behind = NOW_MS / 1000 - world.clock.wall()
    world.manual.now += behind + RETENTION - 1
    world.loop.expire(hosted)
    assert world.cursor
    world.pass_time(2)
    world.loop.expire(hosted)
    assert READER not in world.leader.partition.readers.positions
    assert world.read().given[0].cut_off


def test_a_late_write_from_another_region_cuts_no_region_off(world: World) -> None:
    """The link from there was down for long: its changes are old, and have been here for a moment."""
    old = make_stamp(NOW_MS - int(2 * RETENTION * 1000), 0)
    take(world.leader, [row(key("w", 1), b"{}", old, WEST, 1)], 1)
    world.manual.now += NOW_MS / 1000 - world.clock.wall()
    world.loop.expire(world.hosted)
    assert world.cursor


def ask(world: World, **operation: Any) -> Any:
    answers = Answers()
    request = storage_pb2.Request(schema_version=1, **operation)
    world.regions.handle(world.hosted, request, cast(Responder, answers))
    (answer,) = answers.given
    return answer


def test_an_idle_partition_moves_its_clock_when_asked(world: World) -> None:
    world.manual.now += NOW_MS / 1000 + 50 - world.clock.wall()
    settle_ms = NOW_MS + 40_000
    ask(world, read_region=storage_pb2.ReadRegion(number=NUMBER, settle_ms=settle_ms))
    state = ask(world, read_region=storage_pb2.ReadRegion(number=NUMBER, settle_ms=settle_ms))
    assert state.settled >= make_stamp(settle_ms, 0)
    ask(world, read_region=storage_pb2.ReadRegion(number=NUMBER, settle_ms=NOW_MS + 10**9))
    assert world.leader.partition.applied.stamp <= make_stamp(NOW_MS + 50_000, 0), "never beyond its own"


def test_tombstones_go_up_to_a_stamp(world: World) -> None:
    world.write("a")
    world.leader.delete("a", 1)
    world.leader.apply()
    drop = storage_pb2.DropTombstones(stamp=make_stamp(NOW_MS - 1, 0))
    assert ask(world, drop_tombstones=drop).dropped == 0
    drop.stamp = make_stamp(NOW_MS + 1, 0)
    assert ask(world, drop_tombstones=drop).dropped == 1
    assert tombstones(world.leader) == {}
