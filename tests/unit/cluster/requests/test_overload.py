"""The executor under load: slowness is not silence, retries have a budget, and nothing is done for nobody."""

import pytest

from tests.support.fakes.router import ZERO, Refusal, refused, settle, silent, table, written
from tests.unit.cluster.requests.executors import TABLE
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.deadlines import ClientDeadlines
from trizone.cluster.requests.retry_budget import TOKENS_MAX, TOKENS_PER_SECOND
from trizone.cluster.wire import storage_pb2


def submit(world, operation, request_id="R1"):
    world.executor.submit(Call(TABLE, ZERO, operation, request_id=request_id), world.results.append)


async def test_a_stall_of_this_process_is_not_the_nodes_silence(make):
    world = make(n1=silent)
    world.put()
    await settle()
    await world.pass_time(6, step=2)
    assert world.nodes.counts() == (1, 0, 0)
    await world.pass_time(0.5)
    assert world.nodes.counts() == (1, 1, 0)


async def test_small_requests_leave_before_large_ones_and_each_is_serialized_once(make, monkeypatch):
    from trizone.cluster.requests import lane

    serialized, message_of = [], lane.message_of
    monkeypatch.setattr(lane, "message_of", lambda *given: serialized.extend(given[1]) or message_of(*given))
    world = make()
    for _ in range(20):
        submit(world, storage_pb2.Writes(keys=[ZERO], items=[bytes(200_000)], sizes=[1]))
    submit(world, storage_pb2.Get(key=ZERO))
    while len(world.results) < 21:
        await settle()
    assert [each.id for each in world.nodes[1].requests if each.HasField("get")] == [1], "it is first on its stream"
    assert len(serialized) == 21
    assert max(batch.ByteSize() for batch in world.nodes[1].batches) < 256 << 10


async def test_retries_keep_to_their_budget_and_all_go_once_there_is_a_leader(make):
    no_leader = refused(Refusal.NOT_READY)
    world = make(n1=no_leader)
    for _ in range(50):
        submit(world, storage_pb2.Writes(keys=[ZERO], items=[bytes(260_000)], sizes=[1]))
    await world.pass_time(2, step=0.02)
    assert sum(world.nodes.counts()) <= 50 + 3 * TOKENS_PER_SECOND // TOKENS_MAX + 3
    assert world.executor.retries.postponed
    world.nodes[1].answer = written
    await world.pass_time(0.4, step=0.02)
    assert [type(result) for result in world.results] == [storage_pb2.Reply] * 50


async def test_a_read_whose_client_has_gone_is_cancelled_at_the_node(make):
    world = make({"silence": 60.0}, n1=silent)
    submit(world, storage_pb2.Query(), "gone")
    submit(world, storage_pb2.Query(), "stays")
    await settle()
    world.executor.clients.abandon("gone")
    await world.pass_time(0.2)
    assert world.only.status == 503
    (gone,) = [request.id for request in world.nodes[1].requests if request.request_id == "gone"]
    assert [id_ for batch in world.nodes[1].batches for id_ in batch.cancelled] == [gone]


@pytest.mark.parametrize(
    ("operation", "outcome"), [(storage_pb2.Get(), "changed nothing"), (storage_pb2.Put(), "outcome is unknown")]
)
async def test_the_wait_in_the_router_counts_toward_the_deadline(make, operation, outcome):
    world = make({"silence": 60.0}, n1=silent)
    world.executor.clients.shorten("R1", world.clock.now + 0.5)
    submit(world, operation)
    await world.pass_time(0.7)
    assert world.nodes[1].requests[0].deadline_ms <= 500
    assert "overloaded" in world.only.message
    assert outcome in world.only.message


@pytest.mark.parametrize(
    "call",
    [
        Call(TABLE, ZERO, storage_pb2.Finish(commit=True), request_id="R1"),
        Call(TABLE, ZERO, storage_pb2.Finish(commit=False), request_id="R1"),
        Call(table(internal="ledger"), ZERO, storage_pb2.Put(), request_id="R1"),
        Call(table(internal="ledger"), ZERO, storage_pb2.Get(), request_id="R1"),
    ],
)
async def test_the_settling_of_a_transaction_is_never_shed(make, call):
    clients = ClientDeadlines()
    clients.shorten("R1", 0.0)
    clients.abandon("R1")
    assert clients.of(call, 10.0) == 10.0
    world = make({"outstanding_max": 0})
    world.executor.submit(call, world.results.append)
    await settle()
    assert isinstance(world.only, storage_pb2.Reply)


async def test_a_deadline_that_passes_on_the_node_blames_overload_and_not_the_leader(make):
    world = make({"request_time": 0.05}, n1=refused(Refusal.DEADLINE))
    submit(world, storage_pb2.Query())
    await world.pass_time(0.3)
    assert "overloaded" in world.only.message


PUT = storage_pb2.Put(key=ZERO, item=b"{}", size=1)
BATCH = storage_pb2.Writes(keys=[ZERO], operation_ids=[1], items=[b"{}"], sizes=[1])
LARGE_BATCH = storage_pb2.Writes(keys=[ZERO], operation_ids=[1], items=[bytes(100_000)], sizes=[1])


@pytest.mark.parametrize("operation", [PUT, BATCH, LARGE_BATCH], ids=["put", "batch", "large batch"])
async def test_a_write_whose_client_leaves_while_it_waits_in_a_lane_is_not_sent(make, operation):
    world = make()
    submit(world, operation, "gone")
    submit(world, operation, "stays")
    world.executor.clients.abandon("gone")
    await world.pass_time(0.2)
    assert [request.request_id for request in world.nodes[1].requests] == ["stays"]
    assert len(world.results) == 2


@pytest.mark.parametrize("reason", [Refusal.NOT_READY, Refusal.NO_SUCH_PARTITION], ids=["backoff", "catalog"])
async def test_a_write_whose_client_leaves_while_it_waits_for_a_retry_is_not_sent_again(make, reason):
    world = make(n1=refused(reason))
    submit(world, BATCH, "gone")
    await settle()
    world.executor.clients.abandon("gone")
    await world.pass_time(0.15, step=0.05)  # the backoff ends before the deadlines are checked
    assert world.nodes.counts() == (1, 0, 0)
    assert world.only.status == 503
