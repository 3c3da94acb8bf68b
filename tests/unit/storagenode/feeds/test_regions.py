"""A leader's side of regions: who waits, who reads, what is noted when, and who is cut off."""

import asyncio
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock, patch

import msgspec
import pytest

from tests.support.builders.node import LoneNode
from tests.support.builders.writes import HostedLeader
from tests.support.fakes.router import ManualClock
from tests.support.samples.partition import NOW_MS, Leader, item, key
from tests.support.samples.regional import EAST, WEST, append, global_table, row, take, tombstones
from trizone.cluster.net.transport import Stream
from trizone.cluster.runtime.clock import Trust
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.dynamo.codec import make_stamp
from trizone.dynamo.regions import made_global, replica_of
from trizone.storagenode.connections.router_connection import Responder, RouterConnection
from trizone.storagenode.feeds.region_feed import HOLD_SECONDS, WAIT_MS_MAX
from trizone.storagenode.feeds.regions import CHECKPOINT_SECONDS
from trizone.storagenode.state.changes.readers import region_fill, region_reader

TABLE = global_table(EAST, WEST)[EAST]
ENTRY = replica_of(TABLE, WEST)
assert ENTRY is not None
NUMBER = ENTRY.number
READER = region_reader(NUMBER)
RETENTION = 1_000.0


class Answers(Responder):
    """Keeps the replies to one request instead of sending them."""

    def __init__(self, node: LoneNode, request: storage_pb2.Request) -> None:
        super().__init__(RouterConnection(Mock(Stream), node.clock, 1.0, node.tasks, node.load, lambda: False), request)
        self.given: list[Any] = []

    def _reply(self, _result: int, message: Any) -> None:
        self.given.append(message)


class World:
    """A node that leads one partition, which begins with the state of `earlier`."""

    def __init__(self, earlier: Leader | None = None) -> None:
        self.clock = ManualClock()
        self.timers: list[tuple[float, Any]] = []
        self.node = LoneNode(clock=self.clock, region_retention=RETENTION)
        self.hosted = self.node.leader(table=TABLE, store=earlier and earlier.store)
        self.leader = HostedLeader(self.hosted)
        self.loop = self.node.feeds.loop

    def call_later(self, seconds: float, callback: Any) -> Any:
        self.timers.append((seconds, callback))
        return SimpleNamespace(cancel=lambda: self.timers.remove((seconds, callback)))

    def end_waits(self) -> None:
        for _, callback in list(self.timers):
            callback()

    def read(self, after: int = 0, confirmed: int = 0, wait_ms: int = 100, reader: int = 1) -> Answers:
        read = storage_pb2.ReadChanges(number=NUMBER, after=after, confirmed=confirmed, wait_ms=wait_ms, reader=reader)
        return self.handle(read_changes=read)

    def handle(self, **operation: Any) -> Answers:
        """Serve a request under a fresh lease, and apply what it proposes."""
        request = storage_pb2.Request(schema_version=self.hosted.partition.schema.schema_version, **operation)
        answers = Answers(self.node, request)
        self.node.answer_beats()
        with patch.object(asyncio.get_running_loop(), "call_later", self.call_later):
            self.node.feeds.regions.handle(self.hosted, request, answers)
        self.leader.apply()
        return answers

    def expire(self) -> None:
        self.loop.expire(self.hosted)
        self.leader.apply()

    def write(self, pk: str = "a") -> None:
        self.leader.put(item(pk, 1))
        self.leader.apply()
        self.loop.advance(self.hosted)

    def pass_time(self, seconds: float) -> None:
        self.clock.now += seconds

    @property
    def cursor(self) -> int:
        return self.leader.partition.readers.positions[READER]


@pytest.fixture
async def world() -> World:
    return World()


async def test_existing_changes_are_returned_at_once(world: World) -> None:
    world.write()
    (changes,) = world.read().given
    assert [each.key for each in changes.rows] == [key("a", 1)]
    assert changes.next == world.leader.position
    assert changes.filled


async def test_a_read_that_finds_nothing_waits_for_the_next_change(world: World) -> None:
    answers = world.read(wait_ms=10 * WAIT_MS_MAX)
    assert answers.given == []
    assert [seconds for seconds, _ in world.timers] == [WAIT_MS_MAX / 1000]
    world.write()
    (changes,) = answers.given
    assert [each.key for each in changes.rows] == [key("a", 1)]
    world.end_waits()
    assert len(answers.given) == 1


async def test_a_read_that_waited_for_a_change_is_not_slow(world: World) -> None:
    answers = world.read()
    world.pass_time(WAIT_MS_MAX / 1000)
    world.end_waits()
    assert len(answers.given) == 1
    assert answers.received_at == world.clock.now


async def test_a_write_from_another_region_wakes_no_read(world: World) -> None:
    answers = world.read()
    take(world.leader, [row(key("w", 1), b"{}", make_stamp(NOW_MS, 1), WEST, 1)], 1)
    world.loop.advance(world.hosted)
    assert answers.given == []
    world.end_waits()
    (changes,) = answers.given
    assert (list(changes.rows), changes.next) == ([], world.leader.position)


async def test_of_two_that_read_one_is_told_to_stand_by_until_the_other_falls_silent(world: World) -> None:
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


async def test_a_slow_replicator_that_lost_its_turn_still_confirms_what_it_sent(world: World) -> None:
    world.write()
    (changes,) = world.read(reader=1).given
    world.pass_time(HOLD_SECONDS + 0.1)
    assert world.read(reader=2).given[0].rows
    assert world.read(reader=1, after=changes.next, confirmed=changes.next).given[0].busy
    world.pass_time(CHECKPOINT_SECONDS + 0.01)
    world.read(reader=2, wait_ms=0)
    assert world.cursor == changes.next


