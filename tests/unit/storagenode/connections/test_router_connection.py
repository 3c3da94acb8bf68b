"""A router's stream at a storage node: replies gather, and requests that took long are told of."""

import asyncio
from unittest.mock import Mock

import pytest

from tests.support.fakes.router import ManualClock
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.connections.load import ServingLoad
from trizone.storagenode.connections.router_connection import REPORTED_DURATION_MIN_S, Responder, RouterConnection


class Router:
    """The router's end: sends batches, and keeps what comes back."""

    def __init__(self, *batches: storage_pb2.RequestBatch) -> None:
        self._batches = [batch.SerializeToString() for batch in batches]
        self.replies: list[storage_pb2.Reply] = []
        self.messages = 0
        self.answered = asyncio.Event()

    async def receive(self) -> bytes | None:
        if self._batches:
            return self._batches.pop(0)
        await self.answered.wait()
        return None

    async def send(self, message: bytes) -> None:
        self.send_at_once(message)

    def send_at_once(self, message: bytes) -> bool:
        self.messages += 1
        self.replies += storage_pb2.ReplyBatch.FromString(message).replies
        self.answered.set()
        return True

    def close(self) -> None:
        """Nothing is left open."""


def connected(router, clock) -> RouterConnection:
    return RouterConnection(router, clock, 1.0, Tasks(), ServingLoad(clock), lambda: False)


def batch(*ids: int) -> storage_pb2.RequestBatch:
    requests = [storage_pb2.Request(id=id_, request_id=f"R{id_}", partition=7, get={}) for id_ in ids]
    return storage_pb2.RequestBatch(requests=requests)


async def test_replies_that_are_made_together_leave_together() -> None:
    router, clock = Router(batch(1, 2, 3)), ManualClock()

    def handle(requests: storage_pb2.RequestBatch, _size: int, connection: RouterConnection) -> None:
        for request in requests.requests:
            Responder(connection, request).item(storage_pb2.ItemReply(size=request.id))

    await connected(router, clock).serve(handle)
    assert router.messages == 1
    assert [(reply.id, reply.item.size, reply.node_ms) for reply in router.replies] == [(1, 1, 0), (2, 2, 0), (3, 3, 0)]


@pytest.mark.parametrize(
    ("seconds", "told", "logged"), [(REPORTED_DURATION_MIN_S / 2, 0, 0), (0.5, 500, 0), (1.5, 1_500, 1)]
)
async def test_a_router_hears_how_long_its_request_was_here(
    seconds: float, told: int, logged: int, caplog: pytest.LogCaptureFixture
) -> None:
    router, clock = Router(batch(1)), ManualClock()

    def handle(requests: storage_pb2.RequestBatch, _size: int, connection: RouterConnection) -> None:
        responder = Responder(connection, requests.requests[0])
        clock.now += seconds
        responder.item(storage_pb2.ItemReply())

    await connected(router, clock).serve(handle)
    assert [reply.node_ms for reply in router.replies] == [told]
    lines = [vars(record) for record in caplog.records if record.msg == "a request was slow"]
    assert [(line["request_id"], line["operation"], line["partition"]) for line in lines] == [("R1", "get", 7)] * logged


async def test_a_group_is_answered_as_a_whole_or_write_by_write(caplog: pytest.LogCaptureFixture) -> None:
    writes = storage_pb2.Writes(operation_ids=[1, 2], keys=[b"a", b"b"], items=[b"{}", b"{}"], sizes=[1, 1])
    group = storage_pb2.Request(id=4, count=2, partition=7, request_id="R4 R5", writes=writes)
    router, clock = Router(storage_pb2.RequestBatch(requests=[group])), ManualClock()

    def handle(_: storage_pb2.RequestBatch, _size: int, connection: RouterConnection) -> None:
        responder = Responder(connection, group)
        clock.now += 1.5
        responder.for_calls(1, 0).refuse(common_pb2.Refusal())
        responder.write(storage_pb2.TransactReply(old_sizes=[3, 0]))

    await connected(router, clock).serve(handle)
    assert [(reply.id, reply.count, reply.node_ms) for reply in router.replies] == [(5, 0, 1_500), (4, 2, 1_500)]
    lines = [vars(record) for record in caplog.records if record.msg == "a request was slow"]
    assert [(line["request_id"], line["operation"]) for line in lines] == [("R5", "writes"), ("R4 R5", "writes")]


@pytest.mark.parametrize("is_stuck", [False, True])
def test_a_node_shows_life_only_while_it_owes_a_reply_and_its_disk_works(is_stuck: bool) -> None:
    async def main() -> None:
        router, clock, held = Router(batch(1)), ManualClock(), []
        router.answered = Mock(wait=asyncio.Event().wait)

        def handle(requests: storage_pb2.RequestBatch, _size: int, connection: RouterConnection) -> None:
            connection.unanswered_calls += 1
            held.append(Responder(connection, requests.requests[0]))

        tasks = Tasks()
        tasks.essential(RouterConnection(router, clock, 9, tasks, ServingLoad(clock), lambda: is_stuck).serve(handle))
        await asyncio.sleep(1.05)
        assert router.messages == (0 if is_stuck else 10)
        router.messages = 0
        held[0].item(storage_pb2.ItemReply())
        await asyncio.sleep(5)
        assert router.messages == 1

    run_virtual(main())


async def test_a_flood_of_slow_requests_does_not_flood_the_log(caplog: pytest.LogCaptureFixture) -> None:
    router, clock = Router(batch(*range(1, 101)), batch(101)), ManualClock()

    def handle(requests: storage_pb2.RequestBatch, _size: int, connection: RouterConnection) -> None:
        responders = [Responder(connection, request) for request in requests.requests]
        clock.now += 2
        for responder in responders:
            responder.item(storage_pb2.ItemReply())

    router.answered = Mock(wait=lambda: asyncio.sleep(0))
    await connected(router, clock).serve(handle)
    assert [getattr(record, "omitted", 0) for record in caplog.records] == [0] * 5 + [95]
