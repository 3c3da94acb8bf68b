"""A router's stream at a storage node: replies gather, and requests that took long are told of."""

from __future__ import annotations

import asyncio

import pytest

from tests.unit.router_fakes import ManualClock
from trizone.cluster.requests.writes import single_requests
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.requests import TELL_SECONDS, Responder, RouterConnection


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


def batch(*ids: int) -> storage_pb2.RequestBatch:
    requests = [storage_pb2.Request(id=id_, request_id=f"R{id_}", partition=7, get={}) for id_ in ids]
    return storage_pb2.RequestBatch(requests=requests)


async def test_replies_that_are_made_together_leave_together() -> None:
    router, clock = Router(batch(1, 2, 3)), ManualClock()

    def handle(requests: storage_pb2.RequestBatch, connection: RouterConnection) -> None:
        for request in requests.requests:
            Responder(connection, request).item(storage_pb2.ItemReply(size=request.id))

    await RouterConnection(router, clock, 1.0).serve(handle)
    assert router.messages == 1
    assert [(reply.id, reply.item.size, reply.node_ms) for reply in router.replies] == [(1, 1, 0), (2, 2, 0), (3, 3, 0)]


@pytest.mark.parametrize(("seconds", "told", "logged"), [(TELL_SECONDS / 2, 0, 0), (0.5, 500, 0), (1.5, 1_500, 1)])
async def test_a_router_hears_how_long_its_request_was_here(
    seconds: float, told: int, logged: int, caplog: pytest.LogCaptureFixture
) -> None:
    router, clock = Router(batch(1)), ManualClock()

    def handle(requests: storage_pb2.RequestBatch, connection: RouterConnection) -> None:
        responder = Responder(connection, requests.requests[0])
        clock.now += seconds
        responder.item(storage_pb2.ItemReply())

    await RouterConnection(router, clock, 1.0).serve(handle)
    assert [reply.node_ms for reply in router.replies] == [told]
    lines = [vars(record) for record in caplog.records if record.msg == "a request was slow"]
    assert [(line["request_id"], line["operation"], line["partition"]) for line in lines] == [("R1", "get", 7)] * logged


async def test_a_group_is_answered_as_a_whole_or_write_by_write(caplog: pytest.LogCaptureFixture) -> None:
    writes = storage_pb2.Writes(operation_ids=[1, 2], keys=[b"a", b"b"], items=[b"{}", b"{}"], sizes=[1, 1])
    group = storage_pb2.Request(id=4, count=2, partition=7, request_id="R4 R5", writes=writes)
    router, clock = Router(storage_pb2.RequestBatch(requests=[group])), ManualClock()

    def handle(_: storage_pb2.RequestBatch, connection: RouterConnection) -> None:
        responder = Responder(connection, group)
        clock.now += 1.5
        responder.for_part(single_requests(group)[1]).refuse(common_pb2.Refusal())
        responder.write(storage_pb2.TransactReply(old_sizes=[3, 0]))

    await RouterConnection(router, clock, 1.0).serve(handle)
    assert [(reply.id, reply.count, reply.node_ms) for reply in router.replies] == [(5, 0, 1_500), (4, 2, 1_500)]
    lines = [vars(record) for record in caplog.records if record.msg == "a request was slow"]
    assert [(line["request_id"], line["operation"]) for line in lines] == [("R5", "put"), ("R4 R5", "writes")]