async def test_a_standby_reader_learns_when_the_region_is_filled() -> None:
    leader = Leader(table=msgspec.structs.replace(made_global(TABLE_ALONE, EAST, 1), id=7))
    leader.put(item("a", 1))
    leader.apply()
    append(leader, leader.partition.propose_schema(msgspec.structs.replace(TABLE, schema_version=2)))
    world = World(leader)
    assert not world.read(reader=1, wait_ms=0).given[0].filled
    (changes,) = world.read(reader=1, wait_ms=0).given
    assert not world.read(reader=2).given[0].filled, "nobody says yet that the region has it"
    world.read(reader=1, after=changes.next, confirmed=changes.next, wait_ms=0)
    (told,) = world.read(reader=2).given
    assert told.busy
    assert told.filled


async def test_progress_is_noted_now_and_then_and_only_where_rows_go(world: World) -> None:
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


async def test_a_region_that_has_read_everything_is_filled_on() -> None:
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
    assert world.leader.partition.readers.fills[region_fill(NUMBER)].done


TABLE_ALONE = msgspec.structs.replace(TABLE, region="", origins=(), replicas=())


async def test_a_deposed_leader_refuses_its_waiting_reads(world: World) -> None:
    answers = world.read()
    world.node.depose(world.hosted)
    world.loop.advance(world.hosted)
    assert [each.reason for each in answers.given] == [common_pb2.Refusal.NOT_LEADER]
    assert [each.reason for each in world.read().given] == [common_pb2.Refusal.NOT_LEADER]
    world.end_waits()


async def test_a_region_that_takes_nothing_for_too_long_is_cut_off(world: World) -> None:
    world.write()
    behind = NOW_MS / 1000 - world.clock.wall()
    world.clock.now += behind + RETENTION - 1
    world.expire()
    assert world.cursor
    world.pass_time(2)
    world.expire()
    assert world.cursor, "the calendar may have jumped while the change was under way"
    world.expire()
    assert READER not in world.leader.partition.readers.positions
    assert world.read().given[0].cut_off


async def test_a_jump_of_the_calendar_does_not_shorten_the_retention(world: World) -> None:
    world.expire()
    world.write()
    with patch.object(world.clock, "wall", lambda: NOW_MS / 1000 + 100 * RETENTION):
        world.expire()
        world.pass_time(RETENTION - 1)
        world.expire()
        assert READER in world.leader.partition.readers.positions
        world.pass_time(2)
        world.expire()
    assert world.read().given[0].cut_off


async def test_a_late_write_from_another_region_cuts_no_region_off(world: World) -> None:
    """The link from there was down for long: its changes are old, and have been here for a moment."""
    old = make_stamp(NOW_MS - int(2 * RETENTION * 1000), 0)
    take(world.leader, [row(key("w", 1), b"{}", old, WEST, 1)], 1)
    world.clock.now += NOW_MS / 1000 - world.clock.wall()
    world.expire()
    assert world.cursor


def ask(world: World, **operation: Any) -> Any:
    (answer,) = world.handle(**operation).given
    return answer


async def test_an_idle_partition_moves_its_clock_when_asked(world: World) -> None:
    world.clock.now += NOW_MS / 1000 + 50 - world.clock.wall()
    settle_ms = NOW_MS + 40_000
    ask(world, read_region=storage_pb2.ReadRegion(number=NUMBER, settle_ms=settle_ms))
    state = ask(world, read_region=storage_pb2.ReadRegion(number=NUMBER, settle_ms=settle_ms))
    assert state.settled >= make_stamp(settle_ms, 0)
    ask(world, read_region=storage_pb2.ReadRegion(number=NUMBER, settle_ms=NOW_MS + 10**9))
    assert world.leader.partition.applied.stamp <= make_stamp(NOW_MS + 50_000, 0), "never beyond its own"


@pytest.mark.parametrize("trust", Trust)
async def test_only_a_known_time_settles_or_is_told_to_other_regions(world: World, trust: Trust) -> None:
    world.write()
    world.clock.now += NOW_MS / 1000 + 50 - world.clock.wall()
    before = world.leader.partition.applied.stamp
    with patch.object(world.clock, "trust", lambda: trust):
        ask(world, read_region=storage_pb2.ReadRegion(number=NUMBER, settle_ms=NOW_MS + 40_000))
        (changes,) = world.read().given
    is_known = trust in (Trust.HELD, Trust.AGREED)
    assert (world.leader.partition.applied.stamp > before) == is_known
    assert changes.read_ms == (NOW_MS + 50_000 if is_known else 0)


@pytest.mark.parametrize("trust", Trust)
async def test_only_an_agreed_time_rewinds(world: World, trust: Trust) -> None:
    world.write()
    before = world.leader.partition.applied.stamp
    with patch.object(world.clock, "trust", lambda: trust):
        world.node.upkeep.rewinding.check(world.hosted, NOW_MS - 100_000)
    world.leader.apply()
    assert (world.leader.partition.applied.stamp < before) == (trust is Trust.AGREED)


async def test_tombstones_go_up_to_a_stamp(world: World) -> None:
    world.write("a")
    world.leader.delete("a", 1)
    world.leader.apply()
    drop = storage_pb2.DropTombstones(stamp=make_stamp(NOW_MS - 1, 0))
    assert ask(world, drop_tombstones=drop).dropped == 0
    drop.stamp = make_stamp(NOW_MS + 1, 0)
    assert ask(world, drop_tombstones=drop).dropped == 1
    assert tombstones(world.leader) == {}
