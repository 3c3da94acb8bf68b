"""A lane does not pile up small messages before a node that is behind with reading."""

import pytest

from tests.support.fakes.router import ZERO, settle
from tests.unit.cluster.requests.executors import TABLE
from trizone.cluster.requests.call import Call
from trizone.cluster.runtime.cpu import CpuUse
from trizone.cluster.wire import storage_pb2


async def node_after_twenty_gets(make):
    world = make({"cpu": CpuUse}, n1=lambda _: None)
    for _ in range(20):
        world.executor.submit(Call(TABLE, ZERO, storage_pb2.Get(key=ZERO, consistent=True)), world.results.append)
        await settle()
    return world.nodes[1]


@pytest.mark.parametrize("sign", ["pong", "reply"])
async def test_requests_gather_until_the_node_shows_that_it_has_read_on(make, sign):
    node = await node_after_twenty_gets(make)
    assert [batch.ping for batch in node.batches] == 4 * [False] + [True]
    if sign == "pong":  # as when the first requests are long polls
        await node.stream.send(storage_pb2.ReplyBatch(pong=True).SerializeToString())
    else:
        await node.reply_late(node.requests[1], storage_pb2.Reply(item={}))
    await settle()
    assert [len(batch.requests) for batch in node.batches[5:]] == [15]


async def test_large_requests_that_lack_their_own_lane_go_on_after_the_pong(make):
    world = make({"cpu": CpuUse}, n1=lambda _: None)
    world.executor._lanes._enabled = lambda _: True
    world.executor._lanes._bulk_retry_at[1] = world.clock.now + 10
    for _ in range(10):
        world.executor.submit(Call(TABLE, ZERO, storage_pb2.Put(key=ZERO, item=bytes(200_000))), world.results.append)
    await settle()
    node = world.nodes[1]
    assert len(node.requests) < 10
    await node.stream.send(storage_pb2.ReplyBatch(pong=True).SerializeToString())
    await settle()
    assert len(node.requests) == 10
