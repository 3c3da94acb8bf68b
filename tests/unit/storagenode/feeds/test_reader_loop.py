"""The reader loop, with a consumer that records what it is given."""

import asyncio
from dataclasses import replace

import pytest

from tests.property.worlds.indexes import INDEXED, ROWS
from tests.support.builders.node import LoneNode, commit
from tests.support.fakes.router import ManualClock
from tests.support.samples.splits import child_store, seal_entry
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.key_range import ALL_KEYS, Split
from trizone.storagenode.feeds.feed import Consumer, Feed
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


def recording_loop(node):
    node.feeds.loop.register(INDEX, Consumer(Recorder, checkpoint_items=3))
    return node.feeds.loop


@pytest.fixture
async def node():
    return LoneNode(clock=ManualClock())


@pytest.fixture
def loop(node):
    return recording_loop(node)


@pytest.fixture
async def leader(node):
    return node.leader(10, INDEXED)


def change(leader):
    position = leader.propose(encode_touch(ROWS, [b"key"], b"key", done=True))
    commit(leader)
    return position


async def test_a_new_term_resumes_after_the_confirmed_position(node, loop, leader):
    positions = [change(leader) for _ in range(3)]
    loop.advance(leader)
    first = loop.feed(leader, NAME)
    first.confirmed = positions[0]
    loop.advance(leader)
    commit(leader)
    node.elect_again(leader)
    loop.advance(leader)
    assert (first.positions, first.closed) == (positions, True)
    assert loop.feed(leader, NAME).positions == positions[1:]


async def test_little_progress_waits_for_the_tick_and_is_proposed_once(loop, leader):
    position = loop.feed(leader, NAME).confirmed = change(leader)
    loop.advance(leader)
    assert leader.replica.last_position == position
    loop.tick(leader)
    loop.tick(leader)
    assert leader.replica.last_position == position + 1


async def test_many_failed_requests_cause_one_retry(loop, leader):
    running, sends = asyncio.create_task(loop.run()), loop.feed(leader, NAME).sends
    await sends.get()  # the new leader has woken the loop
    for _ in range(2):
        for _ in range(5):
            loop.wake_later(leader)
            await asyncio.sleep(0)
        await sends.get()
        assert sends.empty()
    running.cancel()


async def test_a_damaged_change_row_is_reported_for_repair_and_not_skipped(loop, leader):
    first, _ = change(leader), change(leader)
    key = layout.change_key(first)
    leader.store.write(WriteBatch(leader.store.applied(), rows={key: leader.store.row(key)[:-1] + b"?"}))
    feed = loop.feed(leader, NAME)
    loop.advance(leader)
    assert leader.health.is_damaged
    assert feed.positions == []


@pytest.mark.parametrize(
    ("known", "starts"),
    [({}, False), ({30: ACTIVE}, True), ({10: DROPPED, 30: ACTIVE}, True), ({10: SEALED, 30: ACTIVE}, False)],
)
async def test_a_child_starts_without_an_answer_only_if_its_parent_was_dropped(leader, known, starts):
    leader.propose(seal_entry(Split(b"m" * 16, 30, 31), ALL_KEYS, leader.proposals.next_position))
    commit(leader)
    node = LoneNode(clock=ManualClock())
    child = node.leader(30, INDEXED, child_store(leader.store, 10, ALL_KEYS))
    record = node.topology.partitions[30]
    node.learn(removed_partitions=(30,))
    node.learn(partitions=tuple(replace(record, id=id_, state=state) for id_, state in known.items()))
    loop = recording_loop(node)
    position = change(child)
    for _ in range(2):
        loop.advance(child)
        commit(child)
    assert loop.feed(child, NAME).positions == ([position] if starts else [])
