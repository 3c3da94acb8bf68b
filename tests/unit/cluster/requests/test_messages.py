"""What a lane's message holds: every request once, plain puts and updates of one partition together."""

from itertools import product
from typing import Any

import pytest

from tests.support.fakes.router import MIDDLE, ONES, ZERO, partition, requests_in, table
from tests.support.samples.partition import INDEXED
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.groups import GROUP_WRITES_MAX, replies_to_group
from trizone.cluster.requests.messages import Message, message_of
from trizone.cluster.requests.pending import PendingRequest
from trizone.cluster.requests.writes import GROUP_BYTES_MAX, PlainPut
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.table import Table
from trizone.storagenode.space.admission import grows_data

LOW, HIGH = partition(1, ZERO, MIDDLE), partition(2, MIDDLE, ONES)
TABLE = table()


def pending(operation: Any, *, high: bool = False, of: Table = TABLE) -> PendingRequest:
    if isinstance(operation, storage_pb2.Put) and not (operation.HasField("condition") or operation.return_old):
        operation = PlainPut(operation.key, operation.item, operation.size)
    call = Call(
        of,
        ZERO,
        operation,
        operation_id=0 if isinstance(operation, storage_pb2.Finish) else 7,
        request_id="R",
    )
    return PendingRequest(call, lambda _: None, 10.0, HIGH if high else LOW, epoch=3)


def put(name: str, size: int = 1, **members: object) -> storage_pb2.Put:
    return storage_pb2.Put(key=name.encode(), item=b"{}", size=size, **members)


def update(name: str, **members: object) -> storage_pb2.Update:
    return storage_pb2.Update(key=name.encode(), tree=b"t", values=b"[]", **members)  # type: ignore[arg-type]


def prepare(*names, item=b"{}"):
    keys = [name.encode() for name in names]
    return storage_pb2.Prepare(keys=keys, actions=[{"put": {"key": key, "item": item}} for key in keys])


def finish(name, *, commit=True):
    return storage_pb2.Finish(keys=[name.encode()], attempt=name.encode(), commit=commit)


def kinds(operations, of=TABLE):
    batch = parsed(message_of("c", [pending(each, of=of) for each in operations], 1, 0.0))
    return [(each.WhichOneof("operation"), each.count) for each in batch.requests]


def parsed(message: Message) -> storage_pb2.RequestBatch:
    return storage_pb2.RequestBatch.FromString(message.data)


def test_plain_puts_of_one_partition_travel_together() -> None:
    requests = [pending(put("a")), pending(put("b"), high=True), pending(put("c")), pending(put("d"), high=True)]
    batch = parsed(message_of("c", requests, 5, 0.0))
    assert [(group.partition, list(group.writes.keys)) for group in batch.requests] == [
        (1, [b"a", b"c"]),
        (2, [b"b", b"d"]),
    ]


def test_every_request_arrives_as_it_would_alone() -> None:
    get = storage_pb2.Get(key=b"g")
    operations = [put("a"), get, update("u"), put("b"), put("a", 9), update("b"), update("v")]
    operations += [prepare("p", "q"), finish("f"), prepare("r"), finish("g")]
    requests = [*map(pending, operations), pending(put("z"), high=True)]
    message = message_of("c", requests, 5, 0.0)
    assert sorted(message.requests) == list(range(5, 17))
    assert {id(request) for request in message.requests.values()} == {id(request) for request in requests}
    for sent in requests_in(parsed(message)):
        alone = requests_in(parsed(message_of("c", [message.requests[sent.id]], sent.id, 0.0)))
        sent.deadline_ms = alone[0].deadline_ms
        assert [sent] == alone


RETURNING = [
    put("a", return_old=True),
    put("b", condition=storage_pb2.Condition(tree=b"x", return_old=True)),
    update("f", return_values=storage_pb2.Update.ALL_NEW),
    update("g", condition=b"x", condition_return_old=True),
]
DELETES = [storage_pb2.Delete(key=b"h"), storage_pb2.Delete(key=b"i", condition={"tree": b"x"}, return_old=True)]


@pytest.mark.parametrize("of", [TABLE, INDEXED])
def test_all_writes_travel_in_groups_and_deletes_in_their_own(of):
    assert kinds([put("plain"), *DELETES, *RETURNING], of=of) == [("writes", 5), ("writes", 2)]
    (deletes,) = parsed(message_of("c", [pending(each, of=of) for each in DELETES], 1, 0.0)).requests
    assert not grows_data(deletes, of)


