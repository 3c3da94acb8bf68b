"""What waits for what on the way to a node."""

import pytest

from tests.support.fakes.router import MIDDLE, ZERO, refused, settle
from tests.unit.cluster.requests.executors import TABLE
from trizone.cluster.net.transport import TransportError
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.large_replies import SMALL_REPLIES_MAX
from trizone.cluster.requests.send_policy import PIPELINED_MAX
from trizone.cluster.runtime.cpu import CpuUse
from trizone.cluster.wire import common_pb2, storage_pb2

IDLE, BUSY, CROWDED = CpuUse(0.2, 0.8), CpuUse(0.9, 0.1), CpuUse(0.3, 0.0)


@pytest.mark.parametrize(
    ("ping_ms", "cpu", "node_has_cpu", "sent"),
    [
        pytest.param(2, IDLE, True, PIPELINED_MAX, id="slow link"),
        pytest.param(0.2, IDLE, True, 1, id="slow disk only"),
        pytest.param(2, BUSY, True, 1, id="busy router"),
        pytest.param(2, CROWDED, True, 1, id="busy machine"),
        pytest.param(2, IDLE, False, 1, id="busy node"),
        pytest.param(None, IDLE, True, 1, id="older node"),
    ],
)
async def test_writes_overlap_only_on_a_slow_link_with_spare_cpu(make, ping_ms, cpu, node_has_cpu, sent):
    world = make({"cpu": lambda: cpu}, n1=lambda _: None)
    node = world.nodes[1]
    for _ in range(3):
        world.put()
        await settle()
        if ping_ms and node.batches[-1].ping:
            world.clock.now += ping_ms / 1000
            await node.stream.send(storage_pb2.ReplyBatch(pong=True, has_spare_cpu=node_has_cpu).SerializeToString())
            await settle()
        world.clock.now += 0.05
        await node.reply_late(node.requests[-1], storage_pb2.Reply(write={}))
        await settle()
        world.clock.now += 1
    node.batches.clear()
    for _ in range(sent + 5):
        world.put()
        await settle()
    assert len(node.batches) == sent


GET = storage_pb2.Get(key=ZERO)
SCAN = storage_pb2.Query(start=ZERO, end=MIDDLE)
QUERY = storage_pb2.Query(start=ZERO + b"a", end=ZERO + b"b")
LARGE_PUT = storage_pb2.Put(key=ZERO, item=bytes(300_000))


def lane_taken(world, operation, **fields):
    """Submit a call, and return the kind of lane on which it waits."""
    world.executor.submit(Call(TABLE, ZERO, operation, **fields), world.results.append)
    (lane,) = [lane for lane in world.executor._lanes.all() if lane.requests()]
    return "bulk" if lane.is_bulk else "small"


async def test_large_requests_and_those_with_large_replies_take_the_bulk_lane(make):
    world = make()

    async def send(operation, reply_bytes=10):
        world.nodes[1].answer = lambda _: storage_pb2.Reply(query={"items": bytes(reply_bytes)})
        lane = lane_taken(world, operation)
        await settle()
        return lane

    assert await send(LARGE_PUT) == "bulk"
    await send(SCAN, 1 << 20)
    assert [await send(each) for each in (GET, QUERY, SCAN)] == ["small", "small", "bulk"]
    await send(GET, 300_000)
    assert [await send(GET) for _ in range(SMALL_REPLIES_MAX + 1)] == ["bulk"] * SMALL_REPLIES_MAX + ["small"]


async def test_a_request_on_a_silent_bulk_lane_is_retried_elsewhere(make):
    world = make(n1=lambda _: None)
    assert lane_taken(world, LARGE_PUT) == "bulk"
    await world.pass_time(0.6)
    assert world.only.HasField("write")


@pytest.mark.parametrize(
    ("read", "lane"), [(SCAN, "bulk"), (storage_pb2.Query(end=MIDDLE, limit=5), "small"), (QUERY, "small")]
)
async def test_even_the_first_scan_without_a_limit_takes_the_bulk_lane(make, read, lane):
    assert lane_taken(make(), read, partition=1, request_id="R1") == lane


async def test_a_node_that_only_answers_pings_counts_as_silent(make):
    world = make({"cpu": CpuUse}, n1=lambda _: None)
    world.put()
    await world.pass_time(0.4)
    await world.nodes[1].stream.send(storage_pb2.ReplyBatch(pong=True).SerializeToString())
    await world.pass_time(0.2)
    assert world.only.HasField("write")


@pytest.mark.parametrize("idle_s", [0, 2])
async def test_large_requests_take_the_ordinary_lane_if_no_new_connection_opens(make, idle_s):
    follows = refused(common_pb2.Refusal.NOT_LEADER, leader_node=1)
    world = make(n2=follows, n3=follows)
    open_stream = world.nodes.transport.open_stream

    async def without_bulk(address, method, to):
        if to.is_bulk:
            raise TransportError("the name server is down")
        return await open_stream(address, method, to)

    world.nodes.transport.open_stream = without_bulk
    world.put()
    await settle()
    world.clock.now += idle_s
    lane_taken(world, LARGE_PUT)
    await world.pass_time(0.1)
    assert [reply.HasField("write") for reply in world.results] == [True, True]


async def test_both_lanes_leave_a_relay_that_is_given_up(make):
    world = make()
    lane_taken(world, LARGE_PUT)
    world.put()
    await settle()
    world.executor.detours._relays[1] = world.catalog.topology.node(2)
    world.executor._lanes.ordinary[1].break_off()
    assert not world.executor._lanes.all()
