"""Writes that are handled one by one get their own outcomes, and every request gets exactly one reply."""

import asyncio
from types import SimpleNamespace

from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.requests import Responder
from trizone.storagenode.serving.separate_writes import SeparateWrites

DONE = storage_pb2.WriteReply(new_size=1)
FAILED = storage_pb2.Failure(type="TransactionConflictException")
REFUSED = common_pb2.Refusal(reason=common_pb2.Refusal.OUT_OF_RANGE)


class Connection:
    received_at = 0.0

    def __init__(self):
        self.replies = []

    def reply(self, responder, result, content):
        kind = storage_pb2.Reply.DESCRIPTOR.fields_by_number[result].name
        self.replies.append((responder.id, type(getattr(storage_pb2.Reply(), kind)).FromString(content)))


async def replies_to(*outcomes, group):
    """Three deletes end with these outcomes. Those that are proposed together end in reverse order."""
    writes = storage_pb2.Writes(keys=[b"a", b"b", b"c"], operation_ids=[1, 2, 3], items=[b""] * 3, sizes=[0] * 3)
    request = storage_pb2.Request(id=5, count=3 * group, request_id="A B C", writes=writes)
    connection, queued = Connection(), []

    def handle(single, responder):
        queued.append((responder, outcomes[single.operation_id - 1]))
        return True

    def propose():
        while queued:
            responder, outcome = queued.pop()
            (responder.refuse if outcome is REFUSED else responder.write)(outcome)

    async with asyncio.TaskGroup() as group:
        tasks = SimpleNamespace(essential=group.create_task)
        assert SeparateWrites(request, Responder(connection, request), handle, propose, tasks).start()
        propose()
    return connection.replies


async def test_each_write_of_a_group_gets_its_own_reply():
    assert await replies_to(DONE, FAILED, REFUSED, group=True) == [(7, REFUSED), (6, FAILED), (5, DONE)]


async def test_a_batch_gets_its_results_in_the_order_of_its_members():
    reply = storage_pb2.TransactReply(results=[{"failure": FAILED}, {"failure": FAILED}, {"write": DONE}])
    assert await replies_to(FAILED, FAILED, DONE, group=False) == [(5, reply)]


async def test_a_batch_with_refused_members_is_refused_once():
    assert await replies_to(DONE, REFUSED, REFUSED, group=False) == [(5, REFUSED)]
