"""A node's backlog: turns, bounds, deadlines and the share of background work. Steps take virtual time."""

import asyncio
from math import inf

import pytest

from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.runtime.pace import CLIENTS_LINGER_S
from trizone.cluster.runtime.tasks import Tasks
from trizone.storagenode.connections.backlog import LONG_READS_AT_ONCE, Backlog, QueuedRequest
from trizone.storagenode.connections.load import WAITING_BYTES_MAX, ServingLoad
from trizone.storagenode.core.load_level import NodeJob

STEP_S = 0.001


class Node:
    def __init__(self):
        self.steps, self.given_up, self.congested, self._worked = [], [], False, 0.0
        self.load = ServingLoad(self)
        self.backlog = Backlog(self, Tasks(), self.load, lambda: self.congested, lambda: self.backlog.close())

    def boottime(self):
        return asyncio.get_running_loop().time() + self._worked

    def add(self, key, name, steps=1, *, until=inf, size=1, cancellable=True, is_long=False, **options):
        def step():
            self.steps.append(name)
            self._worked += STEP_S
            self.load.level.client_seconds += STEP_S * (name == "client")
            return self.steps.count(name) == steps

        waiting = QueuedRequest(name, step, lambda: self.given_up.append(name), until, size, cancellable, **options)
        self.backlog.add(key, waiting, is_long=is_long)

    async def drain(self):
        assert await until(lambda: not self.backlog.queues)
        assert (self.load.waiting, self.load.waiting_bytes) == (0, 0)


def virtual(test):
    async def main():
        await test(Node())

    return lambda: run_virtual(main())


@virtual
async def test_a_request_to_another_table_waits_for_one_step_of_a_flood(node):
    for number in range(100):
        node.add("flood", number)
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    done = len(node.steps)
    assert 0 < done < 10, "a turn ends after a few milliseconds"
    node.add("other", "other")
    await node.drain()
    assert node.steps.index("other") <= done + 1
    assert [each for each in node.steps if each != "other"] == list(range(100))


@virtual
async def test_a_bounded_number_of_long_reads_run_and_each_runs_to_its_end(node):
    for table in range(20):
        for number in range(2):
            node.add(table, (table, number), 5, is_long=True)
    await node.drain()
    spans = [(node.steps.index(name), len(node.steps) - node.steps[::-1].index(name)) for name in set(node.steps)]
    assert max(sum(first <= at < end for first, end in spans) for at in range(200)) == LONG_READS_AT_ONCE
    assert node.steps.index((19, 0)) < node.steps.index((0, 1))


@virtual
async def test_an_older_read_goes_before_younger_ones_but_not_before_the_running_one(node):
    for rank in "3451":
        node.add("table", rank, 2, is_long=True, rank=rank)
    await node.drain()
    assert "".join(node.steps) == "33114455"


@virtual
async def test_nothing_is_done_for_nobody(node):
    node.add("table", 1, until=-1)
    node.add("table", 2)
    node.add("table", 3, cancellable=False)
    node.backlog.cancel([2, 3, 99])
    await node.drain()
    assert (node.given_up, node.steps, node.load.dropped) == ([1, 2], [3], 2)


@virtual
async def test_requests_wait_while_their_replies_cannot_leave_or_their_partition_is_full(node):
    room = []
    node.congested = True
    node.add("reads", "read")
    node.add("writes", "write", may_run=lambda: bool(room))
    await asyncio.sleep(1)
    assert not node.steps
    node.congested = False
    await asyncio.sleep(1)
    assert node.steps == ["read"]
    room.append(True)
    await node.drain()
    assert node.steps == ["read", "write"]


@virtual
async def test_a_full_node_reads_on_only_from_streams_with_little_waiting(node):
    node.congested = True
    node.add("table", 1, size=WAITING_BYTES_MAX)
    other = Backlog(node, Tasks(), node.load, lambda: True, bool)
    other.add("export", QueuedRequest(1, bool, bool, inf, 1_000, may_be_cancelled=True))
    await other.wait_for_room()
    other.close()
    reading = asyncio.create_task(node.backlog.wait_for_room())
    await asyncio.sleep(1)
    assert not reading.done()
    node.backlog.close()
    await reading
    await node.drain()
    assert not node.steps


@virtual
async def test_background_work_keeps_its_share_beside_clients_and_has_all_without_them(node):
    node.add("export", "export", 1_000, is_background=True)
    node.add("clients", "client", 3_000)
    await node.drain()
    last_client = len(node.steps) - node.steps[::-1].index("client")
    assert node.steps[1_000:last_client].count("export") / (last_client - 1_000) == pytest.approx(
        NodeJob.BACKGROUND_REQUESTS.share, rel=0.2
    )
    assert node.boottime() < 4_000 * STEP_S + CLIENTS_LINGER_S + 0.5


@virtual
async def test_a_request_that_raises_ends_its_stream_and_not_the_node(node):
    node.backlog.add("table", QueuedRequest(1, lambda: 1 / 0, bool, inf, 1, may_be_cancelled=True))
    node.add("table", 2)
    await node.drain()
    assert (node.steps, node.backlog._tasks.error) == ([], None)


@virtual
async def test_many_streams_share_one_turn(node):
    for stream in range(5):
        node.backlog = Backlog(node, Tasks(), node.load, bool, bool)
        node.add("table", stream, 100)
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    assert 5 <= len(node.steps) <= 10