def test_a_group_is_brief_only_if_all_its_calls_are():
    for briefs in product([False, True], repeat=2):
        requests = [pending(put("a")), pending(put("b"))]
        requests[0].call.brief, requests[1].call.brief = briefs
        assert parsed(message_of("c", requests, 1, 0.0)).requests[0].brief == all(briefs)


def test_conditional_writes_join_a_group_with_their_conditions() -> None:
    writes = [put("a"), put("b", condition=storage_pb2.Condition(tree=b"x")), update("c", condition=b"y")]
    batch = parsed(message_of("c", list(map(pending, writes)), 1, 0.0))
    assert [group.count for group in batch.requests] == [3]
    assert [getattr(each, each.WhichOneof("operation")) for each in requests_in(batch)] == writes


def test_groups_are_no_larger_than_an_entry_should_be() -> None:
    requests = [pending(put(str(number), GROUP_BYTES_MAX // 4)) for number in range(9)]
    batch = parsed(message_of("c", requests, 1, 0.0))
    assert [group.count for group in batch.requests] == [0, 4, 4]
    requests = [pending(put(str(number))) for number in range(GROUP_WRITES_MAX + 2)]
    assert [group.count for group in parsed(message_of("c", requests, 1, 0.0)).requests] == [GROUP_WRITES_MAX, 2]


def test_the_answer_to_a_group_is_one_for_each() -> None:
    message = message_of("c", [pending(update("c")), pending(put("a", 10)), pending(put("b", 20))], 5, 0.0)
    (group,) = parsed(message).requests
    reply = storage_pb2.Reply(id=group.id, count=group.count, node_ms=3)
    reply.transact.old_sizes[:], reply.transact.new_sizes[:] = [0, 7, 4], [10, 20, 6]
    answers = list(replies_to_group(reply))
    assert answers == [
        storage_pb2.Reply(node_ms=3, write=storage_pb2.WriteReply(new_size=10)),
        storage_pb2.Reply(node_ms=3, write=storage_pb2.WriteReply(old_size=7, new_size=20)),
        storage_pb2.Reply(node_ms=3, write=storage_pb2.WriteReply(old_size=4, new_size=6)),
    ]


def test_each_write_of_a_group_gets_its_own_result_or_the_refusal_of_all() -> None:
    results = [{"write": {}}, {"failure": {"type": "T"}}]
    reply = storage_pb2.Reply(id=5, count=2, transact={"results": results})
    assert list(replies_to_group(reply)) == [storage_pb2.Reply(**each) for each in results]
    refused = storage_pb2.Reply(id=5, count=2, refusal={"epoch": 4})
    assert [each.refusal.epoch for each in replies_to_group(refused)] == [4, 4]


def test_prepares_and_commits_form_groups():
    steps = [prepare("a"), finish("a"), prepare("b", "c"), finish("b")]
    assert kinds(steps) == [("prepares", 2), ("commits", 2)]


def test_with_indexes_prepares_form_a_group_only_if_sizes_suffice():
    steps = [prepare("a"), prepare("b"), finish("c"), finish("d")]
    assert kinds(steps, of=INDEXED) == [("prepare", 0), ("prepare", 0), ("commits", 2)]
    requests = [pending(each, of=INDEXED) for each in steps]
    for request in requests:
        request.call.brief = True
    assert [each.count for each in parsed(message_of("c", requests, 1, 0.0)).requests] == [2, 2]


def test_cancels_and_conflicting_or_large_prepares_travel_alone():
    assert kinds([finish("a", commit=False), finish("b")]) == [("finish", 0)] * 2
    for other in prepare("b", "a"), prepare("b", item=bytes(GROUP_BYTES_MAX)), prepare(*map(str, range(100))):
        assert kinds([prepare("a"), other]) == kinds([other, prepare("a")]) == [("prepare", 0)] * 2


def test_each_prepare_of_a_group_gets_the_sizes_of_its_actions():
    reply = storage_pb2.Reply(count=2, transact={"old_sizes": [0, 2, 3], "new_sizes": [4, 5, 0], "counts": [2, 1]})
    sizes = [(each.transact.old_sizes, each.transact.new_sizes) for each in replies_to_group(reply)]
    assert sizes == [([0, 2], [4, 5]), ([3], [0])]
