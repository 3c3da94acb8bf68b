"""The reader loop, with a consumer that records what it is given."""

import asyncio

import pytest

from tests.property.index_world import INDEXED, ROWS, Leader, Log
from tests.unit.router_fakes import ManualClock
from trizone.storagenode.followers.feed import Consumer, Feed
from trizone.storagenode.followers.reader_loop import ReaderLoop
from trizone.storagenode.state.change_readers import INDEX, index_reader
from trizone.storagenode.state.index_commands import encode_touch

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
