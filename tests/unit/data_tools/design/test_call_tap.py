"""The tap keeps little of a large request, and passes its replies on whole."""

from unittest.mock import Mock

import pytest

from tests.support.builders.router import request_context
from tests.support.fakes.router import table
from tests.support.operations import OPERATIONS
from trizone.cluster.monitoring.slow_log import LINES_PER_SECOND
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.router.admin.call_tap import CallTap, record_usage

LARGE = b"x" * 100_000


def tapped(operations, reply):
    tap, results = CallTap(Mock(submit=lambda _, done: done(reply))), []
    for operation in operations:
        tap.submit(Call(table(), b"key", operation), results.append)
    assert [each is reply for each in results] == [True] * len(operations)
    return tap.replies


@pytest.mark.parametrize(
    ("operation", "reply"),
    [
        (storage_pb2.Get(key=b"key"), storage_pb2.Reply(item={"item": LARGE, "size": 7})),
        (storage_pb2.Query(values=LARGE), storage_pb2.Reply(query={"items": LARGE, "size": 7})),
    ],
    ids=["get", "query"],
)
def test_a_read_leaves_only_its_numbers(operation, reply):
    ((call, kept),) = tapped([operation], reply)
    assert call.operation.ByteSize() + kept.ByteSize() < 100
    assert (kept.item.size + kept.query.size, reply.ByteSize() > len(LARGE)) == (7, True)


def test_a_transaction_leaves_only_its_last_attempt():
    prepares = [storage_pb2.Prepare(attempt=attempt, keys=[key]) for attempt in (b"1", b"2") for key in (b"a", b"b")]
    assert [call.operation for call, _ in tapped(prepares, storage_pb2.Reply())] == prepares[2:]


def test_failures_to_measure_are_logged_a_few_a_second(monkeypatch, caplog):
    monkeypatch.setattr("trizone.router.admin.table_accesses.accesses_of", Mock(side_effect=KeyError))
    feed = Mock()
    context = request_context()
    context.executor = CallTap(context.executor)
    for now in [1.0] * 100 + [2.0]:
        context.clock.now = now
        record_usage(feed, OPERATIONS["GetItem"], {}, context, "")
    assert [each.exc_info[0] for each in caplog.records] == [KeyError] * (LINES_PER_SECOND + 1)
    assert (caplog.records[-1].omitted, feed.record.call_count) == (100 - LINES_PER_SECOND, 101)
