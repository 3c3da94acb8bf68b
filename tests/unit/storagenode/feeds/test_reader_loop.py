"""The reader loop, with a consumer that records what it is given."""

import asyncio
from unittest.mock import Mock

import pytest

from tests.property.worlds.indexes import INDEXED, ROWS, Leader, Log
from tests.support.fakes.router import ManualClock
from tests.support.samples.splits import child_store, seal_entry
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.key_range import ALL_KEYS, Split
from trizone.storagenode.feeds.feed import Consumer, Feed
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.state.changes.readers import INDEX, index_reader
from trizone.storagenode.state.commands.indexes import encode_touch
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import WriteBatch

ACTIVE, SEALED, DROPPED = PartitionState.ACTIVE, PartitionState.SEALED, PartitionState.DROPPED
NAME = index_reader(ROWS)


class Recorder(Feed):
    confirmed = 0

    def __init__(self, hosted, reader):
        super().__init__(hosted, reader)
        self.read_to = self.confirmed = reader.position
        self.positions, self.sends, self.closed = [], asyncio.Queue(), False

    def wants(self):
        return self.read_to

    def take(self, changes):
        self.positions += [position for position, _ in changes.rows]
        self.read_to = changes.through

    def send(self):
        self.sends.put_nowait(None)

    def close(self):
        self.closed = True


@pytest.fixture
def loop():
    loop = ReaderLoop(ManualClock(), list, None, lambda: None)
    loop.register(INDEX, Consumer(Recorder, checkpoint_items=3))
    return loop


@pytest.fixture
def leader():
    return Leader(10, Log(INDEXED), 1)


def change(leader):
    position = leader.propose(encode_touch(ROWS, [b"key"], b"key", done=True))
    leader.apply(position)
    return position


def test_a_new_term_resumes_after_the_confirmed_position(loop, leader):
    positions = [change(leader) for _ in range(3)]
    loop.advance(leader)
    first = loop.feed(leader, NAME)
    first.confirmed = positions[0]
    loop.advance(leader)
    leader.apply(len(leader.log.entries))
    leader.replica.epoch += 1
    loop.advance(leader)
    assert (first.positions, first.closed) == (positions, True)
    assert loop.feed(leader, NAME).positions == positions[1:]


def test_little_progress_waits_for_the_tick_and_is_proposed_once(loop, leader):
    position = loop.feed(leader, NAME).confirmed = change(leader)
    loop.advance(leader)
    assert len(leader.log.entries) == position
    loop.tick(leader)
    loop.tick(leader)
    assert len(leader.log.entries) == position + 1


async def test_many_failed_requests_cause_one_retry(loop, leader):
    running, sends = asyncio.create_task(loop.run()), loop.feed(leader, NAME).sends
    for _ in range(2):
        for _ in range(5):
            loop.wake_later(leader)
            await asyncio.sleep(0)
        await sends.get()
        assert sends.empty()
    running.cancel()


def test_a_damaged_change_row_is_reported_for_repair_and_not_skipped(loop, leader):
    first, _ = change(leader), change(leader)
    key = layout.change_key(first)
    leader.store.write(WriteBatch(leader.store.applied(), rows={key: leader.store.row(key)[:-1] + b"?"}))
    leader.found_damage = Mock()
    loop.advance(leader)
    assert leader.found_damage.call_count == 1
    assert loop.feed(leader, NAME).positions == []


@pytest.mark.parametrize(
    ("known", "starts"),
    [({}, False), ({30: ACTIVE}, True), ({10: DROPPED, 30: ACTIVE}, True), ({10: SEALED, 30: ACTIVE}, False)],
)
def test_a_child_starts_without_an_answer_only_if_its_parent_was_dropped(leader, known, starts):
    leader.apply(leader.propose(seal_entry(Split(b"m" * 16, 30, 31), ALL_KEYS, 2)))
    leader.log.first_state = lambda: child_store(leader.store, 10, ALL_KEYS)
    child, requests = Leader(30, leader.log, 1), Mock()
    requests.topology.partition = {id_: Mock(state=state) for id_, state in known.items()}.get
    loop = ReaderLoop(ManualClock(), list, requests, lambda: None)
    loop.register(INDEX, Consumer(Recorder))
    position = change(child)
    for _ in range(2):
        loop.advance(child)
        child.apply(len(child.log.entries))
    assert loop.feed(child, NAME).positions == ([position] if starts else [])
